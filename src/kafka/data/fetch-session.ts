// Translates a Kafka client's fetch session (KIP-227) to a session of the broker, which does the watching and the reading.
// The rules of the two differ:
//
// - The broker's session holds only partitions that exist, by topic id. Kafka's also holds unknown and denied ones, maybe by name.
// - After records or an error, the broker's session waits for a new fetch offset. Kafka's reads from the same offset again.
// - The broker's session reports each partition that a request lists. Kafka's reports it only if something has changed.
//
// A request visits only the partitions that it lists, and those for which the previous response had records or an error.
import type { PartitionData } from '../../broker/fetch/fetch-data.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session-reader.ts'
import { PartitionMap, type TopicPartition } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import {
  type FetchCall,
  failedPartition,
  type PartitionRead,
  type PartitionRequest,
  type PartitionResponse,
  type PartitionTranslator,
  type TopicKey,
  topicKey,
} from './fetch-partitions.ts'

const EPOCH_MAX = 0x7fffffff

interface CachedPartition {
  readonly topic: TopicKey
  requested: PartitionRequest
  /** What the broker's session has for this partition; null if it does not have the partition. */
  read: PartitionRead | null
  /** Whether `read` must be given to the broker's session again, even if it is unchanged. */
  needsResend: boolean
  /** The offsets last sent to the client; -1 after an error. */
  highWatermark: number
  lastStableOffset: number
  logStartOffset: number
}

/** The request to the broker's session, and the partitions that fail without a read. */
interface SessionChanges {
  readonly epoch: number
  readonly reads: readonly PartitionRead[]
  readonly forgotten: readonly TopicPartition[]
  readonly failures: readonly TopicPartitionResponse[]
}

export type TopicPartitionResponse = readonly [topic: TopicKey, response: PartitionResponse]

export class KafkaFetchSession {
  readonly id: number
  readonly usesTopicIds: boolean
  readonly #partitions = new Map<string, CachedPartition>()
  readonly #partitionsByRead = new PartitionMap<CachedPartition>()
  /** The partitions that the next read must plan: turn into a read or an error. They accumulate while the client is throttled. */
  readonly #unplanned = new Set<CachedPartition>()
  #forgotten: TopicPartition[] = []
  #planInputs: readonly unknown[] = []
  #nextEpoch = 0
  /** The next epoch of the broker's session. Unlike the client's epoch, it does not wrap and does not count throttled requests. */
  #nextBrokerEpoch = 0
  #memoryBytes = 0

  constructor(id: number, usesTopicIds: boolean) {
    this.id = id
    this.usesTopicIds = usesTopicIds
  }

  get size(): number {
    return this.#partitions.size
  }

  get nextEpoch(): number {
    return this.#nextEpoch
  }

  /** The memory of this object, which comes on top of that of the broker's session. */
  get memoryBytes(): number {
    return this.#memoryBytes
  }

  /** Accepts the next request. As in Kafka, an incremental request that both lists and forgets a partition removes it. */
  update(call: FetchCall): void {
    const { topics, forgottenTopicsData } = call.request
    for (const topic of topics)
      for (const requested of topic.partitions) this.#upsert(topicKey(call, topic), requested)
    for (const topic of this.#nextEpoch === 0 ? [] : forgottenTopicsData)
      for (const partition of topic.partitions) this.#remove(cacheKey(topicKey(call, topic), partition))
    this.#nextEpoch = nextSessionEpoch(this.#nextEpoch)
  }

  /**
   * Plans the partitions that may have changed, and returns the next request to the broker's session.
   * @param planInputs what all plans depend on, such as the ACLs. If one has changed, every partition is planned again.
   */
  takeChanges(translator: PartitionTranslator, planInputs: readonly unknown[]): SessionChanges {
    const plansAll = planInputs.some((input, i) => input !== this.#planInputs[i])
    this.#planInputs = planInputs
    const partitions = [...(plansAll ? this.#partitions.values() : this.#unplanned)]
    this.#unplanned.clear()
    const reads: PartitionRead[] = []
    const failures: TopicPartitionResponse[] = []
    for (const cached of partitions) {
      // The plan is a read for the broker's session, or the number of a Kafka error.
      const plan = translator.plan(cached.topic, cached.requested)
      if (typeof plan === 'number') {
        this.#forgetRead(cached)
        const response = failedPartition(cached.requested.partition, plan)
        this.#onReported(cached, response, true)
        failures.push([cached.topic, response])
        continue
      }
      // Resending would move the partition to the back of the queue, so a client that always lists everything could starve it.
      if (!cached.needsResend && cached.read !== null && isSameRead(cached.read, plan)) continue
      // The topic of this name was deleted and created again.
      if (cached.read?.topicId !== plan.topicId) this.#forgetRead(cached)
      cached.read = plan
      cached.needsResend = false
      this.#partitionsByRead.set(plan, cached)
      reads.push(plan)
    }
    const forgotten = this.#forgotten
    this.#forgotten = []
    return { epoch: this.#nextBrokerEpoch++, reads, forgotten, failures }
  }

  /** Translates a result of the broker's session; null if the client knows all of it. */
  toResponse(
    translator: PartitionTranslator,
    { topicId, partition }: TopicPartition,
    data: PartitionData,
  ): TopicPartitionResponse | null {
    const cached = this.#partitionsByRead.get(topicId, partition)!
    const read = cached.read!
    const response = translator.toResponse(cached.topic, read, data)
    const repeats =
      needsNewFetchOffset(data) || response.errorCode !== undefined || read.preferredReplica !== null
    const isKnown =
      response.highWatermark === cached.highWatermark &&
      response.lastStableOffset === cached.lastStableOffset &&
      response.logStartOffset === cached.logStartOffset
    if (isKnown && !repeats) return null
    this.#onReported(cached, response, repeats)
    return [cached.topic, response]
  }

  /** Sorts the partitions of the first response, which has all of them, into the order of the request. */
  inRequestOrder(reported: readonly TopicPartitionResponse[]): TopicPartitionResponse[] {
    const byKey = new Map(reported.map((entry) => [cacheKey(entry[0], entry[1].partitionIndex ?? 0), entry]))
    return Array.from(this.#partitions.keys(), (key) => byKey.get(key)).filter((entry) => entry !== undefined)
  }

  /**
   * Remembers the offsets that the client was told. `repeats` is true after records, an error or a redirect to another replica, which must
   * be reported again until the client changes or forgets the partition.
   */
  #onReported(cached: CachedPartition, response: PartitionResponse, repeats: boolean): void {
    cached.highWatermark = response.highWatermark ?? -1
    cached.lastStableOffset = response.lastStableOffset ?? -1
    cached.logStartOffset = response.logStartOffset ?? -1
    cached.needsResend = repeats
    if (repeats) this.#unplanned.add(cached)
  }

  #upsert(topic: TopicKey, requested: PartitionRequest): void {
    const key = cacheKey(topic, requested.partition)
    let cached = this.#partitions.get(key)
    if (cached === undefined) {
      cached = {
        topic,
        requested,
        read: null,
        needsResend: false,
        highWatermark: -1,
        lastStableOffset: -1,
        logStartOffset: -1,
      }
      this.#partitions.set(key, cached)
      this.#memoryBytes += cachedBytes(key)
    }
    cached.requested = requested
    this.#unplanned.add(cached)
  }

  #remove(key: string): void {
    const cached = this.#partitions.get(key)
    if (cached === undefined) return
    this.#partitions.delete(key)
    this.#unplanned.delete(cached)
    this.#memoryBytes -= cachedBytes(key)
    this.#forgetRead(cached)
  }

  #forgetRead(cached: CachedPartition): void {
    if (cached.read === null) return
    this.#partitionsByRead.delete(cached.read)
    this.#forgotten.push(cached.read)
    cached.read = null
  }
}

/** Epochs wrap to 1, because 0 starts a session. */
export function nextSessionEpoch(epoch: number): number {
  return epoch === EPOCH_MAX ? 1 : epoch + 1
}

function cacheKey(topic: TopicKey, partition: number): string {
  return `${partition}:${topic}`
}

/** The memory of one partition. An unknown topic's name can have 32,767 characters, so it counts: two copies, two bytes per character. */
function cachedBytes(key: string): number {
  return MEMORY_BYTES_PER_ITEM.kafkaSessionPartition + 4 * key.length
}

function isSameRead(a: PartitionRead, b: PartitionRead): boolean {
  return (
    a.topicId === b.topicId &&
    a.fetchOffset === b.fetchOffset &&
    a.currentLeaderEpoch === b.currentLeaderEpoch &&
    a.lastFetchedEpoch === b.lastFetchedEpoch &&
    a.maxBytes === b.maxBytes &&
    a.isolation === b.isolation &&
    a.fromReplica === b.fromReplica &&
    a.preferredReplica === b.preferredReplica
  )
}
