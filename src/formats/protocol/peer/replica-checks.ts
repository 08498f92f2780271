// The requests with which the active controller asks brokers about their logs, before it elects, adds or removes a replica.
//
// A replica in the ISR may be corrupt without knowing it, and a reassignment must not delete the last intact copy of a record (ADR 94). So
// before replicas are removed, the controller sends `verify-replica` to a replica that stays, which reports the offsets that it cannot
// read. The controller passes that report to the leaving replicas with `find-last-copies`. Both checks can take longer than a request, so
// the controller repeats the request until it has a result.
import { boolean, type Infer, integer, list, nullable, optional, struct } from '../../../base/schema.ts'
import { diskReportSchema } from '../../../model/disk-space.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { offsetRangesSchema } from '../../../model/object-storage/remote-log.ts'
import { ELECTION_PAGE_PARTITIONS_MAX, logReportSchema } from '../../../model/unclean-election.ts'
import { defineApi } from '../api.ts'

/** The controller chooses the best log for an unclean election by these reports (ADR 67). */
export const describeLogEnds = defineApi({
  key: 230,
  name: 'describe-log-ends',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Reports the logs of partitions without a leader to the active controller.',
  request: struct({
    /** The broker reports nothing before it has applied this metadata offset. */
    metadataOffset: metadataOffsetSchema,
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch in which the partition has no leader. */
        leaderEpoch: leaderEpochSchema,
      }),
      ELECTION_PAGE_PARTITIONS_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        /** Whether the log is not open yet, or may still change. The controller then asks again. */
        isPending: boolean(),
        /** null if the log is pending, or too corrupt to open. */
        log: nullable(logReportSchema),
      }),
      ELECTION_PAGE_PARTITIONS_MAX,
    ),
  }),
  errors: [],
})

export const measureLogs = defineApi({
  key: 280,
  name: 'measure-logs',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Reports the sizes of logs and the free disk space to the active controller, before it adds replicas.',
  request: struct({
    partitions: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** The bytes of each log on this disk, in the order of the request; null if the log is not open. */
    sizes: list(nullable(integer(0, Number.MAX_SAFE_INTEGER)), PARTITIONS_PER_REQUEST_MAX),
    /** Absent if the free space is unknown. */
    disk: optional(diskReportSchema),
  }),
  errors: [],
})

/** The partitions that the controller checks at once. Each reads one log at full speed. */
export const CONCURRENT_REMOVAL_CHECKS_MAX = 4

const check = {
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** Random. A request with the same id waits for the same work. */
  checkId: integer(0, 2 ** 32 - 1),
} as const

const keptLogSchema = struct({
  /** For earlier offsets, the replica relies on the object store. */
  localStartOffset: offsetSchema,
  /** The offsets that it cannot read. */
  damaged: offsetRangesSchema,
})

export type KeptLog = Infer<typeof keptLogSchema>

export const verifyReplica = defineApi({
  key: 223,
  name: 'verify-replica',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Verifies the log of a replica that a reassignment keeps.',
  request: struct({
    ...check,
    /** False for a new replica, which has verified its records as it copied them. */
    readsRecords: boolean(),
  }),
  response: struct({
    /** null while the work is in progress. */
    result: nullable(keptLogSchema),
  }),
  errors: ['NOT_LEADER_OR_FOLLOWER', 'SERVER_BUSY', 'STORAGE_ERROR'],
})

export const findLastCopies = defineApi({
  key: 224,
  name: 'find-last-copies',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Asks a replica that a reassignment removes for its offsets that are intact neither on a kept replica nor in the object store.',
  request: struct({
    ...check,
    /** From verify-replica. */
    kept: keptLogSchema,
  }),
  response: struct({
    /** null while the work is in progress. */
    result: nullable(offsetRangesSchema),
  }),
  errors: ['REMOTE_STORAGE_UNAVAILABLE', 'SERVER_BUSY'],
})
