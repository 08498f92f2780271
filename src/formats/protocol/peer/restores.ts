// The requests with which brokers carry out the restore of a backup. They commit each step at the active controller, ask each other whether
// they can read the backup and how far they are, and hand the progress of groups and the timers to their coordinators. Restored records are
// either downloaded to the replicas, or read in place, which means that they stay in the object store.

import { boolean, bytes, list, nullable, optional, struct } from '../../../base/schema.ts'
import {
  clusterIdSchema,
  metadataOffsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { backupIdSchema } from '../../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../../model/object-storage/remote-log.ts'
import {
  inPlaceChangeSchema,
  RESTORES_MAX,
  restoreChangeSchema,
  restoreIdSchema,
  restoreMessageSchema,
} from '../../../model/object-storage/restore-state.ts'
import { countSchema, defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups.ts'
import {
  DOWNLOAD_ERRORS,
  IN_PLACE_TOPICS_MAX,
  RESTORE_BEGIN_ERRORS,
  RESTORE_SOURCE_ERRORS,
} from '../restores.ts'

export const PROGRESS_RECORDS_PER_REQUEST_MAX = 1_000

export const changeRestore = defineApi({
  key: 193,
  name: 'change-restore',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Commits a change of a restore. A change that is repeated, or that no longer applies, does nothing.',
  request: struct({
    /** The restore. */
    restoreId: restoreIdSchema,
    /** What to commit. */
    change: restoreChangeSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [
    ...RESTORE_BEGIN_ERRORS,
    'INVALID_PARTITIONS',
    'RESOURCE_NOT_FOUND',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const checkRestoreSource = defineApi({
  key: 194,
  name: 'check-restore-source',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Succeeds if this broker can read the manifest of a backup.',
  request: struct({
    /** The store. */
    url: storeUrlSchema,
    /** The cluster that was backed up. */
    clusterId: clusterIdSchema,
    /** The backup. */
    backupId: backupIdSchema,
  }),
  response: struct({
    /** Whether the broker has a `remote.storage.url`. */
    hasStore: boolean(),
    /** Whether the broker repeats erasures and brings back timers when it restores a single topic. */
    restoresTopicState: optional(boolean()),
  }),
  errors: [...RESTORE_SOURCE_ERRORS],
})

export const reportRestores = defineApi({
  key: 195,
  name: 'report-restores',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Returns this broker's progress with the running restores.",
  request: struct({}),
  response: struct({
    /** One entry for each running restore. */
    restores: list(
      struct({
        /** The restore. */
        restoreId: restoreIdSchema,
        /** What is copied or downloaded of the unfinished partitions that the broker leads. */
        finishedBytes: countSchema,
        /** Why its last attempt failed. */
        problem: nullable(restoreMessageSchema),
      }),
      RESTORES_MAX,
    ),
    /** The free space above the disk reserve, if it is known. */
    spareBytes: optional(countSchema),
    /** The topics whose records this broker has yet to download from where they are read in place. */
    downloads: optional(
      list(
        struct({
          topicId: topicIdSchema,
          /** An estimate. */
          remainingBytes: countSchema,
          /** Why its last attempt failed. */
          problem: nullable(restoreMessageSchema),
        }),
        IN_PLACE_TOPICS_MAX,
      ),
    ),
  }),
  errors: [],
})

export const changeInPlaceHistory = defineApi({
  key: 197,
  name: 'change-in-place-history',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Commits the start, the stop or the end of a download of records that are read in place.',
  request: struct({
    /** What to commit. */
    change: inPlaceChangeSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...DOWNLOAD_ERRORS, 'NOT_CONTROLLER'],
})

export const restoreGroupProgress = defineApi({
  key: 198,
  name: 'restore-group-progress',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Stores a group's progress in a topic that a restore is about to create. The coordinator refuses it once the topic exists.",
  request: struct({
    groupId: groupIdSchema,
    /** The id that the topic will have. */
    topicId: topicIdSchema,
    /** The coordinator waits for this metadata, which has the restore. */
    metadataOffset: metadataOffsetSchema,
    /** Committed offsets, or a queue's topic and share partitions, as in `__consumer_offsets`. */
    records: list(
      struct({ key: bytes(1, MESSAGE_MAX_BYTES), value: bytes(1, MESSAGE_MAX_BYTES) }),
      PROGRESS_RECORDS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({}),
  errors: [
    ...COORDINATOR_ERRORS,
    'UNKNOWN_TOPIC_ID',
    'INCONSISTENT_GROUP_PROTOCOL',
    'GROUP_MAX_SIZE_REACHED',
    'INVALID_CONFIG',
  ],
})

export const restoreTimers = defineApi({
  key: 199,
  name: 'restore-timers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Stores timers for a topic that a restore is about to create, in one partition of `__vltava_timers`. The payload has them as record batches in the stored form. The leader refuses them once the topic exists.',
  request: struct({
    partition: partitionIndexSchema,
    /** The id that the topic will have. */
    topicId: topicIdSchema,
    /** The leader waits for this metadata, which has the restore. */
    metadataOffset: metadataOffsetSchema,
  }),
  response: struct({}),
  errors: [
    ...COORDINATOR_ERRORS,
    'UNKNOWN_TOPIC_ID',
    'POLICY_VIOLATION',
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS',
  ],
})
