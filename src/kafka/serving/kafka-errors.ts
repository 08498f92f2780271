// Maps errors to Kafka's codes. Clients treat an unknown code as fatal, and Java throws on one that it does not expect from the
// API. So each transient error must become a code that clients retry for that kind of request.
import { toPartitionError } from '../../broker/common/partition-error.ts'
import type { WireError } from '../../formats/protocol/api.ts'
import { ERRORS, type ErrorName, errorNameForCode, VltavaError } from '../../model/errors.ts'

/** Native error codes below this equal Kafka's. In KAFKA_ERRORS, the others become -1, which is UNKNOWN_SERVER_ERROR. */
const FIRST_VLTAVA_CODE = 1_000

const NATIVE_CODES = Object.fromEntries(
  Object.entries(ERRORS).map(([name, { code }]) => [name, code < FIRST_VLTAVA_CODE ? code : -1]),
) as Readonly<Record<ErrorName, number>>

export const KAFKA_ERRORS = {
  ...NATIVE_CODES,
  NONE: 0,
  REPLICA_NOT_AVAILABLE: 9,
  OFFSET_METADATA_TOO_LARGE: 12,
  INVALID_REQUIRED_ACKS: 21,
  INVALID_COMMIT_OFFSET_SIZE: 28,
  UNSUPPORTED_SASL_MECHANISM: 33,
  ILLEGAL_SASL_STATE: 34,
  LOG_DIR_NOT_FOUND: 57,
  LISTENER_NOT_FOUND: 72,
  GROUP_SUBSCRIBED_TO_TOPIC: 86,
  FETCH_SESSION_TOPIC_ID_ERROR: 106,
  UNSUPPORTED_ENDPOINT_TYPE: 115,
  REBOOTSTRAP_REQUIRED: 129,
} as const

export type KafkaErrorName = keyof typeof KAFKA_ERRORS

interface ErrorMapping {
  /** The retriable errors that clients expect for this kind of request. */
  readonly expectedRetriable: readonly ErrorName[]
  /** The error to send in place of any other retriable error. */
  readonly fallbackRetriable: ErrorName
  readonly overrides?: Readonly<Partial<Record<ErrorName, KafkaErrorName>>>
}

const ERROR_MAPPINGS = {
  produce: {
    expectedRetriable: [
      'REQUEST_TIMED_OUT',
      'NOT_ENOUGH_REPLICAS',
      'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
      'CONCURRENT_TRANSACTIONS',
    ],
    fallbackRetriable: 'NOT_LEADER_OR_FOLLOWER',
    // NOT_ENOUGH_REPLICAS fits both errors below: it means that nothing was appended, and triggers no metadata refresh.
    overrides: { SERVER_BUSY: 'NOT_ENOUGH_REPLICAS', DISK_FULL: 'NOT_ENOUGH_REPLICAS' },
  },
  read: {
    expectedRetriable: ['FENCED_LEADER_EPOCH', 'UNKNOWN_LEADER_EPOCH', 'OFFSET_NOT_AVAILABLE'],
    fallbackRetriable: 'NOT_LEADER_OR_FOLLOWER',
    overrides: {
      REMOTE_STORAGE_UNAVAILABLE: 'REPLICA_NOT_AVAILABLE',
      REMOTE_OBJECT_DAMAGED: 'CORRUPT_MESSAGE',
    },
  },
  group: {
    expectedRetriable: ['COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'],
    fallbackRetriable: 'COORDINATOR_NOT_AVAILABLE',
  },
  transaction: {
    expectedRetriable: ['COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR', 'CONCURRENT_TRANSACTIONS'],
    fallbackRetriable: 'COORDINATOR_NOT_AVAILABLE',
  },
  shareSession: {
    expectedRetriable: ['INVALID_SHARE_SESSION_EPOCH', 'SHARE_SESSION_LIMIT_REACHED'],
    fallbackRetriable: 'SHARE_SESSION_NOT_FOUND',
  },
  sharePartition: {
    expectedRetriable: ['UNKNOWN_TOPIC_ID', 'REQUEST_TIMED_OUT'],
    fallbackRetriable: 'NOT_LEADER_OR_FOLLOWER',
    overrides: { FENCED_STATE_EPOCH: 'NOT_LEADER_OR_FOLLOWER' },
  },
  admin: {
    expectedRetriable: [
      'NOT_CONTROLLER',
      'NOT_LEADER_OR_FOLLOWER',
      'LEADER_NOT_AVAILABLE',
      'UNKNOWN_TOPIC_ID',
      'STORAGE_ERROR',
    ],
    fallbackRetriable: 'REQUEST_TIMED_OUT',
    overrides: { DISK_FULL: 'STORAGE_ERROR' },
  },
} as const satisfies Record<string, ErrorMapping>

type RequestKind = keyof typeof ERROR_MAPPINGS

export interface KafkaError {
  readonly errorCode: number
  readonly errorMessage: string
}

/** The error fields of one entry of a response, which may also report success. */
export interface EntryResult {
  readonly errorCode: number
  readonly errorMessage: string | null
}

/** Converts a thrown value or a native wire error. An AssertionError is rethrown. */
export function toKafkaError(failure: unknown, kind: RequestKind): KafkaError {
  const { code, detail } = isWireError(failure) ? failure : toPartitionError(failure)
  return {
    errorCode: KAFKA_ERRORS[toKafkaErrorName(errorNameForCode(code), ERROR_MAPPINGS[kind])],
    errorMessage: detail,
  }
}

/**
 * `substitutes` replaces errors that Kafka never sends for this API, on which Java clients fail. Each key is the name of a thrown error,
 * and its value the error to send. It takes precedence over the mapping of the kind `group`.
 */
export function toGroupError(thrown: unknown, substitutes: ErrorMapping['overrides'] = {}): KafkaError {
  const error = toKafkaError(thrown, 'group')
  const name = thrown instanceof VltavaError ? substitutes[thrown.code] : undefined
  return name === undefined ? error : { ...error, errorCode: KAFKA_ERRORS[name] }
}

function toKafkaErrorName(
  name: ErrorName,
  { expectedRetriable, fallbackRetriable, overrides }: ErrorMapping,
): KafkaErrorName {
  if (name === 'INVALID_ARGUMENT' || name === 'PROTOCOL_VIOLATION') return 'INVALID_REQUEST'
  // CLOSED means that the partition moved away or the broker is stopping.
  const isTransient = ERRORS[name].retriable || name === 'CLOSED'
  return overrides?.[name] ?? (isTransient && !expectedRetriable.includes(name) ? fallbackRetriable : name)
}

function isWireError(failure: unknown): failure is WireError {
  return typeof failure === 'object' && failure !== null && !(failure instanceof Error) && 'detail' in failure
}
