// Serves Kafka's Produce. The handler makes the checks that are specific to Kafka's protocol, passes the batches to the broker's produce
// handler, which native clients use too, and translates the results into Kafka's error codes.
import type { PartitionAppend } from '../../broker/requests/produce-handler.ts'
import { findTopic } from '../../core/metadata/cluster-image.ts'
import { PRODUCE_TOPIC_IDS_VERSION, produceApi } from '../../formats/kafka-wire/apis/produce.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import {
  type BatchSequence,
  baseTimestampOf,
  batchSizeOf,
  compressionOf,
  fillTimestamps,
  HEADER_BYTES,
  hasNoTimestamps,
  isLogAppendTime,
  MAGIC,
  MAGIC_POSITION,
  magicOf,
  sequenceOf,
} from '../../formats/record/batch-format.ts'
import type { RecordError } from '../../formats/record/batch-validation.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import {
  KAFKA_WAIT_MAX_MS,
  PARTITIONS_PER_REQUEST_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { checkTransactionalId } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaClientConnection, KafkaRouter } from '../serving/call.ts'
import { LeaderHints } from '../serving/cluster-view.ts'
import { KAFKA_ERRORS, type KafkaError, type KafkaErrorName, toKafkaError } from '../serving/kafka-errors.ts'
import { type PolicyCall, policy, splitAuthorized } from '../serving/policy.ts'
import { checkPartitionsCount, clamp } from '../serving/request-bounds.ts'
import { errorCodeForVersion, transactionVersionOf } from '../serving/transaction-versions.ts'

const ZSTD_MIN_PRODUCE_VERSION = 7

type Call = KafkaCall<typeof produceApi>
type TopicData = Call['request']['topicData'][number]
type Response = ResponseOf<typeof produceApi>

interface KafkaRecordError {
  readonly batchIndex: number
  readonly batchIndexErrorMessage: string
}

interface Append extends PartitionAppend {
  readonly sequenceKey: string
}

export function addProduceHandler(router: KafkaRouter): void {
  const byConnection = new WeakMap<KafkaClientConnection, PendingSequences>()
  router.handle(produceApi, policy(ACTIONS.produce, authorizeProduce), (call) => {
    if (!byConnection.has(call.connection)) byConnection.set(call.connection, new PendingSequences())
    return produce(call, byConnection.get(call.connection)!)
  })
}

async function authorizeProduce({
  request,
  version,
  check,
  permissions,
  broker,
  serve,
}: PolicyCall<typeof produceApi>): Promise<Response> {
  const { transactionalId, topicData, acks } = request
  checkPartitionsCount(topicData.map(({ partitionData }) => partitionData))
  const transactionDenial = transactionalId
    ? ACTIONS.writeTransaction.check(permissions, transactionalId)
    : null
  // An unknown topic id goes to the handler. That refuses it from the same metadata, and keeps later batches from overtaking this one.
  const checkById = (topicId: TopicId): WireError | null => {
    const name = broker.newestImage.topics.get(topicId)?.name
    return name === undefined || permissions.may('write', 'topic', name) ? null : check({ topicId })
  }
  const [allowed, denied] = splitAuthorized(
    topicData,
    ({ name, topicId }) =>
      transactionDenial ?? (version >= PRODUCE_TOPIC_IDS_VERSION ? checkById(topicId) : check(name)),
    ({ name, topicId, partitionData }, error) => ({
      name,
      topicId,
      partitionResponses: partitionData.map(({ index }) => ({ index, baseOffset: -1, ...error })),
    }),
  )
  const served = await serve({ topicData: allowed })
  if (denied.length === 0) return served
  // With acks=0, closing the connection is the only way to report the denial.
  if (acks === 0) throw new VltavaError('INVALID_REQUEST', 'The rules refused a produce with acks=0.')
  return { ...served, responses: [...(served.responses ?? []), ...denied] }
}

/**
 * Submits the batches before the first `await`, so that pipelined requests stay in order. Each partition first gets a *plan*, which is an
 * append or an error. The results come in the order of the appends. Returns null for acks=0, which has no response.
 */
async function produce(call: Call, sequences: PendingSequences): Promise<Response | null> {
  const { broker } = call
  const { topicData, acks, timeoutMs, transactionalId } = call.request
  checkPartitionsCount(topicData.map(({ partitionData }) => partitionData))
  const appends: Append[] = []
  const plans = topicData.map((topic) =>
    topic.partitionData.map((data) => {
      const plan = prepareAppend(call, sequences, topic, data)
      if (!('errorCode' in plan)) appends.push(plan)
      return plan
    }),
  )
  const results = await broker.produce.append(appends, {
    permissions: call.permissions,
    principal: call.connection.login.principal,
    acks: acks as -1 | 0 | 1,
    timeoutMs: clamp(timeoutMs, 0, KAFKA_WAIT_MAX_MS),
    transactionalId: transactionalId || null,
    transactionVersion: transactionVersionOf(produceApi, call.version),
  })
  const hints = new LeaderHints(broker, call.connection)
  let next = 0
  const responses = topicData.map(({ name, topicId, partitionData }, t) => ({
    name,
    topicId,
    partitionResponses: partitionData.map(({ index }, p) => {
      const plan = plans[t]![p]!
      if ('errorCode' in plan) return { index, ...failedAppendResult(plan, acks) }
      const result = results.partitions[next++]!
      const {
        error,
        baseOffset,
        logAppendTimeMs,
        logStartOffset,
        producerEvicted,
        recordErrors = [],
      } = result
      if (error === null) {
        sequences.onAppendSucceeded(plan.sequenceKey)
        return { index, baseOffset, logAppendTimeMs, logStartOffset }
      }
      // The leader has dropped this producer's state to save memory, and cannot tell whether the batch is a retry. Report an unknown error:
      // a sequence or producer id error would make clients resend or fail for good.
      if (producerEvicted)
        return { index, ...failedAppendResult(kafkaError('UNKNOWN_SERVER_ERROR', error.detail), acks) }
      const failure = failedAppendResult(toKafkaError(error, 'produce'), acks)
      return {
        index,
        ...failure,
        errorCode: errorCodeForVersion(failure.errorCode, produceApi, call.version),
        recordErrors: recordErrors.map(toKafkaRecordError),
        ...hints.forError(failure.errorCode, plan),
      }
    }),
  }))
  return acks === 0 ? null : { responses, nodeEndpoints: hints.nodeEndpoints }
}

function toKafkaRecordError({ index, message }: RecordError): KafkaRecordError {
  return { batchIndex: index, batchIndexErrorMessage: message }
}

/** Throws with acks=0, where closing the connection is the only way to report an error. */
function failedAppendResult(error: KafkaError, acks: number): KafkaError & { readonly baseOffset: number } {
  if (acks !== 0) return { ...error, baseOffset: -1 }
  throw new VltavaError('INVALID_REQUEST', `A produce with acks=0 failed: ${error.errorMessage}`)
}

function prepareAppend(
  call: Call,
  sequences: PendingSequences,
  { name, topicId }: TopicData,
  { index, records }: TopicData['partitionData'][number],
): Append | KafkaError {
  const { broker } = call
  const { acks, transactionalId } = call.request
  if (Math.abs(acks) > 1)
    return kafkaError('INVALID_REQUIRED_ACKS', `acks is ${acks}; -1 (all), 0 and 1 are allowed.`)
  if (records === null || records.length === 0)
    return kafkaError('INVALID_RECORD', 'There is no record batch for the partition.')
  if (name.length > TOPIC_NAME_MAX_CHARACTERS)
    return kafkaError('INVALID_TOPIC', 'The topic name is too long.')
  try {
    if (transactionalId) checkTransactionalId(transactionalId)
    const invalid = checkBatch(records, call.version)
    if (invalid !== null) return invalid
    // Kafka stores such records with -1. Native clients cannot read that, so they get the time of their arrival.
    if (hasNoTimestamps(records, 0))
      fillTimestamps(records, broker.environment.clock.wallMs(), broker.environment.cpu)
    const isById = call.version >= PRODUCE_TOPIC_IDS_VERSION
    // Track the sequence before the lookup, because the topic may be created between two batches.
    const sequenceKey = `${isById ? topicId : name}/${index}`
    const sequence = sequenceOf(records, 0)
    const pipelined = sequence !== null && sequences.track(sequenceKey, sequence)
    const topic = isById ? broker.newestImage.topics.get(topicId) : findTopic(broker.newestImage, name)
    if (isById && topic === undefined)
      return kafkaError('UNKNOWN_TOPIC_ID', `No topic has the id ${topicId}.`)
    if (topic?.partitions[index] === undefined)
      return kafkaError('UNKNOWN_TOPIC_OR_PARTITION', `The partition ${sequenceKey} does not exist.`)
    return {
      sequenceKey,
      topicId: topic.topicId,
      partition: index,
      currentLeaderEpoch: -1,
      batches: records,
      pipelined,
      // Tell the leader that more batches are likely to follow: Java's producer pipelines up to five small requests.
      expectsMore: true,
      mayReuseSequences: true,
    }
  } catch (thrown) {
    return toKafkaError(thrown, 'produce')
  }
}

/** Checks that are specific to Kafka's protocol or need Kafka's error codes. The leader does the rest. */
function checkBatch(
  records: Uint8Array,
  version: number,
): (KafkaError & { readonly recordErrors?: KafkaRecordError[] }) | null {
  if (records.length > MAGIC_POSITION && magicOf(records, 0) !== MAGIC) {
    const detail = `The records have message format ${magicOf(records, 0)}; only ${MAGIC} is stored. Set the client to Kafka 0.11 or newer.`
    return kafkaError('INVALID_RECORD', detail)
  }
  const sizeBytes = records.length < HEADER_BYTES ? 0 : batchSizeOf(records, 0)
  if (sizeBytes >= HEADER_BYTES && sizeBytes + HEADER_BYTES <= records.length)
    return kafkaError('INVALID_RECORD', 'A request may hold only one record batch for each partition.')
  if (sizeBytes !== records.length)
    return kafkaError(
      'CORRUPT_MESSAGE',
      `The ${records.length} bytes of the partition are no whole record batch.`,
    )
  if (version < ZSTD_MIN_PRODUCE_VERSION && compressionOf(records, 0) === 'zstd')
    return kafkaError(
      'UNSUPPORTED_COMPRESSION_TYPE',
      `zstd needs Produce version ${ZSTD_MIN_PRODUCE_VERSION} or newer.`,
    )
  if (isLogAppendTime(records, 0)) {
    const detail =
      "A producer may not mark a batch as LogAppendTime. Set the topic's message.timestamp.type instead."
    return kafkaError('INVALID_TIMESTAMP', detail)
  }
  if (baseTimestampOf(records, 0) < 0 && !hasNoTimestamps(records, 0)) {
    const message =
      'The time of creation must be 0 or more, unless it is -1 (none) for all records of a batch.'
    return {
      ...kafkaError('INVALID_TIMESTAMP', message),
      recordErrors: [toKafkaRecordError({ index: 0, message })],
    }
  }
  return null
}

function kafkaError(name: KafkaErrorName, errorMessage: string): KafkaError {
  return { errorCode: KAFKA_ERRORS[name], errorMessage }
}

/**
 * Per partition, a connection's earliest batch that is not known to be appended.
 *
 * A leader accepts any first sequence from an unknown producer. If it rejects the first batch (say, just before it becomes leader), a
 * second in-flight batch could be appended, and the first never could. Native producers flag such batches as `pipelined`; for Kafka
 * producers the flag is derived from the connection's earlier batches.
 */
class PendingSequences {
  readonly #earliestUnappendedBatches = new Map<string, BatchSequence>()

  /** Records a batch before its append. Returns whether an earlier batch of its producer is not yet known to be appended. */
  track(partition: string, batch: BatchSequence): boolean {
    const pending = this.#earliestUnappendedBatches.get(partition)
    const isSameProducer =
      pending?.producerId === batch.producerId && pending.producerEpoch === batch.producerEpoch
    if (isSameProducer && pending.baseSequence < batch.baseSequence) return true
    this.#earliestUnappendedBatches.set(partition, batch)
    if (this.#earliestUnappendedBatches.size > PARTITIONS_PER_REQUEST_MAX)
      this.#earliestUnappendedBatches.delete(this.#earliestUnappendedBatches.keys().next().value!)
    return false
  }

  /** Stops tracking after a successful append; from then on the log validates the producer's sequences. */
  onAppendSucceeded(partition: string): void {
    this.#earliestUnappendedBatches.delete(partition)
  }
}
