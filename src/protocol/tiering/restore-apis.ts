// The requests with which clients start, follow and cancel restores, and with which brokers carry them out.
import { clusterIdSchema, metadataOffsetSchema } from '../../model/id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { backupIdSchema } from '../../model/tiering/backup-state.ts'
import { storeUrlSchema } from '../../model/tiering/remote-log.ts'
import { restoreChangeSchema } from '../../model/tiering/restore-change.ts'
import {
  RESTORES_MAX,
  restoreConfigsSchema,
  restoreIdSchema,
  restoreMessageSchema,
  restoreStateSchema,
} from '../../model/tiering/restore-state.ts'
import { boolean, type Infer, integer, list, nullable, struct, text } from '../../schema/schema.ts'
import { defineApi } from '../api.ts'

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
  }),
  response: struct({
    /** The restore that was started or found; null while the broker is still checking: repeat the request. */
    result: nullable(restoreIdSchema),
  }),
  errors: [...SOURCE_ERRORS, ...BEGIN_ERRORS, 'INVALID_TOPIC', 'SERVER_BUSY'],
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

export const listRestores = defineApi({
  key: 191,
  name: 'list-restores',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Lists the running and the latest restores, with the progress that the brokers report.',
  request: struct({}),
  response: struct({
    /** Oldest first. */
    restores: list(restoreReportSchema, RESTORES_MAX),
    metadataOffset: metadataOffsetSchema,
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
  }),
  errors: [],
})

export const RESTORE_APIS = [
  startRestore,
  listRestores,
  cancelRestore,
  changeRestore,
  checkRestoreSource,
  reportRestores,
] as const
