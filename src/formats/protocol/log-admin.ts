// The requests with which admin clients inspect and change the logs of partitions, at the brokers that have them.
//
// An operator can give up corrupt records that no repair can bring back. The client first asks brokers which offsets of a partition are
// corrupt. It then has the leader replace those offsets with empty batches, so that consumers can read past them. Another replica may still
// have the records, and so may a standby, a node that copies every partition without being among its replicas.
import { boolean, integer, list, nullable, oneOf, optional, struct } from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { NODES_MAX, PARTITIONS_PER_REQUEST_MAX, REPLICAS_MAX } from '../../model/limits.ts'
import { offsetRangesSchema } from '../../model/object-storage/remote-log.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'

const tiersSchema = struct({
  /** The first offset on the leader's disk. */
  localLogStartOffset: offsetSchema,
  /** The size of the records on the leader's disk. */
  localBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** The offset after the last record in the object store; null if it has none. */
  remoteEndOffset: nullable(offsetSchema),
  /** The size of the records in the object store. */
  remoteBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** The size of the records that are on disk only. */
  notUploadedBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** The offsets whose objects are missing or corrupt, and are being uploaded again. */
  damaged: optional(offsetRangesSchema),
  /** The offsets whose objects are missing or corrupt, and cannot be uploaded again. */
  lost: optional(offsetRangesSchema),
  /** Present if the topic is not tiered, and the objects have its restored records. `left` unless an operator has chosen. */
  inPlace: optional(oneOf(['left', 'kept', 'downloading'])),
})

/**
 * Admin clients learn from this how far each replica lags, and how much of a log is in the object store. Consumers also poll it for the lag
 * of replicas. Brokers and the controller send it without partitions, only to probe whether a broker responds.
 */
export const describeReplicas = defineApi({
  key: 38,
  name: 'describe-replicas',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the replication progress of the partitions that this broker leads.',
  request: struct({
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        currentLeaderEpoch: leaderEpochOrNoneSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        leaderEpoch: leaderEpochSchema,
        /** The replicas, leader first. */
        replicas: list(
          struct({
            brokerId: nodeIdSchema,
            /** Whether the replica is in the committed ISR. */
            isInSync: boolean(),
            /** The replica's log end offset at its last fetch; null before its first fetch in this leader epoch. */
            logEndOffset: nullable(offsetSchema),
            /** The offset up to which the replica has fsynced, as known to the leader; null before its first fetch. */
            flushedOffset: nullable(offsetSchema),
            /** Records that the replica is behind the leader; null before its first fetch. */
            lagRecords: nullable(offsetSchema),
            /** Lag in bytes, overestimated by at most an index interval plus a batch; null before its first fetch. */
            lagBytes: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
            /** Time since the replica was last caught up; 0 if it is now, null if it never was in this leader epoch. */
            lagMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
          }),
          REPLICAS_MAX,
        ),
        /** Absent unless the topic is tiered, or the partition has restored history in the object store. */
        tiers: optional(tiersSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'BROKER_FENCED',
  ],
})

export const deleteRecords = defineApi({
  key: 21,
  name: 'delete-records',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc:
    'Deletes the records below an offset in partitions that this broker leads. Responds once every in-sync replica has ' +
    'deleted them. After REQUEST_TIMED_OUT the leader has deleted them, and the other replicas will follow.',
  request: struct({
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** The first offset to keep, at most the last stable offset; null: deletes all records below that. */
        beforeOffset: nullable(offsetSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The new log start offset; above beforeOffset if more was deleted already. */
        logStartOffset: offsetSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_NOT_AVAILABLE',
    'POLICY_VIOLATION',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
    'BROKER_FENCED',
  ],
})

/** The most corrupt ranges in one message. A log with more of them takes several requests. */
export const LOST_RANGES_MAX = 1_000

const target = { topicId: topicIdSchema, partition: partitionIndexSchema } as const
const rangesSchema = list(
  struct({
    /** The first corrupt offset. */
    startOffset: offsetSchema,
    /** Exclusive. */
    endOffset: offsetSchema,
  }),
  LOST_RANGES_MAX,
)

export const describeCorruptRanges = defineApi({
  key: 233,
  name: 'describe-corrupt-ranges',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "Lists the offsets that are known to be corrupt in this broker's replica of a partition.",
  request: struct({
    ...target,
    /** Whether to ask the other replicas and the standbys for these offsets. */
    comparesCopies: optional(boolean()),
  }),
  response: struct({
    brokerId: nodeIdSchema,
    logEndOffset: offsetSchema,
    /** The corrupt offsets. */
    ranges: rangesSchema,
    /** With `comparesCopies`, if there are corrupt offsets and other copies. */
    copies: optional(
      list(
        struct({
          brokerId: nodeIdSchema,
          /** Whether the broker is a standby. */
          isStandby: boolean(),
          /** `has-records`: it has some of the offsets, and knows of no damage in them. `unknown`: it did not respond. */
          state: oneOf(['has-records', 'lacks-records', 'unknown']),
        }),
        NODES_MAX,
      ),
    ),
  }),
  errors: ['UNKNOWN_TOPIC_ID', 'NOT_LEADER_OR_FOLLOWER'],
})

export const acceptRecordLoss = defineApi({
  key: 234,
  name: 'accept-record-loss',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc:
    'Replaces the listed corrupt ranges of a partition that this broker leads by empty batches. Refused while another copy may ' +
    'have the records, or if the damage has grown beyond a listed range. Ranges that are intact again are ignored.',
  request: struct({
    ...target,
    /** The offsets to give up, from describe-corrupt-ranges. */
    ranges: rangesSchema,
  }),
  response: struct({}),
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'POLICY_VIOLATION',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
  ],
})
