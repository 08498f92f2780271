// Maps the broker's errors to the codes that Kafka's share consumers expect in ShareFetch and ShareAcknowledge.
import type { WireError } from '../../formats/protocol/api.ts'
import { KAFKA_ERRORS, type KafkaError, toKafkaError } from '../serving/kafka-errors.ts'

/** Java's share consumer throws IllegalStateException for a code that it does not expect in a fetched partition. */
const EXPECTED_FETCH_CODES: ReadonlySet<number> = new Set([
  KAFKA_ERRORS.CORRUPT_MESSAGE,
  KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERRORS.TOPIC_AUTHORIZATION_FAILED,
  KAFKA_ERRORS.UNKNOWN_TOPIC_ID,
])

/** The error of a whole ShareFetch or ShareAcknowledge. */
export function toSessionError(thrown: unknown): KafkaError {
  return toKafkaError(thrown, 'shareSession')
}

export function toAcknowledgeError(error: WireError): KafkaError {
  return toKafkaError(error, 'sharePartition')
}

/** Whether an acknowledgement may have been applied without being stored. */
export function isFailedWrite(error: WireError): boolean {
  const { errorCode } = toAcknowledgeError(error)
  return errorCode === KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER || errorCode === KAFKA_ERRORS.REQUEST_TIMED_OUT
}

/** The error of a fetched partition. An unexpected code is replaced by one after which clients fetch again; the message names the cause. */
export function toFetchError(error: WireError): KafkaError {
  const mapped = toKafkaError(error, 'sharePartition')
  if (EXPECTED_FETCH_CODES.has(mapped.errorCode)) return mapped
  const isTransient =
    mapped.errorCode === KAFKA_ERRORS.REQUEST_TIMED_OUT ||
    mapped.errorCode === KAFKA_ERRORS.GROUP_ID_NOT_FOUND
  const errorCode = isTransient ? KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER : KAFKA_ERRORS.UNKNOWN_SERVER_ERROR
  return { errorCode, errorMessage: mapped.errorMessage }
}
