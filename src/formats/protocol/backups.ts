// The requests with which admin clients create, list, verify and delete backups. Any broker serves them. Reading the object store can take
// longer than a request may, so the client repeats such a request with the same random `token` until the response has a result. A backup's
// manifest is the object that summarizes it. A restore pins a backup to keep it from being deleted.

import {
  boolean,
  type Infer,
  list,
  nullable,
  optional,
  struct,
  text,
  withFallback,
} from '../../base/schema.ts'
import {
  clusterIdSchema,
  metadataOffsetSchema,
  offsetSchema,
  partitionIndexSchema,
} from '../../model/id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import {
  BACKUP_NAME_FORMAT,
  BACKUP_PROBLEM_MAX_CHARACTERS,
  BACKUPS_MAX,
  backupIdSchema,
  backupManifestSchema,
  backupStateSchema,
} from '../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../model/object-storage/remote-log.ts'
import { countSchema, defineApi } from './api.ts'

/** The most backups in one listing of a store. A store can hold the backups of several clusters. */
export const STORED_BACKUPS_MAX = 10 * BACKUPS_MAX
/** The objects that one verify-backup step reads, and so the most problems that it reports. */
export const VERIFY_STEP_OBJECTS_MAX = 64

const problem = text(BACKUP_PROBLEM_MAX_CHARACTERS)
export const backupTokenSchema = text(16, BACKUP_NAME_FORMAT)

export const createBackup = defineApi({
  key: 180,
  name: 'create-backup',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Starts a backup, unless one is running. It goes on without the client.',
  request: struct({
    /** Random. It ends the id of the backup, so a repeated request finds the same one. */
    token: backupTokenSchema,
    /** Whether to reuse nothing of earlier backups. */
    isFull: boolean(),
  }),
  response: struct({
    /** The backup of this token, or else the one that is running. */
    backupId: backupIdSchema,
    /** Whether it is the backup of this token. */
    isStarted: boolean(),
  }),
  errors: ['BACKUP_FAILED', 'INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'UNSUPPORTED_VERSION'],
})

export const listBackups = defineApi({
  key: 181,
  name: 'list-backups',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "Lists the backups in the cluster's committed metadata, oldest first. It does not use the store.",
  request: struct({
    /** Only this backup; null for all. */
    backupId: nullable(backupIdSchema),
  }),
  response: struct({
    clusterId: clusterIdSchema,
    /** Oldest first. A partial backup is listed as `failed`, with a manifest. */
    backups: list(backupStateSchema, BACKUPS_MAX),
  }),
  errors: ['REQUEST_TIMED_OUT'],
})

export const listStoredBackups = defineApi({
  key: 182,
  name: 'list-stored-backups',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the complete backups in a store, of any cluster. The broker uses its own endpoint and credentials.',
  request: struct({
    /** Random, and the same while the client waits for one listing. */
    token: backupTokenSchema,
    /** The store. */
    url: storeUrlSchema,
    /** Send true. A broker of 0.6.0 otherwise lists partial backups as unreadable. */
    knowsPartial: withFallback(boolean(), false),
  }),
  response: struct({
    /** null while the broker is still reading: repeat the request. */
    result: nullable(
      struct({
        /** By cluster, oldest first. */
        backups: list(backupManifestSchema, STORED_BACKUPS_MAX),
        /** The backups whose manifest cannot be read. */
        unreadable: list(
          struct({
            clusterId: clusterIdSchema,
            backupId: backupIdSchema,
            /** Why it cannot be read. */
            problem,
          }),
          BACKUPS_MAX,
        ),
      }),
    ),
  }),
  errors: ['INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'SERVER_BUSY'],
})

const verifyCursorSchema = struct({
  /** The number of partitions that are verified. */
  partitionCount: countSchema,
  /** The offset in the next partition. */
  offset: offsetSchema,
  /** The metadata offset at the first step; absent once a step has found damage. */
  intactSince: optional(metadataOffsetSchema),
})

const verifyStepSchema = struct({
  /** The backup that is verified. */
  manifest: backupManifestSchema,
  /** null at the end. */
  next: nullable(verifyCursorSchema),
  /** The data objects that this step read. */
  objectCount: countSchema,
  /** The size of their batches. */
  sizeBytes: countSchema,
  /** What is missing or damaged. */
  problems: list(
    struct({
      /** The name of the topic. */
      topic: text(TOPIC_NAME_MAX_CHARACTERS),
      partition: partitionIndexSchema,
      /** Names the object and what is wrong with it. */
      problem,
    }),
    VERIFY_STEP_OBJECTS_MAX,
  ),
})

export type VerifyCursor = Infer<typeof verifyCursorSchema>
export type VerifyStep = Infer<typeof verifyStepSchema>

export const verifyBackup = defineApi({
  key: 183,
  name: 'verify-backup',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reads the next objects of a backup and checks them. Any broker can take the next step. For a backup of this cluster, the outcome is recorded.',
  request: struct({
    /** Random, and the same for all steps. */
    token: backupTokenSchema,
    /** The store; null for the backups of this cluster. */
    url: nullable(storeUrlSchema),
    /** null for the latest backup. */
    backupId: nullable(backupIdSchema),
    /** Both fields are 0 at the start. */
    cursor: verifyCursorSchema,
  }),
  response: struct({
    /** null while the broker is still reading: repeat the request. */
    result: nullable(verifyStepSchema),
  }),
  errors: [
    'BACKUP_NOT_FOUND',
    'INVALID_CONFIG',
    'REMOTE_OBJECT_DAMAGED',
    'REMOTE_STORAGE_UNAVAILABLE',
    'SERVER_BUSY',
  ],
})

export const deleteBackup = defineApi({
  key: 184,
  name: 'delete-backup',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Starts to delete a backup, or cancels a running one. A backup that a restore has pinned is refused.',
  request: struct({
    backupId: backupIdSchema,
    /** Whether to remove the pins first, and to do without a store that is unusable. */
    force: boolean(),
  }),
  response: struct({}),
  errors: ['BACKUP_FAILED', 'BACKUP_NOT_FOUND', 'REMOTE_STORAGE_UNAVAILABLE'],
})
