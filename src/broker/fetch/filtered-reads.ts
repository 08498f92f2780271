// Serves the fetches and point reads that name keys, and so return only the records of those keys (ADR 89). `KeyScanner` searches older
// records for a single request. A partition's `KeyWatch` searches each new batch once for all waiting fetches. Both add their matches to a
// `FilteredPage`, which becomes the response.
//
// A point read is a single read of one partition, without a consumer.
import type { Offset } from '../../model/ids.ts'
import { budgetBytes } from '../../model/memory-budgets.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import {
  FilteredPage,
  type KeyFilter,
  type KeyScan,
  KeyScanner,
  SCAN_STEP_MAX_BYTES,
} from '../key-filter/key-scanner.ts'
import { KeyWatch, WatchedKeys } from '../key-filter/key-watch.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'
import type { Partition } from '../partition/partition.ts'
import {
  type ConsumerBound,
  type ConsumerFetchPosition,
  consumerBound,
  isOnlyRemote,
  type ReadableReplica,
  type ReadLimit,
  requireSameLog,
} from '../partition/replica-read.ts'
import { dataResult, type PartitionData } from './fetch-data.ts'

/** A point read's client may not request the rest, so it searches further than a fetch. */
const POINT_READ_STEPS_MAX = 8

interface FilteredFetch {
  readonly partition: Partition
  readonly replica: ReadableReplica
  readonly filter: KeyFilter
  readonly position: ConsumerFetchPosition
}

interface FilteredPointRead extends Omit<KeyScan, 'page' | 'atLeastOneBatch'> {
  readonly firstOffset: Offset
  readonly maxRecords: number
}

export class FilteredReads {
  readonly watchedKeys: WatchedKeys
  readonly #context: BrokerContext
  readonly #scanner: KeyScanner
  readonly #watches: Readonly<Record<ConsumerBound, Map<Partition, KeyWatch>>> = {
    lastStableOffset: new Map(),
    highWatermark: new Map(),
  }

  constructor(context: BrokerContext) {
    this.#context = context
    this.#scanner = new KeyScanner(context)
    this.watchedKeys = new WatchedKeys(budgetBytes('key_filters', context.environment.process.memoryMaxBytes))
  }

  get parkedCount(): number {
    const watches = Object.values(this.#watches).flatMap((byPartition) => [...byPartition.values()])
    return watches.reduce((sum, { parkedCount }) => sum + parkedCount, 0)
  }

  /**
   * Starts to watch the keys, and returns the lists in which the fetch waits. A fetch that the watch does not cover is woken by every new
   * high watermark, like one without a filter.
   */
  waitListsFor({ partition, filter, position }: Omit<FilteredFetch, 'replica'>): readonly ParkedFetches[] {
    const isolation = consumerBound(position.isolation)
    const watches = this.#watches[isolation]
    let watch = watches.get(partition)
    if (watch === undefined) {
      const onClosed = (): void => void watches.delete(partition)
      watch = new KeyWatch(this.#context, partition, isolation, this.watchedKeys, onClosed)
      watches.set(partition, watch)
    }
    return watch.watch(filter, position.fetchOffset) ?? [partition.highWatermarkWaiters]
  }

  /**
   * Whether a fetch from below the log start may continue at that start, instead of failing as out of range (KEY-19). During a long poll,
   * retention can delete the offsets at which the reader waits. The reader has lost nothing if the watch knows that none of those offsets
   * had one of its keys.
   * The log forgets the leader epochs of deleted offsets. So a reader that sends an epoch may skip only if the log still starts in that
   * epoch. Otherwise its position could have diverged unnoticed.
   */
  maySkipToLogStart({ partition, filter, position }: FilteredFetch): boolean {
    const { fetchOffset, lastFetchedEpoch } = position
    const { logStartOffset, epochs } = partition.log
    const epoch = epochs.epochAt(logStartOffset)
    if (fetchOffset >= logStartOffset || epoch < 0 || (lastFetchedEpoch >= 0 && lastFetchedEpoch !== epoch))
      return false
    const watch = this.#watches[consumerBound(position.isolation)].get(partition)
    return watch?.hasNoMatch(filter, fetchOffset, logStartOffset) === true
  }

  /**
   * Serves a fetch from the matches that the watch has in memory. If those do not cover it, it scans the log for one step. The position
   * must be valid, or pass `maySkipToLogStart`. Throws as `KeyScanner.step` does.
   */
  fetch(fetch: FilteredFetch, limit: ReadLimit): PartitionData | Promise<PartitionData> {
    const { partition, replica, filter, position } = fetch
    const { bounds, log, truncations } = replica
    const { cpu } = this.#context.environment
    const isolation = consumerBound(position.isolation)
    const endOffset = bounds[isolation]
    if (limit.maxBytes <= 0) return dataResult({ batches: [], bounds })
    const page = new FilteredPage(position.fetchOffset, limit)
    page.skipTo(bounds.logStartOffset, log.epochs.epochAt(bounds.logStartOffset))
    const watch = this.#watches[isolation].get(partition)
    if (watch?.fill(page, filter, endOffset) === true || page.nextOffset >= endOffset) {
      const data = dataResult({ batches: page.toBatches(cpu), bounds })
      // A page without a match only moves the reader's position. It counts as 0 bytes for `minBytes`, or the records of other keys would
      // complete every long poll.
      return page.recordsCount === 0 ? { ...data, storedBytes: 0 } : data
    }
    return this.#scanner
      .step({ partition, replica, filter, page, isolation, endOffset, ...limit })
      .then(() => {
        requireSameLog(replica, { truncations })
        watch?.fill(page, filter, endOffset)
        const batches = page.toBatches(cpu)
        // Respond at once if there is a batch, because a parked fetch would repeat the scan each time that it is woken.
        return { ...dataResult({ batches, bounds }), mustCompleteNow: batches.length > 0 }
      })
  }

  /** Serves a point read: scans the log in steps, until the page is full or the steps are used up. Throws as `KeyScanner.step` does. */
  async read(read: FilteredPointRead): Promise<readonly Uint8Array[]> {
    const { replica, firstOffset, endOffset, maxBytes, maxRecords } = read
    const { truncations } = replica
    const page = new FilteredPage(firstOffset, { maxBytes, maxRecords, atLeastOneBatch: true })
    for (let step = 0; step < POINT_READ_STEPS_MAX && page.nextOffset < endOffset && !page.isFull; step++) {
      // One request waits for the object store only once.
      if (step > 0 && isOnlyRemote(replica.log, page.nextOffset)) break
      await this.#scanner.step({ ...read, page, maxBytes: SCAN_STEP_MAX_BYTES, atLeastOneBatch: true })
      requireSameLog(replica, { truncations })
    }
    return page.toBatches(this.#context.environment.cpu)
  }
}
