// The requests with which admin clients start, follow and cancel the restore of a backup.
//
// Restored records are either downloaded to the replicas, or read in place: they stay in the object store, and brokers read them from
// there. A pin is an object that keeps the backup from being deleted while a restore needs it.
import { boolean, type Infer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import { metadataOffsetSchema } from '../../model/id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { backupIdSchema } from '../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../model/object-storage/remote-log.ts'
import {
  RESTORES_MAX,
  restoreConfigsSchema,
  restoreIdSchema,
  restoreMessageSchema,
  restoreStateSchema,
} from '../../model/object-storage/restore-state.ts'
import { countSchema, defineApi } from './api.ts'

/** The most topics that one response lists as read in place. */
export const IN_PLACE_TOPICS_MAX = 1_000

export const RESTORE_SOURCE_ERRORS = [
  'BACKUP_NOT_FOUND',
  'INVALID_CONFIG',
  'REMOTE_OBJECT_DAMAGED',
  'REMOTE_STORAGE_UNAVAILABLE',
] as const
export const RESTORE_BEGIN_ERRORS = [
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
    ...RESTORE_SOURCE_ERRORS,
    ...RESTORE_BEGIN_ERRORS,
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
  downloadingPartitionCount: countSchema,
  /** An estimate of the bytes that are copied or downloaded. */
  finishedBytes: countSchema,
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
  partitionCount: countSchema,
  /** The size of their objects. */
  sizeBytes: countSchema,
  /** An estimate of what the replicas together have yet to download. */
  remainingBytes: countSchema,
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

export const DOWNLOAD_ERRORS = [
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
  doc: 'Starts or stops the download of restored records that a topic reads in place. It does nothing if there are none.',
  request: struct({
    /** A topic that is not tiered. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    /** false keeps the records in place. */
    download: boolean(),
  }),
  response: struct({}),
  errors: [...DOWNLOAD_ERRORS],
})
