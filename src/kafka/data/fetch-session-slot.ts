// Opens, finds and closes the fetch session (KIP-227) of a Kafka connection, and reserves its memory. Each session has two halves: a
// `KafkaFetchSession` with the state that the client sees, and a native session in the broker, which does the reading.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { FETCH_SESSION_PARTITIONS_MAX } from '../../model/limits.ts'
import type { KafkaClientConnection } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { type FetchCall, usesTopicIds } from './fetch-partitions.ts'
import { KafkaFetchSession } from './fetch-session.ts'

/** The id of the native session. It only has to be unique on its connection. */
export const BROKER_SESSION_ID = 1
export const NO_SESSION_ID = 0
const INITIAL_EPOCH = 0
const FINAL_EPOCH = -1
const SESSION_ID_MAX = 0x7fffffff
/** Some clients, such as @platformatic/kafka, request a new session in every fetch. After this many unused sessions they get none. */
export const ABANDONED_SESSIONS_MAX = 8

/** The fetch session of one connection, if it has one. A new session replaces it, and it ends with the connection. */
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
    if (sessionId === NO_SESSION_ID || sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
      if (session !== null || sessionEpoch === INITIAL_EPOCH) this.close()
      return sessionEpoch === INITIAL_EPOCH ? this.#create(call) : null
    }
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
