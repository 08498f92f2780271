// Slows down producers that outrun a key index (ADR 88). It delays only responses: the records are appended and replicated as
// always, so neither their order nor a follower depends on it. An index needs nothing from a request, so the wait cannot deadlock.
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import type { TopicPartition } from '../../model/ids.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/**
 * The lag that an index may have before responses are delayed. It catches up with this number of records in one step, and a lower limit
 * would make it write more and smaller files.
 */
const LAG_MAX_RECORDS = 1_000
/** Far below the timeouts of clients and transactions. */
const DELAY_MAX_MS = 5_000

export interface IndexBackpressureOptions {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'listenerCapacity'>
  readonly registry: Pick<PartitionRegistry, 'find' | 'keyOf'>
  readonly indexes: Pick<KeyIndexes, 'whenCaughtUp'>
}

interface Append extends TopicPartition {
  readonly batches: Uint8Array
}

interface Response {
  readonly partitions: readonly { readonly error: unknown }[]
}

export class IndexBackpressure {
  readonly #options: IndexBackpressureOptions
  /** The size of the requests whose responses are delayed. They still count against the request memory of all clients. */
  #heldBytes = 0

  constructor(options: IndexBackpressureOptions) {
    this.#options = options
  }

  /**
   * Delays a produce response until its key indexes are at most LAG_MAX_RECORDS behind. It waits only for an index that is *outrun*, which
   * means that it lags because records arrive too fast. Slower producers would not help an index that is being rebuilt, or a full disk.
   * The delay ends after half of the request's timeout or DELAY_MAX_MS, whichever is less. Call it when the request arrives. A request that
   * also has a partition without an index is never delayed.
   */
  delay<R extends Response>(response: Promise<R>, appends: readonly Append[], timeoutMs: number): Promise<R> {
    const { registry, environment } = this.#options
    const indexes: KeyIndex[] = []
    let sizeBytes = 0
    for (const { topicId, partition, batches } of appends) {
      const index = registry.find(registry.keyOf(topicId, partition))?.keyIndex
      if (!index) return response
      indexes.push(index)
      sizeBytes += batches.length
    }
    const deadlineMs = environment.clock.monotonicMs() + Math.min(DELAY_MAX_MS, timeoutMs / 2)
    return response.then((result) => {
      const behind = indexes.filter((index) => index.isOutrun && index.lag > LAG_MAX_RECORDS)
      // A client must learn of an error at once, or it would keep sending to a former leader.
      if (behind.length === 0 || result.partitions.some(({ error }) => error !== null)) return result
      return this.#hold(behind, sizeBytes, deadlineMs).then(() => result)
    })
  }

  async #hold(behind: readonly KeyIndex[], sizeBytes: number, deadlineMs: number): Promise<void> {
    const { indexes, environment } = this.#options
    const requestMemory = environment.listenerCapacity?.memoryPool.memory
    // Delayed requests may hold only half of the request memory. The other half is for the producers of other topics.
    if (requestMemory !== undefined && this.#heldBytes + sizeBytes > requestMemory.limitBytes / 2) return
    const targets = behind.map((index) => ({ index, offset: index.log.logEndOffset - LAG_MAX_RECORDS }))
    this.#heldBytes += sizeBytes
    for (const { index, offset } of targets) await indexes.whenCaughtUp(index, offset, deadlineMs)
    this.#heldBytes -= sizeBytes
  }
}
