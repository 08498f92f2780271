// The table of error codes, and `VltavaError`, which carries one of them.
//
// Errors that Kafka also has use Kafka's code and name; the others start at 1000. A released code never changes its meaning.
//
// `definite` means that the failed request had no effect: no replica appended its records. After an indefinite error they may still become
// visible (CHK-0). NOT_LEADER_OR_FOLLOWER is indefinite because a leader can lose leadership after the append (KAFKA-13574).

import { brandErrorClass, messageWithCauses } from '../base/errors.ts'
import { isError } from '../base/type-checks.ts'
import type { LeaderEpoch, Offset } from './ids.ts'

export interface ErrorRow {
  readonly code: number
  /** Whether the same request can succeed later or elsewhere. */
  readonly retriable: boolean
  readonly definite: boolean
  readonly message: string
}

const row = (code: number, retriable: boolean, definite: boolean, message: string): ErrorRow => ({
  code,
  retriable,
  definite,
  message,
})

export const ERRORS = {
  UNKNOWN_SERVER_ERROR: row(-1, false, false, 'The server hit an unexpected error; its log has the details.'),
  OFFSET_OUT_OF_RANGE: row(1, false, true, 'The offset is outside of the log.'),
  CORRUPT_MESSAGE: row(2, false, true, 'A record batch failed its checksum or is malformed.'),
  UNKNOWN_TOPIC_OR_PARTITION: row(3, false, true, 'The topic or partition does not exist.'),
  LEADER_NOT_AVAILABLE: row(5, true, true, 'The partition has no leader at the moment.'),
  NOT_LEADER_OR_FOLLOWER: row(
    6,
    true,
    false,
    'This broker does not lead the partition (or does not host it).',
  ),
  REQUEST_TIMED_OUT: row(7, true, false, 'The request was not answered in time.'),
  MESSAGE_TOO_LARGE: row(10, false, true, 'The record batch is larger than max.message.bytes allows.'),
  INVALID_TOPIC: row(17, false, true, 'The topic name is not allowed.'),
  NOT_ENOUGH_REPLICAS: row(
    19,
    true,
    true,
    'Fewer in-sync replicas than min.insync.replicas; nothing was appended.',
  ),
  NOT_ENOUGH_REPLICAS_AFTER_APPEND: row(
    20,
    true,
    false,
    'Not in use: the records wait for min.insync.replicas.',
  ),
  TOPIC_AUTHORIZATION_FAILED: row(
    29,
    false,
    true,
    'The client may not do this with the topic, whether it exists or not.',
  ),
  GROUP_AUTHORIZATION_FAILED: row(
    30,
    false,
    true,
    'The client may not do this with the group, whether it exists or not.',
  ),
  CLUSTER_AUTHORIZATION_FAILED: row(
    31,
    false,
    true,
    'The client may not do this with the cluster, or only nodes may.',
  ),
  INVALID_TIMESTAMP: row(32, false, true, 'The topic does not allow the timestamp of a record.'),
  UNSUPPORTED_VERSION: row(35, false, true, 'This version of the API is not supported.'),
  TOPIC_ALREADY_EXISTS: row(36, false, true, 'A topic of this name exists already.'),
  INVALID_PARTITIONS: row(37, false, true, 'The number of partitions is not allowed.'),
  INVALID_REPLICATION_FACTOR: row(38, false, true, 'The replication factor is not possible.'),
  INVALID_REPLICA_ASSIGNMENT: row(39, false, true, 'The partition cannot have these replicas.'),
  INVALID_CONFIG: row(40, false, true, 'A setting has an unknown name or a value that is not allowed.'),
  NOT_CONTROLLER: row(41, true, true, 'This node is not the active controller.'),
  INVALID_REQUEST: row(42, false, true, 'The request contradicts itself or the protocol.'),
  OPERATION_NOT_ATTEMPTED: row(
    55,
    true,
    true,
    'The change was not tried because another one of the same batch failed.',
  ),
  POLICY_VIOLATION: row(44, false, true, 'The settings of the topic or the cluster do not allow this.'),
  OUT_OF_ORDER_SEQUENCE_NUMBER: row(
    45,
    false,
    true,
    'The batch does not continue the batches of its producer.',
  ),
  INVALID_PRODUCER_EPOCH: row(
    47,
    false,
    true,
    'The partition has batches of a newer epoch of this producer.',
  ),
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: row(
    53,
    false,
    true,
    'The client may not use this transactional id.',
  ),
  STORAGE_ERROR: row(
    56,
    true,
    false,
    'The broker cannot read or write its storage: its disk is full or has failed, or the object store is unavailable.',
  ),
  SASL_AUTHENTICATION_FAILED: row(58, false, true, 'The login was refused, or is missing.'),
  UNKNOWN_PRODUCER_ID: row(
    59,
    false,
    false,
    'The producer id may have expired or been evicted, so a retry could store the batch twice.',
  ),
  REASSIGNMENT_IN_PROGRESS: row(60, false, true, 'The replicas of the partition are being moved.'),
  FETCH_SESSION_ID_NOT_FOUND: row(
    70,
    true,
    true,
    'The broker knows no such fetch session on this connection.',
  ),
  INVALID_FETCH_SESSION_EPOCH: row(71, true, true, 'The fetch is not the next one of its session.'),
  FENCED_LEADER_EPOCH: row(
    74,
    true,
    true,
    'The leader epoch in the request is older than the one of this broker.',
  ),
  UNKNOWN_LEADER_EPOCH: row(
    75,
    true,
    true,
    'The leader epoch in the request is newer than the one of this broker.',
  ),
  UNSUPPORTED_COMPRESSION_TYPE: row(76, false, true, 'This process lacks the codec for the compression.'),
  STALE_BROKER_EPOCH: row(77, false, true, 'The broker epoch in the request is not the current one.'),
  OFFSET_NOT_AVAILABLE: row(78, true, true, 'The offset is not committed yet; try again.'),
  PREFERRED_LEADER_NOT_AVAILABLE: row(80, false, true, 'The preferred replica is not in sync or not alive.'),
  ELIGIBLE_LEADERS_NOT_AVAILABLE: row(
    83,
    false,
    true,
    'No replica that may be elected is alive, or the wanted one may not be.',
  ),
  ELECTION_NOT_NEEDED: row(84, false, true, 'The partition has a leader.'),
  NO_REASSIGNMENT_IN_PROGRESS: row(85, false, true, 'The replicas of the partition are not being moved.'),
  INVALID_RECORD: row(87, false, true, 'A record batch breaks a rule of the format.'),
  RESOURCE_NOT_FOUND: row(91, false, true, 'The user or its credential does not exist.'),
  DUPLICATE_RESOURCE: row(
    92,
    false,
    true,
    'The user exists already or is named twice, or the id of a write is that of an erased record.',
  ),
  UNACCEPTABLE_CREDENTIAL: row(93, false, true, 'The name or the credential of the user is not allowed.'),
  INVALID_UPDATE_VERSION: row(95, false, true, 'The partition epoch in the request is not the current one.'),
  SNAPSHOT_NOT_FOUND: row(98, true, true, 'The controller has a newer snapshot of the metadata.'),
  POSITION_OUT_OF_RANGE: row(99, false, true, 'The position is beyond the end of the snapshot.'),
  UNKNOWN_TOPIC_ID: row(100, true, true, 'This broker does not know the topic id.'),
  DUPLICATE_BROKER_REGISTRATION: row(
    101,
    true,
    true,
    'Another live process is registered under this broker id.',
  ),
  BROKER_ID_NOT_REGISTERED: row(102, false, true, 'The broker is not registered.'),
  INCONSISTENT_CLUSTER_ID: row(104, false, true, 'The node belongs to another cluster.'),
  INELIGIBLE_REPLICA: row(
    107,
    true,
    true,
    'A replica of the proposed in-sync set is fenced, unknown or restarted.',
  ),
  NEW_LEADER_ELECTED: row(108, true, true, 'The change made another broker the leader.'),
  DUPLICATE_VOTER: row(126, false, true, 'The node is a voter of the controller quorum already.'),
  VOTER_NOT_FOUND: row(127, false, true, 'No voter of the controller quorum has this node and directory id.'),
  // Consumer group errors.
  COORDINATOR_LOAD_IN_PROGRESS: row(14, true, true, 'The coordinator is still loading its state.'),
  COORDINATOR_NOT_AVAILABLE: row(
    15,
    true,
    false,
    'There is no coordinator that can store changes at the moment.',
  ),
  NOT_COORDINATOR: row(16, true, false, 'This broker does not coordinate the group or transactional id.'),
  ILLEGAL_GENERATION: row(22, false, true, 'The classic group is in another generation.'),
  INCONSISTENT_GROUP_PROTOCOL: row(23, false, true, 'The members of the group speak another protocol.'),
  INVALID_GROUP_ID: row(24, false, true, 'The group name is not allowed.'),
  UNKNOWN_MEMBER_ID: row(25, false, true, 'The group has no such member.'),
  INVALID_SESSION_TIMEOUT: row(26, false, true, 'The session timeout is not allowed.'),
  REBALANCE_IN_PROGRESS: row(27, false, true, 'The classic group rebalances; join again.'),
  NON_EMPTY_GROUP: row(68, false, true, 'The group has members.'),
  GROUP_ID_NOT_FOUND: row(69, false, true, 'The group does not exist.'),
  MEMBER_ID_REQUIRED: row(79, false, true, 'Join the classic group again with the given id.'),
  GROUP_MAX_SIZE_REACHED: row(81, false, true, 'A limit on groups or on their size is reached.'),
  FENCED_INSTANCE_ID: row(82, false, true, 'Another member has taken over the instance id.'),
  OFFSET_MOVED_TO_TIERED_STORAGE: row(109, false, true, 'The offset is only in the object store.'),
  FENCED_MEMBER_EPOCH: row(110, false, true, 'The member epoch is not the current one; join again.'),
  UNRELEASED_INSTANCE_ID: row(111, false, true, 'A connected member has this instance id.'),
  UNSUPPORTED_ASSIGNOR: row(112, false, true, 'The coordinator has no such assignor.'),
  STALE_MEMBER_EPOCH: row(113, false, true, 'The member does not own the partition in this epoch.'),
  INVALID_REGULAR_EXPRESSION: row(128, false, true, 'The pattern of topics is not allowed.'),
  // Transaction errors.
  INVALID_TXN_STATE: row(48, false, true, 'The state of the transaction does not allow the request.'),
  INVALID_PRODUCER_ID_MAPPING: row(
    49,
    false,
    true,
    'The transactional id has expired, or has another producer id.',
  ),
  INVALID_TRANSACTION_TIMEOUT: row(
    50,
    false,
    true,
    'The transaction timeout is above transaction.max.timeout.ms, or below 1.',
  ),
  CONCURRENT_TRANSACTIONS: row(
    51,
    true,
    true,
    'The previous transaction of this id is still being completed.',
  ),
  TRANSACTION_COORDINATOR_FENCED: row(
    52,
    false,
    true,
    'The partition has a marker from a newer transaction coordinator.',
  ),
  UNSTABLE_OFFSET_COMMIT: row(88, true, true, 'An open transaction has a pending offset for the partition.'),
  PRODUCER_FENCED: row(
    90,
    false,
    true,
    'Another producer has taken the transactional id, or the transaction timed out.',
  ),
  TRANSACTIONAL_ID_NOT_FOUND: row(105, false, true, 'The transactional id does not exist.'),
  TRANSACTION_ABORTABLE: row(
    120,
    false,
    true,
    'The transaction cannot continue; abort it and begin a new one.',
  ),
  // Share group errors.
  INVALID_RECORD_STATE: row(121, false, true, 'The member does not hold the lock of the record.'),
  SHARE_SESSION_NOT_FOUND: row(122, true, true, 'The share session does not exist.'),
  INVALID_SHARE_SESSION_EPOCH: row(123, true, true, 'The share session epoch is wrong.'),
  FENCED_STATE_EPOCH: row(124, false, true, 'The state epoch is outdated.'),
  SHARE_SESSION_LIMIT_REACHED: row(133, true, true, 'The broker has too many share sessions.'),
  // Errors that Kafka does not have.
  PROTOCOL_VIOLATION: row(1000, false, true, 'The bytes received are not a valid message.'),
  AUTHENTICATION_FAILED: row(1001, false, true, 'The proof of the cluster secret is wrong.'),
  SERVER_BUSY: row(1002, true, true, 'A queue of the server is full; try again.'),
  BROKER_FENCED: row(1003, true, true, 'The broker is starting or fenced and serves nothing yet.'),
  SHUTTING_DOWN: row(1004, true, true, 'The node is stopping.'),
  DISK_FULL: row(1005, true, true, 'The disk of this broker is too full to take records.'),
  VOTER_NOT_READY: row(
    1006,
    true,
    true,
    'The node does not follow the controller quorum closely enough to vote.',
  ),
  QUORUM_AT_RISK: row(1007, false, true, 'Too few of the voters that would be left answer.'),
  REPLICA_BEHIND: row(1020, true, true, 'The replica does not have the records that the read needs yet.'),
  REPLICA_INCOMPLETE: row(1021, true, true, 'The log of the follower starts later than that of its leader.'),
  REMOTE_STORAGE_UNAVAILABLE: row(1030, true, true, 'The object store cannot be used.'),
  REMOTE_OBJECT_DAMAGED: row(1031, false, true, 'An object in the store is missing or damaged.'),
  BACKUP_NOT_FOUND: row(1032, false, true, 'The backup does not exist.'),
  BACKUP_FAILED: row(1033, false, true, 'The backup could not be created or deleted.'),
  RESTORE_REFUSED: row(1034, false, true, 'The backup cannot be restored.'),
  CONDITION_FAILED: row(1040, false, true, 'The key or the partition has changed, so nothing was appended.'),
  KEY_INDEX_REQUIRED: row(1041, false, true, 'The topic has no key index.'),
  KEY_INDEX_LOADING: row(1042, true, true, 'The key index has not caught up with the log yet.'),
  KEY_IN_TRANSACTION: row(1043, true, true, 'The latest record of the key waits for a transaction to end.'),
  LOGIN_UNAVAILABLE: row(1210, true, true, 'The login cannot be checked at the moment.'),
  // Client-side errors, never sent over the wire.
  CONNECTION_FAILED: row(1100, true, true, 'No connection could be made.'),
  CONNECTION_LOST: row(1101, true, false, 'The connection broke while the request was in flight.'),
  DELIVERY_TIMEOUT: row(1102, false, true, 'delivery.timeout.ms passed before the record was acknowledged.'),
  BOOTSTRAP_UNREACHABLE: row(1103, true, true, 'None of the bootstrap servers answered.'),
  RECORD_TOO_LARGE: row(1104, false, true, 'The record is larger than max.message.bytes allows.'),
  BUFFER_FULL: row(1105, true, true, 'buffer.memory is used up and max.block.ms passed.'),
  CLOSED: row(1106, false, true, 'The client is closed.'),
  INVALID_ARGUMENT: row(1107, false, true, 'An argument is not allowed.'),
  LOG_TRUNCATED: row(1108, false, true, 'The log lost records in front of the position of a consumer.'),
  INVALID_TOKEN: row(1120, false, true, 'The token is damaged, or does not fit this cluster or topic.'),
  TOKEN_TRUNCATED: row(1121, false, true, 'The record that the token names was lost.'),
  TOKEN_TOO_LARGE: row(1122, false, true, 'The token would not fit into a cookie.'),
  DEPENDENCY_NOT_MET: row(1123, false, true, 'A record was delivered before one that it depends on.'),
  HANDLER_FAILED: row(1130, false, true, 'A handler or a callback of a consumer has failed.'),
  LOCK_LOST: row(1131, false, true, 'The worker lost the lock of the record.'),
  JOB_FAILED: row(1132, false, true, 'The job has failed for good.'),
  RESULT_UNAVAILABLE: row(1133, false, false, 'The job has no result.'),
  JOB_CANCELLED: row(1134, false, true, 'The job was cancelled.'),
  INVALID_VALUE: row(1140, false, true, 'A key or value does not match the codec or schema of its topic.'),
  DECODE_FAILED: row(1141, false, true, 'A stored record does not match the codec or schema of its topic.'),
  ABORTED: row(1142, false, false, 'The signal of the call was aborted.'),
  CODEC_UNAVAILABLE: row(1143, true, true, 'The codec is not available.'),
  CROSS_REQUEST_IO: row(
    1144,
    false,
    true,
    'A Worker cannot use the client of another request. Create one client for each request.',
  ),
  TRANSACTION_ABORTED: row(1150, false, true, 'The transaction was aborted, so none of its writes count.'),
  TRANSACTION_OUTCOME_UNKNOWN: row(
    1151,
    false,
    false,
    'The commit was not confirmed; the transaction took effect entirely or not at all.',
  ),
  TRANSACTION_STILL_OPEN: row(1152, true, true, 'The read is incomplete: a transaction is still open.'),
  TLS_FAILED: row(1200, false, true, 'A certificate is refused, or only one end uses TLS.'),
} as const satisfies Record<string, ErrorRow>

export type ErrorName = keyof typeof ERRORS

const nameByCode: ReadonlyMap<number, ErrorName> = /* @__PURE__ */ (() =>
  new Map((Object.keys(ERRORS) as ErrorName[]).map((name) => [ERRORS[name].code, name])))()

/** Returns UNKNOWN_SERVER_ERROR for an unknown code, such as one from a newer server. */
export function errorNameForCode(code: number): ErrorName {
  return nameByCode.get(code) ?? 'UNKNOWN_SERVER_ERROR'
}

/** An offset in a partition, and the leader epoch of the record before it. */
export interface EpochPosition {
  /** The offset in the partition. */
  readonly offset: Offset
  /** The leader epoch of the record before `offset`. */
  readonly leaderEpoch: LeaderEpoch
}

/** The options of `new VltavaError()`. */
export interface VltavaErrorOptions {
  /** The error that led to this one. */
  readonly cause?: unknown
  /** Overrides the default in the error table. For example, a delivery timeout is indefinite once the request was sent. */
  readonly definite?: boolean
  /** Overrides the default in the error table. */
  readonly retriable?: boolean
  /** For LOG_TRUNCATED: where the log diverges from what was read. */
  readonly divergence?: EpochPosition
}

/**
 * The error that the client, the server and the test cluster throw. Branch on its `code`, because messages can change.
 * @example
 * ```ts
 * import { createClient, VltavaError } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * try {
 *   await client.admin.deleteTopic('orders')
 * } catch (error) {
 *   if (!(error instanceof VltavaError) || error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
 *   console.log('The topic was already gone.')
 * }
 * ```
 */
export class VltavaError extends Error {
  static {
    brandErrorClass(VltavaError, 'vltava.error')
  }

  override readonly name = 'VltavaError'
  /** What went wrong, as a name in the error table, such as `UNKNOWN_TOPIC_OR_PARTITION`. */
  readonly code: ErrorName
  /** Whether the same call can succeed later. */
  readonly retriable: boolean
  /** Whether the operation certainly had no effect. If false, a record may have been stored, or a change applied. */
  readonly definite: boolean
  /** For LOG_TRUNCATED: records read before this offset may still be in the log. null for other codes. */
  readonly divergence: EpochPosition | null
  /** For CONDITION_FAILED with `ifVersion`: the key's version, or null if the key is absent. */
  declare readonly currentVersion?: string | null
  /** For CONDITION_FAILED with `ifEndOffset`: the offset at which the partition ends. */
  declare readonly endOffset?: Offset

  /**
   * Creates an error, for example in a mock of the client.
   * @param detail states the invalid value, the allowed ones and the remedy. Defaults to the message in the error table
   */
  constructor(code: ErrorName, detail?: string, options: VltavaErrorOptions = {}) {
    super(detail ?? ERRORS[code].message, options.cause === undefined ? undefined : { cause: options.cause })
    this.code = code
    this.retriable = options.retriable ?? ERRORS[code].retriable
    this.definite = options.definite ?? ERRORS[code].definite
    this.divergence = options.divergence ?? null
  }

  /** Makes `JSON.stringify` include the message and the cause. */
  toJSON(): Readonly<Record<string, unknown>> {
    const { name, code, message, retriable, definite, divergence } = this
    const cause = this.cause === undefined ? {} : { cause: messageWithCauses(this.cause) }
    return {
      name,
      code,
      message,
      retriable,
      definite,
      ...(divergence === null ? {} : { divergence }),
      ...cause,
    }
  }
}

/** Wraps any other thrown value as the cause of an UNKNOWN_SERVER_ERROR. */
export function toVltavaError(thrown: unknown): VltavaError {
  if (thrown instanceof VltavaError) return thrown
  const message = isError(thrown) ? thrown.message : String(thrown)
  return new VltavaError('UNKNOWN_SERVER_ERROR', message, { cause: thrown })
}

export function isCodecUnavailable(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && thrown.code === 'CODEC_UNAVAILABLE'
}
