// Admin clients send this request to partition leaders to learn how far each replica lags, and how much of a log is in the object store.
// Consumers also poll it for the lag of replicas. Brokers and the controller send it without partitions, only to probe whether a broker
// responds.
import { boolean, integer, list, nullable, oneOf, optional, struct } from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX, REPLICAS_MAX } from '../../model/limits.ts'
import { offsetRangesSchema } from '../../model/object-storage/remote-log.ts'
import { defineApi } from './api.ts'
import { errorOrNoneSchema } from './error-schema.ts'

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

export const describeReplicas = defineApi({
  key: 38,
  name: 'describe-replicas',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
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
