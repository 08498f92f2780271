// Counters for the metrics, since startup. They are plain fields, so the hot path pays for one addition.
import type { TopicId } from '../../model/ids.ts'

export class TopicCounters {
  messagesIn = 0
  /** Records in the batches sent to consumers. */
  messagesOut = 0
  bytesIn = 0
  bytesOut = 0
  /** Produced bytes that were rejected as invalid or too large. */
  bytesRejected = 0
  /** Produced batches that were converted to the topic's compression.type. */
  recompressedBatches = 0
  /** Produced batches that kept their codec, because this broker cannot write the topic's. */
  batchesLackingCodec = 0
  replicationBytesIn = 0
  replicationBytesOut = 0
  /** Records that local followers truncated because the leader does not have them. */
  truncatedRecords = 0
  /** The items of conditional or deduplicated appends, by outcome. An item is the records of one `append` call. */
  storedItems = 0
  duplicateItems = 0
  conflictingItems = 0
  /** The keys of get requests. */
  keyLookups = 0
  /** This and the following request counters count a request once for each of its partitions. */
  produceRequests = 0
  fetchRequests = 0
  failedProduceRequests = 0
  failedFetchRequests = 0
  filteredFetchRequests = 0
  /** Decompressed bytes that were searched for the keys of a single filtered fetch, which asks only for the records of some keys. */
  filterScannedBytes = 0
  /** Decompressed bytes of new batches that were searched once for all filtered fetches. */
  filterWatchedBytes = 0
  filterWakeups = 0
}

export class BrokerCounters {
  readonly #topics = new Map<TopicId, TopicCounters>()
  /** The client traffic of deleted topics, so that the broker's total never decreases. */
  readonly deletedTopics = new TopicCounters()
  isrShrinks = 0
  isrExpands = 0
  /** ISR proposals that the controller rejected or did not respond to. */
  failedIsrUpdates = 0
  /** The further responses that were pushed to distant fetchers without a new request (ADR 105), by the kind of fetcher. */
  readonly pushes: Record<'follower' | 'consumer' | 'worker', number> = {
    follower: 0,
    consumer: 0,
    worker: 0,
  }

  /** Creates the counters on first use, so call it only for hosted topics. */
  topic(topicId: TopicId): TopicCounters {
    let counters = this.#topics.get(topicId)
    if (counters === undefined) {
      counters = new TopicCounters()
      this.#topics.set(topicId, counters)
    }
    return counters
  }

  get topics(): ReadonlyMap<TopicId, TopicCounters> {
    return this.#topics
  }

  forget(topicId: TopicId): void {
    const counted = this.#topics.get(topicId)
    if (counted === undefined) return
    for (const name of ['messagesIn', 'messagesOut', 'bytesIn', 'bytesOut'] as const)
      this.deletedTopics[name] += counted[name]
    this.#topics.delete(topicId)
  }
}
