// The requests with which admin clients start, follow and cancel the restore of a backup, and with which brokers carry it out. Brokers
// commit each step at the active controller, and ask each other whether they can read the backup and how far they are.
//
// Restored records are either downloaded to the replicas, or read in place: they stay in the object store, and brokers read them from
// there. A pin is an object that keeps the backup from being deleted while a restore needs it.

import {
  boolean,
  bytes,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
} from '../../../base/schema.ts'
import {
  clusterIdSchema,
  metadataOffsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { MESSAGE_MAX_BYTES, TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { backupIdSchema } from '../../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../../model/object-storage/remote-log.ts'
import {
  inPlaceChangeSchema,
  RESTORES_MAX,
  restoreChangeSchema,
  restoreConfigsSchema,
  restoreIdSchema,
  restoreMessageSchema,
  restoreStateSchema,
} from '../../../model/object-storage/restore-state.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from '../groups/group-schemas.ts'

/** The most topics that one response lists as read in place. */
export const IN_PLACE_TOPICS_MAX = 1_000
export const PROGRESS_RECORDS_PER_REQUEST_MAX = 1_000

const count = integer(0, Number.MAX_SAFE_INTEGER)
const SOURCE_ERRORS = [
  'BACKUP_NOT_FOUND',
  'INVALID_CONFIG',
  'REMOTE_OBJECT_DAMAGED',
  'REMOTE_STORAGE_UNAVAILABLE',
] as const
const BEGIN_ERRORS = [
  'RESTORE_REFUSED',
  'TOPIC_ALREADY_EXISTS',
  'BROKER_FENCED',
  'UNSUPPORTED_VERSION',
] as const

export const startRestore = defineApi({
  key: 190,
  name: 'start-restore',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Starts to restore a cluster or a topic, unless the same restore is running. It goes on without the client.',
  request: struct({
    /** Random, so that a repeated request finds the same restore. */
    restoreId: restoreIdSchema,
    /** The store; null for that of this cluster. Brokers use their own endpoint and credentials. */
    url: nullable(storeUrlSchema),
    /** null for the latest backup. */
    backupId: nullable(backupIdSchema),
    /** null for the whole cluster. */
    topic: nullable(
      struct({
        /** The topic's name in the backup. */
        originalName: text(TOPIC_NAME_MAX_CHARACTERS),
        /** Its name in this cluster. */
        name: text(TOPIC_NAME_MAX_CHARACTERS),
      }),
    ),
    /** Topic configs that replace those of the backup. */
    configs: restoreConfigsSchema,
    /** Whether to download all topics, and not only the compacted ones. */
    download: boolean(),
    /** Whether to protect the backup from deletion, which needs write access to its store. */
    pin: boolean(),
    /** Whether to read in place even the topics that are not tiered, and that would fit on the disks. Default false. */
    inPlace: optional(boolean()),
    /** Whether to restore the progress of the groups and queues of `topic`. Default: if it keeps its name, and ACLs allow it. */
    groups: optional(boolean()),
  }),
  response: struct({
    /** The restore that was started or found; null while the broker is still checking: repeat the request. */
    result: nullable(restoreIdSchema),
  }),
  errors: [
    ...SOURCE_ERRORS,
    ...BEGIN_ERRORS,
    'INVALID_TOPIC',
    'SERVER_BUSY',
    'GROUP_AUTHORIZATION_FAILED',
    'TOPIC_AUTHORIZATION_FAILED',
  ],
})

const restoreReportSchema = struct({
  /** What the metadata has. */
  restore: restoreStateSchema,
  /** The partitions that exist, but are still being downloaded. */
  downloadingPartitionCount: count,
  /** An estimate of the bytes that are copied or downloaded. */
  finishedBytes: count,
  /** What the restore is waiting for. */
  problem: nullable(restoreMessageSchema),
})

export type RestoreReport = Infer<typeof restoreReportSchema>

const inPlaceReportSchema = struct({
  /** The name of the topic. */
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  /** `left` unless an operator has chosen. */
  state: oneOf(['left', 'kept', 'downloading']),
  /** The partitions that still need the object store. */
  partitionCount: count,
  /** The size of their objects. */
  sizeBytes: count,
  /** An estimate of what the replicas together have yet to download. */
  remainingBytes: count,
  /** What the download is waiting for. */
  problem: nullable(restoreMessageSchema),
})

export type InPlaceReport = Infer<typeof inPlaceReportSchema>

export const listRestores = defineApi({
  key: 191,
  name: 'list-restores',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Lists the running and the latest restores, with the progress that the brokers report.',
  request: struct({
    /** Limits `inPlace` to this topic. */
    topic: optional(text(TOPIC_NAME_MAX_CHARACTERS)),
  }),
  response: struct({
    /** Oldest first. */
    restores: list(restoreReportSchema, RESTORES_MAX),
    metadataOffset: metadataOffsetSchema,
    /** The topics that are not tiered, and whose restored records are only in the object store. */
    inPlace: optional(list(inPlaceReportSchema, IN_PLACE_TOPICS_MAX)),
  }),
  errors: ['REQUEST_TIMED_OUT'],
})

export const cancelRestore = defineApi({
  key: 192,
  name: 'cancel-restore',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Ends a restore and removes its pin. It is refused while a topic that is not internal needs the backup.',
  request: struct({
    /** The restore. */
    restoreId: restoreIdSchema,
  }),
  response: struct({
    /** Whether the pin may still be there, because the store failed or did not respond in time. */
    isPinned: boolean(),
  }),
  errors: ['RESTORE_REFUSED', 'RESOURCE_NOT_FOUND', 'REQUEST_TIMED_OUT'],
})

export const changeRestore = defineApi({
  key: 193,
  name: 'change-restore',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Commits a change of a restore. A change that is repeated, or that no longer applies, does nothing.',
  request: struct({
    /** The restore. */
    restoreId: restoreIdSchema,
    /** What to commit. */
    change: restoreChangeSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [
    ...BEGIN_ERRORS,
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
  oneWay: false,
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
  errors: [...SOURCE_ERRORS],
})

export const reportRestores = defineApi({
  key: 195,
  name: 'report-restores',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: "Returns this broker's progress with the running restores.",
  request: struct({}),
  response: struct({
    /** One entry for each running restore. */
    restores: list(
      struct({
        /** The restore. */
        restoreId: restoreIdSchema,
        /** What is copied or downloaded of the unfinished partitions that the broker leads. */
        finishedBytes: count,
        /** Why its last attempt failed. */
        problem: nullable(restoreMessageSchema),
      }),
      RESTORES_MAX,
    ),
    /** The free space above the disk reserve, if it is known. */
    spareBytes: optional(count),
    /** The topics whose records this broker has yet to download from where they are read in place. */
    downloads: optional(
      list(
        struct({
          topicId: topicIdSchema,
          /** An estimate. */
          remainingBytes: count,
          /** Why its last attempt failed. */
          problem: nullable(restoreMessageSchema),
        }),
        IN_PLACE_TOPICS_MAX,
      ),
    ),
  }),
  errors: [],
})

const CHOICE_ERRORS = [
  'UNKNOWN_TOPIC_OR_PARTITION',
  'INVALID_CONFIG',
  'UNSUPPORTED_VERSION',
  'REQUEST_TIMED_OUT',
] as const

export const downloadHistory = defineApi({
  key: 196,
  name: 'download-history',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Starts or stops the download of restored records that a topic reads in place. It does nothing if there are none.',
  request: struct({
    /** A topic that is not tiered. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** false keeps the records in place. */
    download: boolean(),
  }),
  response: struct({}),
  errors: [...CHOICE_ERRORS],
})

export const changeInPlaceHistory = defineApi({
  key: 197,
  name: 'change-in-place-history',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Commits the start, the stop or the end of a download of records that are read in place.',
  request: struct({
    /** What to commit. */
    change: inPlaceChangeSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CHOICE_ERRORS, 'NOT_CONTROLLER'],
})

export const restoreGroupProgress = defineApi({
  key: 198,
  name: 'restore-group-progress',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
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
  oneWay: false,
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

export const RESTORE_APIS = [
  startRestore,
  listRestores,
  cancelRestore,
  changeRestore,
  checkRestoreSource,
  reportRestores,
  downloadHistory,
  changeInPlaceHistory,
  restoreGroupProgress,
  restoreTimers,
] as const
