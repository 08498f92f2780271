// The requests with which one broker runs a backup (docs/adr/0063-a-backup-is-one-cut.md). It records the state of the backup at the active
// controller with `change-backup`. A backup ends at a cut: one end offset for each partition, chosen so that no transaction is split. The
// first three steps take the cut.
// 1. `hold-markers` makes the transaction coordinators hold back new markers, so that the cut has all markers of a transaction or none. A
//   hold has a lease, and so ends by itself if the sender dies.
// 2. `cut-partitions` makes each leader note where its partitions end.
// 3. `release-markers` ends the hold.
// 4. `back-up-partition` makes each leader upload its log up to the cut, in steps.
//
// A standby, a node that copies every partition, gets cuts that are taken in the same way. Its consistent point is the latest cut whose
// records it has on disk.

import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  struct,
  text,
  union,
  withFallback,
} from '../../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { partitionCutSchema, stablePrefixSchema } from '../../../model/object-storage/backup-partition.ts'
import {
  BACKUP_PROBLEM_MAX_CHARACTERS,
  backupChangeSchema,
  backupIdSchema,
} from '../../../model/object-storage/backup-state.ts'
import { remoteRangeSchema } from '../../../model/object-storage/remote-log.ts'
import { partitionPointsSchema } from '../../../model/standby/standby-point.ts'
import { STANDBY_OBSTACLE_MAX_CHARACTERS } from '../../../model/standby/standby-status.ts'
import { defineApi } from '../api.ts'
import { backupTokenSchema } from '../backups.ts'

/** The longest `leaseMs` of a hold that a node of 0.6.0 accepts. A longer lease goes in `longLeaseMs`. */
export const MARKER_LEASE_MAX_MS = 8_000
/** The longest time for which a backup can delay the end of a transaction. It covers a decision and its markers on slow disks. */
export const MARKER_LONG_LEASE_MAX_MS = 64_000

const leadership = {
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  leaderEpoch: leaderEpochSchema,
} as const
const leaderships = list(struct(leadership), PARTITIONS_PER_REQUEST_MAX)

export const changeBackup = defineApi({
  key: 185,
  name: 'change-backup',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: "Changes a backup's state. A change that does not apply to the current state does nothing.",
  request: struct({
    backupId: backupIdSchema,
    /** What has happened to it. */
    change: backupChangeSchema,
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** For `begin`, an existing backup can take the place of the requested one. */
    backupId: backupIdSchema,
  }),
  errors: ['BACKUP_FAILED', 'NOT_CONTROLLER', 'UNSUPPORTED_VERSION'],
})

export const holdMarkers = defineApi({
  key: 186,
  name: 'hold-markers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Makes a transaction coordinator hold the markers of new decisions. It responds once all earlier ones are committed.',
  request: struct({
    /** Random, and never sent twice. */
    holdId: backupTokenSchema,
    /** The hold ends by itself after this time. */
    leaseMs: integer(1, MARKER_LEASE_MAX_MS),
    /** The partitions of `__transaction_state` that the broker must have loaded. */
    partitions: leaderships,
    /** Replaces `leaseMs` if it is longer. */
    longLeaseMs: withFallback(integer(0, MARKER_LONG_LEASE_MAX_MS), 0),
    /** The backup leaves these partitions out, so their markers may be missing. */
    omitted: withFallback(leaderships, []),
  }),
  response: struct({}),
  errors: ['CONCURRENT_TRANSACTIONS', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR', 'SERVER_BUSY'],
})

export const releaseMarkers = defineApi({
  key: 187,
  name: 'release-markers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Ends a hold of markers.',
  request: struct({
    /** As in hold-markers. */
    holdId: backupTokenSchema,
  }),
  response: struct({
    /** Whether the hold lasted until now. */
    wasHeld: boolean(),
  }),
  errors: [],
})

export const cutPartitions = defineApi({
  key: 188,
  name: 'cut-partitions',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Notes where partitions end. It fails unless the broker leads them all and knows their high watermarks.',
  request: struct({
    /** The broker must have applied this offset, at which the backup is running. */
    metadataOffset: metadataOffsetSchema,
    partitions: leaderships,
    /** Whether to list the partitions that cannot be cut, instead of failing. The response then has no cuts. */
    isTrial: withFallback(boolean(), false),
  }),
  response: struct({
    /** In the order of the request. */
    cuts: list(partitionCutSchema, PARTITIONS_PER_REQUEST_MAX),
    /** The result of a trial. */
    unavailable: withFallback(
      list(
        struct({
          topicId: topicIdSchema,
          partition: partitionIndexSchema,
          /** Why it cannot be cut. */
          problem: text(BACKUP_PROBLEM_MAX_CHARACTERS),
        }),
        PARTITIONS_PER_REQUEST_MAX,
      ),
      [],
    ),
  }),
  errors: ['FENCED_LEADER_EPOCH', 'NOT_LEADER_OR_FOLLOWER', 'OFFSET_NOT_AVAILABLE', 'UNKNOWN_LEADER_EPOCH'],
})

const uploadStepSchema = struct({
  /** The uploaded objects that the next step, or the next backup, can build on. */
  prefix: nullable(stablePrefixSchema),
  /** The size of the batches that this step uploaded. */
  uploadedBytes: integer(0, Number.MAX_SAFE_INTEGER),
  /** Whether another step follows. */
  outcome: union({
    /** More records are left. */
    unfinished: struct({}),
    /** Everything up to the cut is in the store. */
    finished: struct({ range: remoteRangeSchema }),
    /** The log no longer has what it had at the cut. */
    outdated: struct({
      /** What has changed. */
      reason: text(BACKUP_PROBLEM_MAX_CHARACTERS),
    }),
  }),
})

export type UploadStep = Infer<typeof uploadStepSchema>

export const backUpPartition = defineApi({
  key: 189,
  name: 'back-up-partition',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Makes a leader upload the next part of its log up to a cut.',
  request: struct({
    backupId: backupIdSchema,
    ...leadership,
    /** The partition's cut, as this leader or an earlier one reported it. */
    cut: partitionCutSchema,
    /** What is in the store already. The leader checks it against its log. */
    prefix: nullable(stablePrefixSchema),
  }),
  response: struct({
    /** null while the leader is still uploading: repeat the request. */
    result: nullable(uploadStepSchema),
  }),
  errors: [
    'BACKUP_NOT_FOUND',
    'CORRUPT_MESSAGE',
    'NOT_LEADER_OR_FOLLOWER',
    'OFFSET_NOT_AVAILABLE',
    'REMOTE_OBJECT_DAMAGED',
    'REMOTE_STORAGE_UNAVAILABLE',
    'SERVER_BUSY',
  ],
})

/**
 * A standby gets each cut from an ordinary broker, and does not take it itself: transaction markers are held back during a cut, and must
 * not wait for a slow link to another region (ADR 111).
 */
export const takeStandbyCut = defineApi({
  key: 260,
  name: 'take-standby-cut',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Makes a broker take a consistent cut through all partitions for a standby. The cut begins after the first request with its id.',
  request: struct({
    /** Random. The standby repeats the request until it has the result. */
    cutId: text(32),
  }),
  response: struct({
    /** The cut began at least this long after the first request had arrived. null while the broker is still working on it. */
    delayMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
    /** The metadata up to this offset has every partition of the cut. */
    metadataOffset: metadataOffsetSchema,
    /** All partitions at the time of the cut, except those of `__transaction_state`. */
    partitions: partitionPointsSchema,
  }),
  errors: ['CONCURRENT_TRANSACTIONS', 'FENCED_LEADER_EPOCH', 'LEADER_NOT_AVAILABLE', 'SERVER_BUSY'],
})

export const advanceStandbyPoint = defineApi({
  key: 263,
  name: 'advance-standby-point',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Makes a standby take its next consistent point early, and waits until it has stored one whose cut began after the request.',
  request: struct({ timeoutMs: integer(0, 300_000) }),
  response: struct({
    /** Why the point has not advanced in time. null if it has, or if the standby has no point. */
    obstacle: nullable(text(STANDBY_OBSTACLE_MAX_CHARACTERS)),
  }),
  errors: [],
})
