// The fetch sessions (KIP-227) of Kafka's clients. Each has two halves: a `KafkaFetchSession` with the state that the client sees, and a
// native session in the broker, which does the watching and the reading. The rules of the two differ:
//
// - The broker's session holds only partitions that exist, by topic id. Kafka's also holds unknown and denied ones, maybe by name.
// - After records or an error, the broker's session waits for a new fetch offset. Kafka's reads from the same offset again.
// - The broker's session reports each partition that a request lists. Kafka's reports it only if something has changed.
//
// A request passes through `FetchSessionSlot.resolve`, then `takeChanges` before the read, and `toResponse` after it (see fetch.ts). It
// visits the partitions that it lists, and those for which the previous response had records, an error or a redirect. It visits all of
// them only after a change of something that they all depend on, such as the ACLs.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { PartitionData } from '../../broker/fetch/fetch-data.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session-reader.ts'
import { PartitionMap, type TopicPartition } from '../../model/ids.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { KafkaClientConnection } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import {
  type FetchCall,
  failedPartition,
  type PartitionRead,
  type PartitionRequest,
  type PartitionResponse,
  type PartitionTranslator,
  type TopicKey,
  topicKey,
  usesTopicIds,
} from './fetch-partitions.ts'

/** The id of the native session. It only has to be unique on its connection. */
export const BROKER_SESSION_ID = 1
export const NO_SESSION_ID = 0
export const INITIAL_EPOCH = 0
export const FINAL_EPOCH = -1
const EPOCH_MAX = 0x7fffffff
const SESSION_ID_MAX = 0x7fffffff
/** Some clients, such as @platformatic/kafka, request a new session in every fetch. After this many unused sessions they get none. */
export const ABANDONED_SESSIONS_MAX = 8

/**
 * Opens, finds and closes the fetch session of one connection, and reserves its memory. A new session replaces the old one, and a session
 * ends with its connection.
 */
export class FetchSessionSlot {
  readonly #broker: BrokerNode
  readonly #connection: KafkaClientConnection
  #session: KafkaFetchSession | null = null
  #reservedBytes = 0
  /** Sessions that were created since the client last referred to one. */
  #abandonedCount = 0

  constructor(broker: BrokerNode, connection: KafkaClientConnection) {
    this.#broker = broker
    this.#connection = connection
    connection.onClose(() => this.close())
  }

  /** Applies a request. Returns its session, null to serve it without one, or the error code for the whole request. */
  resolve(call: FetchCall): KafkaFetchSession | null | number {
    const { sessionId, sessionEpoch } = call.request
    const session = this.#session?.id === sessionId ? this.#session : null
    if (sessionId !== NO_SESSION_ID) this.#abandonedCount = 0
    // A full fetch. The initial epoch replaces any session by a new one, and the final epoch closes the session that it names.
    if (sessionId === NO_SESSION_ID || sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
      if (session !== null || sessionEpoch === INITIAL_EPOCH) this.close()
      return sessionEpoch === INITIAL_EPOCH ? this.#create(call) : null
    }
    // An incremental fetch.
    if (session === null) return KAFKA_ERRORS.FETCH_SESSION_ID_NOT_FOUND
    if (sessionEpoch !== session.nextEpoch) return KAFKA_ERRORS.INVALID_FETCH_SESSION_EPOCH
    if (usesTopicIds(call) !== session.usesTopicIds) return KAFKA_ERRORS.FETCH_SESSION_TOPIC_ID_ERROR
    if (!this.#updateOrClose(session, call)) return KAFKA_ERRORS.FETCH_SESSION_ID_NOT_FOUND
    // As in Kafka, forgetting the last partition closes the session.
    if (session.size === 0) this.close()
    return session
  }

  has(session: KafkaFetchSession): boolean {
    return this.#session === session
  }

  close(): void {
    if (this.#session === null) return
    const { sessions } = this.#broker.fetch
    sessions.close(this.#connection, BROKER_SESSION_ID)
    // A negative amount releases the memory.
    sessions.tryReserve(-this.#reservedBytes)
    this.#reservedBytes = 0
    this.#session = null
  }

  #create(call: FetchCall): KafkaFetchSession | null {
    // A session starts with a response that lists all partitions, which a throttled request does not get.
    if (call.isThrottled === true || !this.#connection.isOpen) return null
    if (this.#abandonedCount >= ABANDONED_SESSIONS_MAX) return null
    // Random, so that an id from an earlier connection or an earlier run of the broker does not match.
    const id = 1 + this.#broker.environment.random.below(SESSION_ID_MAX)
    const session = new KafkaFetchSession(id, usesTopicIds(call))
    this.#session = session
    if (!this.#updateOrClose(session, call)) return null
    this.#abandonedCount++
    return session
  }

  /** Returns false if the session has outgrown its limit or the memory budget. */
  #updateOrClose(session: KafkaFetchSession, call: FetchCall): boolean {
    session.update(call)
    const fits =
      session.size <= FETCH_SESSION_PARTITIONS_MAX &&
      this.#broker.fetch.sessions.tryReserve(session.memoryBytes - this.#reservedBytes)
    if (fits) this.#reservedBytes = session.memoryBytes
    else this.close()
    return fits
  }
}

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
    const mustRepeat =
      needsNewFetchOffset(data) || response.errorCode !== undefined || read.preferredReplica !== null
    const isKnown =
      response.highWatermark === cached.highWatermark &&
      response.lastStableOffset === cached.lastStableOffset &&
      response.logStartOffset === cached.logStartOffset
    if (isKnown && !mustRepeat) return null
    this.#onReported(cached, response, mustRepeat)
    return [cached.topic, response]
  }

  /** Sorts the partitions of the first response, which has all of them, into the order of the request. */
  inRequestOrder(reported: readonly TopicPartitionResponse[]): TopicPartitionResponse[] {
    const byKey = new Map(reported.map((entry) => [cacheKey(entry[0], entry[1].partitionIndex ?? 0), entry]))
    return Array.from(this.#partitions.keys(), (key) => byKey.get(key)).filter((entry) => entry !== undefined)
  }

  /**
   * Remembers the offsets that the client was told. `mustRepeat` is true after records, an error or a redirect to another replica, which
   * must be reported again until the client changes or forgets the partition.
   */
  #onReported(cached: CachedPartition, response: PartitionResponse, mustRepeat: boolean): void {
    cached.highWatermark = response.highWatermark ?? -1
    cached.lastStableOffset = response.lastStableOffset ?? -1
    cached.logStartOffset = response.logStartOffset ?? -1
    cached.needsResend = mustRepeat
    if (mustRepeat) this.#unplanned.add(cached)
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
