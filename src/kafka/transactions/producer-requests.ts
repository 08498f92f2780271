// Serves the requests that a Kafka producer sends to its transaction coordinator: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and
// EndTxn. An idempotent producer without transactions sends InitProducerId too. FindCoordinator and TxnOffsetCommit are among the group
// handlers. `LateEndDetector`, at the end, keeps a delayed EndTxn from ending a later transaction.

import type { Clock } from '../../base/clock.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { findTopic } from '../../core/metadata/cluster-image.ts'
import { initProducerIdApi } from '../../formats/kafka-wire/apis/produce.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
} from '../../formats/kafka-wire/apis/transactions.ts'
import type { KafkaApi, RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import { KAFKA_TRACKED_PRODUCER_EPOCHS_MAX } from '../../model/limits.ts'
import { isWrittenOnlyByBrokers } from '../../model/topic-name.ts'
import {
  checkTransactionalId,
  type ProducerIdAndEpoch,
  type TransactionalProducerIdentity,
} from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaClientConnection, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type Policy, perRequestOn, policy, toErrorFields } from '../serving/policy.ts'
import { checkPartitionsCount, checkProducerIdentity } from '../serving/request-bounds.ts'
import { errorCodeForVersion, transactionVersionOf } from '../serving/transaction-versions.ts'

const codesOf = (...names: ErrorName[]): ReadonlySet<number> =>
  new Set(names.map((name) => KAFKA_ERRORS[name]))

/**
 * The errors that EndTxn may return as they are: each either makes a client ask again, or occurs before any write. After any other error
 * the commit may be stored already, yet librdkafka would report an abort (TX-13). So those become COORDINATOR_NOT_AVAILABLE.
 */
const END_TXN_ERRORS = codesOf(
  'COORDINATOR_LOAD_IN_PROGRESS',
  'NOT_COORDINATOR',
  'CONCURRENT_TRANSACTIONS',
  'INVALID_REQUEST',
  'INVALID_PRODUCER_ID_MAPPING',
  'INVALID_PRODUCER_EPOCH',
  'PRODUCER_FENCED',
  'INVALID_TXN_STATE',
)

/** These responses have no error message, so the broker logs the cause where the code alone does not give it. */
const LOGGED_ERRORS = codesOf('UNKNOWN_SERVER_ERROR', 'INVALID_REQUEST', 'POLICY_VIOLATION')

export function addProducerHandlers(router: KafkaRouter, broker: BrokerNode): void {
  const producers = new ProducerRequests(broker)
  router.handle(initProducerIdApi, initProducerIdPolicy, (call) => producers.initProducerId(call))
  router.handle(addPartitionsToTxnApi, addPartitionsPolicy, (call) => producers.addPartitions(call))
  router.handle(addOffsetsToTxnApi, addOffsetsPolicy, (call) => producers.addOffsets(call))
  router.handle(
    endTxnApi,
    perRequestOn(ACTIONS.writeTransaction, ({ transactionalId }) => transactionalId),
    (call) => producers.endTransaction(call),
  )
}

const initProducerIdPolicy: Policy<typeof initProducerIdApi> = policy(
  ACTIONS.initProducerId,
  ({ request: { transactionalId }, check, permissions, serve }) => {
    const denial = transactionalId ? ACTIONS.writeTransaction.check(permissions, transactionalId) : check()
    if (denial === null) return serve()
    const errorCode = transactionalId ? denial.code : KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
    return { errorCode, producerEpoch: -1 }
  },
)

const addPartitionsPolicy: Policy<typeof addPartitionsToTxnApi> = policy(
  ACTIONS.writeTransaction,
  ({ request, check, permissions, serve }) => {
    const denial = check(request.v3AndBelowTransactionalId)
    if (denial !== null) return addPartitionsResponse(request, () => denial.code)
    const names = request.v3AndBelowTopics.map(({ name }) => name)
    const denied = new Set(names.filter((name) => ACTIONS.produce.check(permissions, name) !== null))
    if (denied.size === 0) return serve()
    return addPartitionsResponse(request, (name) =>
      denied.has(name) ? KAFKA_ERRORS.TOPIC_AUTHORIZATION_FAILED : KAFKA_ERRORS.OPERATION_NOT_ATTEMPTED,
    )
  },
)

const addOffsetsPolicy: Policy<typeof addOffsetsToTxnApi> = policy(
  ACTIONS.writeTransaction,
  ({ request, check, permissions, serve }) => {
    const denial =
      check(request.transactionalId) ?? ACTIONS.consumeInGroup.check(permissions, request.groupId)
    return denial === null ? serve() : toErrorFields(denial)
  },
)

class ProducerRequests {
  readonly #broker: BrokerNode
  readonly #warnings: RateLimitedLog
  readonly #lateEnds: LateEndDetector

  constructor(broker: BrokerNode) {
    this.#broker = broker
    this.#warnings = new RateLimitedLog(broker.environment)
    this.#lateEnds = new LateEndDetector(broker.environment.clock)
  }

  async initProducerId({
    request,
    version,
    connection,
  }: KafkaCall<typeof initProducerIdApi>): Promise<ResponseOf<typeof initProducerIdApi>> {
    const { transactionalId, transactionTimeoutMs } = request
    if (transactionalId === null || transactionalId === '') return await this.#initIdempotentProducer()
    try {
      const producer = await this.#broker.transactions.initProducer({
        transactionalId: checkTransactionalId(transactionalId),
        transactionTimeoutMs,
        current: currentProducer(request),
        automatic: false,
      })
      this.#lateEnds.onAccepted('init', producer, connection)
      return producer
    } catch (thrown) {
      return { errorCode: this.#errorCode(thrown, initProducerIdApi, version), producerEpoch: -1 }
    }
  }

  /** Adds all partitions or none. */
  async addPartitions({
    request,
    version,
    connection,
  }: KafkaCall<typeof addPartitionsToTxnApi>): Promise<ResponseOf<typeof addPartitionsToTxnApi>> {
    const topics = request.v3AndBelowTopics
    checkPartitionsCount(topics.map(({ partitions }) => partitions))
    const image = this.#broker.newestImage
    const errorOf = (name: string, index: number): number | null => {
      if (isWrittenOnlyByBrokers(name)) return KAFKA_ERRORS.TOPIC_AUTHORIZATION_FAILED
      return findTopic(image, name)?.partitions[index] ? null : KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
    }
    if (topics.some(({ name, partitions }) => partitions.some((index) => errorOf(name, index) !== null)))
      return addPartitionsResponse(
        request,
        (name, index) => errorOf(name, index) ?? KAFKA_ERRORS.OPERATION_NOT_ATTEMPTED,
      )
    const partitions = topics.flatMap(({ name, partitions: indexes }) =>
      indexes.map((partition) => ({ topicId: image.topicIds.get(name)!, partition })),
    )
    try {
      const producer = checkProducerIdentity({
        transactionalId: request.v3AndBelowTransactionalId,
        producerId: request.v3AndBelowProducerId,
        producerEpoch: request.v3AndBelowProducerEpoch,
      })
      await this.#add(producer, partitions, connection)
      return addPartitionsResponse(request, () => KAFKA_ERRORS.NONE)
    } catch (thrown) {
      const errorCode = this.#errorCode(thrown, addPartitionsToTxnApi, version)
      return addPartitionsResponse(request, () => errorCode)
    }
  }

  async addOffsets({
    request,
    version,
    connection,
  }: KafkaCall<typeof addOffsetsToTxnApi>): Promise<ResponseOf<typeof addOffsetsToTxnApi>> {
    try {
      const producer = checkProducerIdentity(request)
      await this.#add(producer, [await this.#broker.groups.offsetsPartitionOf(request.groupId)], connection)
      return {}
    } catch (thrown) {
      const errorCode = this.#errorCode(thrown, addOffsetsToTxnApi, version)
      // Retriable: the offsets topic can be created once enough brokers have started.
      const lacksBrokers = errorCode === KAFKA_ERRORS.INVALID_REPLICATION_FACTOR
      return { errorCode: lacksBrokers ? KAFKA_ERRORS.COORDINATOR_NOT_AVAILABLE : errorCode }
    }
  }

  async endTransaction({
    request,
    version,
    connection,
  }: KafkaCall<typeof endTxnApi>): Promise<ResponseOf<typeof endTxnApi>> {
    const transactionVersion = transactionVersionOf(endTxnApi, version)
    // Throwing closes the connection. A client that still waits for the response repeats the request on a new one.
    if (transactionVersion === 1 && this.#lateEnds.isLate(request, connection)) {
      throw new VltavaError(
        'INVALID_REQUEST',
        `Producer ${request.producerId} has moved to a newer connection. An EndTxn on this one was ignored, because it may belong to an earlier transaction.`,
      )
    }
    try {
      const next = await this.#broker.transactions.end({
        ...checkProducerIdentity(request),
        commit: request.committed,
        version: transactionVersion,
      })
      if (transactionVersion === 1) this.#lateEnds.onAccepted('end', request, connection)
      return next
    } catch (thrown) {
      const errorCode = this.#errorCode(thrown, endTxnApi, version)
      return { errorCode: END_TXN_ERRORS.has(errorCode) ? errorCode : KAFKA_ERRORS.COORDINATOR_NOT_AVAILABLE }
    }
  }

  async #initIdempotentProducer(): Promise<ResponseOf<typeof initProducerIdApi>> {
    try {
      return { producerId: (await this.#broker.producerIds.handle()).producerId, producerEpoch: 0 }
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      // Clients retry this code; Kafka returns it while it waits for a block of producer ids.
      return { errorCode: KAFKA_ERRORS.COORDINATOR_LOAD_IN_PROGRESS, producerEpoch: -1 }
    }
  }

  async #add(
    producer: TransactionalProducerIdentity,
    partitions: readonly TopicPartition[],
    connection: KafkaClientConnection,
  ): Promise<void> {
    await this.#broker.transactions.addPartitions({ ...producer, partitions })
    this.#lateEnds.onAccepted('add', producer, connection)
  }

  #errorCode(thrown: unknown, api: KafkaApi, version: number): number {
    const { errorCode } = toKafkaError(thrown, 'transaction')
    if (LOGGED_ERRORS.has(errorCode))
      this.#warnings.warn('kafka-transaction-request-refused', { api: api.name, error: thrown }, api.name)
    return errorCodeForVersion(errorCode, api, version)
  }
}

function addPartitionsResponse(
  request: RequestOf<typeof addPartitionsToTxnApi>,
  errorCodeOf: (topic: string, partitionIndex: number) => number,
): ResponseOf<typeof addPartitionsToTxnApi> {
  return {
    resultsByTopicV3AndBelow: request.v3AndBelowTopics.map(({ name, partitions }) => ({
      name,
      resultsByPartition: partitions.map((partitionIndex) => ({
        partitionIndex,
        partitionErrorCode: errorCodeOf(name, partitionIndex),
      })),
    })),
  }
}

/** A producer that recovers from an error names the id and epoch that it had (KIP-360). */
function currentProducer({ producerId, producerEpoch }: ProducerIdAndEpoch): ProducerIdAndEpoch | null {
  if (producerId === -1 && producerEpoch === -1) return null
  if (Number.isSafeInteger(producerId) && producerId >= 0 && producerEpoch >= 0)
    return { producerId, producerEpoch }
  throw new VltavaError(
    'INVALID_REQUEST',
    `The producer id is ${producerId} and its epoch ${producerEpoch}. Give both, or -1 for both.`,
  )
}

type Connection = Pick<KafkaClientConnection, 'openedAtMs'>

interface EpochActivity {
  readonly newestConnectionOpenedAtMs: number
  /**
   * True from an InitProducerId until the epoch's first EndTxn, so none can be late. It is false if the InitProducerId was not seen or is
   * forgotten. Flink runs one transaction per epoch, and may commit over any connection.
   */
  readonly isFirstTransaction: boolean
}

/**
 * Under transaction version 1 (before KIP-890), all transactions of a producer have the same epoch. An EndTxn that the network delayed
 * would therefore end whichever transaction is open when it arrives (TX-04). No field reveals that, but the connection does: a client that
 * gives up on a request opens a new connection, and never uses the old one again.
 */
export class LateEndDetector {
  readonly #clock: Clock
  /** By producer id and epoch, most recently used last. */
  readonly #epochs = new Map<string, EpochActivity>()
  readonly #lastUsedAtMs = new WeakMap<Connection, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Notes a producer's request. Only those that the coordinator accepted count, so that no client can make another's connection look old.
   */
  onAccepted(request: 'init' | 'add' | 'end', producer: ProducerIdAndEpoch, connection: Connection): void {
    const key = epochKey(producer)
    const known = this.#epochs.get(key)
    this.#lastUsedAtMs.set(connection, this.#clock.monotonicMs())
    this.#epochs.delete(key)
    this.#epochs.set(key, {
      newestConnectionOpenedAtMs: Math.max(
        connection.openedAtMs,
        known?.newestConnectionOpenedAtMs ?? -Infinity,
      ),
      isFirstTransaction: request !== 'end' && (known?.isFirstTransaction ?? request === 'init'),
    })
    if (this.#epochs.size > KAFKA_TRACKED_PRODUCER_EPOCHS_MAX)
      this.#epochs.delete(this.#epochs.keys().next().value!)
  }

  /**
   * Whether an EndTxn on this connection must be ignored, because its producer has moved to a newer one. A connection that was used after
   * the newer one opened is not abandoned: its client has several.
   */
  isLate(producer: ProducerIdAndEpoch, connection: Connection): boolean {
    const known = this.#epochs.get(epochKey(producer))
    if (known === undefined || known.isFirstTransaction) return false
    return (this.#lastUsedAtMs.get(connection) ?? connection.openedAtMs) < known.newestConnectionOpenedAtMs
  }
}

function epochKey({ producerId, producerEpoch }: ProducerIdAndEpoch): string {
  return `${producerId}/${producerEpoch}`
}
