// Serves a read that is filtered by key, when it starts before the end of the log. It finds the records of the keys one bounded step at a
// time: through the key index if the topic has one, else by a scan. The read's *page* (`FilteredPage`) collects the result, and its
// `nextOffset` is how far the search has come. Matches are added to it as cuts, which here means copies of batches with only the matching
// records.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { cutByKey } from '../../formats/record/batch-cut.ts'
import { batchSizeOf, leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { ScanQueue } from '../partition/hidden-offsets.ts'
import type { Partition } from '../partition/partition.ts'
import {
  type ConsumerBound,
  type ReadRequest,
  type ReadResult,
  type Replica,
  requireSameLog,
} from '../partition/replica-read.ts'
import { ErasureLookup, type Erasures } from './erasure-lookup.ts'
import type { FilteredPage } from './filtered-page.ts'
import type { KeyFilter } from './key-filter.ts'

/** A step ends with the batch that reaches this size after decompression. Then the event loop gets a turn (SEC-14). */
export const SCAN_STEP_MAX_BYTES = 1024 * 1024
const INDEX_CANDIDATES_MAX = 4_096
/** Each read of an offset from the index is a seek, so this limit keeps a step below a second on a spinning disk. */
const INDEXED_READS_MAX = 64

export interface KeyFilterServices {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'cpu' | 'process'>
  readonly tasks: TaskScope
  readonly counters: BrokerCounters
  readonly readBuffers?: ReadBuffers
}

export interface KeyScan extends Pick<ReadRequest, 'maxBytes' | 'atLeastOneBatch' | 'waitsForStore'> {
  readonly partition: Partition
  readonly replica: Replica
  readonly filter: KeyFilter
  readonly page: FilteredPage
  readonly isolation: ConsumerBound
  /** Above the page's `nextOffset`, and at most the bound of `isolation`. */
  readonly endOffset: Offset
}

interface ScanStep extends KeyScan {
  /** The replica's count of truncations when the step began. If it changes, the offsets may have other records, and the step fails. */
  readonly truncations: number
  bytesLeft: number
  /** Below `candidatesEnd`, only these offsets can match. Descending, so that passed ones are popped. */
  candidates: Offset[]
  candidatesEnd: Offset
  /** The offset of each erased key's last erasure marker. The key's records before it do not match. */
  erasures?: Erasures
}

export class KeyScanner {
  readonly #services: KeyFilterServices
  readonly #queue = new ScanQueue()
  readonly #erasures = new ErasureLookup()
  #bytesSinceYield = 0

  constructor(services: KeyFilterServices) {
    this.#services = services
  }

  /**
   * Extends the page by one step. Not an async function: a fetch must learn at once that it would wait for the object store.
   * @throws VltavaError as `Replica.read` does, and INVALID_RECORD for a batch that cannot be opened
   */
  step(scan: KeyScan): Promise<void> {
    const { partition, replica } = scan
    const bytesLeft = Math.min(scan.maxBytes, SCAN_STEP_MAX_BYTES)
    const step = { ...scan, truncations: replica.truncations, bytesLeft, candidates: [], candidatesEnd: 0 }
    return partition.keyIndex === null ? this.#read(step, bytesLeft) : this.#lookUp(step, partition.keyIndex)
  }

  /** Reads only the offsets that the key index has for the keys. It scans instead if the index cannot answer for the start of the step. */
  async #lookUp(step: ScanStep, index: KeyIndex): Promise<void> {
    const { replica, filter, page, endOffset } = step
    const startOffset = page.nextOffset
    step.erasures = await this.#erasures.find(step, index, startOffset)
    const found = await index.history({
      keys: filter.keys,
      startOffset,
      endOffset,
      limit: INDEX_CANDIDATES_MAX,
    })
    requireUnchangedLog(step)
    // The index is of no use unless it covers `startOffset`. The page also needs the leader epoch of each offset that it skips unread, so
    // the log must know the epoch at `startOffset`.
    if (found === null || found.endOffset <= startOffset || replica.log.epochs.epochAt(startOffset) < 0)
      return this.#read(step, step.bytesLeft)
    step.candidates = found.offsets.toReversed()
    step.candidatesEnd = Math.min(found.endOffset, endOffset)
    for (let reads = 0; ; reads++) {
      const offset = nextCandidate(step)
      page.skipAcrossEpochs(offset, replica.log.epochs)
      if (offset >= step.candidatesEnd || page.isFull || step.bytesLeft <= 0 || reads === INDEXED_READS_MAX)
        return
      await this.#read(step, READ_MIN_BYTES)
      requireUnchangedLog(step)
      if (page.nextOffset === offset) return
    }
  }

  #read(step: ScanStep, maxBytes: number): Promise<void> {
    const { replica, page, endOffset, isolation, atLeastOneBatch, waitsForStore } = step
    const read = replica.read({
      offset: page.nextOffset,
      endOffset,
      isolation,
      maxBytes,
      atLeastOneBatch,
      waitsForStore,
    })
    return Promise.resolve(read).then((result) => this.#queue.run(() => this.#filterInTurn(step, result)))
  }

  /** Filters the batches of one read. The queue runs one such call at a time. */
  async #filterInTurn(step: ScanStep, read: ReadResult): Promise<void> {
    const { environment, counters, readBuffers } = this.#services
    if (this.#bytesSinceYield >= SCAN_STEP_MAX_BYTES) {
      await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
      this.#bytesSinceYield = 0
    }
    requireSameLog(step.replica, step)
    const { bytesLeft, page } = step
    const startOffset = page.nextOffset
    try {
      this.#filter(step, read)
    } catch (thrown) {
      // The records before an invalid batch are delivered. The read that starts at it reports the error.
      if (!(thrown instanceof VltavaError) || page.nextOffset === startOffset) throw thrown
      page.isFull = true
    }
    readBuffers?.recycle(read.batches)
    const scannedBytes = bytesLeft - step.bytesLeft
    this.#bytesSinceYield += scannedBytes
    step.filter.scannedBytes += scannedBytes
    counters.topic(step.partition.topicId).filterScannedBytes += scannedBytes
  }

  #filter(step: ScanStep, read: ReadResult): void {
    const { page, filter, erasures } = step
    const aborted = new AbortedBatches(read.aborted)
    // `cutByKey` makes one copy of the batch for each value that this returns, and leaves out the records for which it is undefined.
    const groupOf = (key: string, offset: Offset): KeyFilter | undefined =>
      offset >= page.nextOffset && filter.keyStrings.has(key) && offset >= (erasures?.get(key) ?? 0)
        ? filter
        : undefined
    for (const batch of eachBatch(read)) {
      if (page.isFull || step.bytesLeft <= 0) return
      const nextOffset = nextOffsetOf(batch, 0)
      if (aborted.isHidden(batch, 0)) step.bytesLeft -= batch.length
      else if (nextCandidate(step) < nextOffset) {
        const { cuts, openedBytes } = cutByKey(batch, groupOf, this.#services.environment.cpu)
        step.bytesLeft -= openedBytes
        for (const cut of cuts.values()) page.add(cut)
      }
      page.skipTo(nextOffset, leaderEpochOf(batch, 0))
    }
  }
}

export function* eachBatch({ batches }: ReadResult): Generator<Uint8Array> {
  for (const part of batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at))
      yield part.subarray(at, at + batchSizeOf(part, at))
}

/** No record between the end of the page and this offset can match. */
function nextCandidate({ candidates, candidatesEnd, page }: ScanStep): Offset {
  while (candidates.length > 0 && candidates.at(-1)! < page.nextOffset) candidates.pop()
  return candidates.at(-1) ?? candidatesEnd
}

/** Also throws if retention has passed the page. The index forgets deleted records, so the page would skip them without an error. */
function requireUnchangedLog(step: ScanStep): void {
  requireSameLog(step.replica, step)
  if (step.replica.log.logStartOffset > step.page.nextOffset)
    throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were deleted during the read; try again.')
}
