// The requests with which admin clients check the cluster's object store, and take it over. One broker checks all objects in the
// background, in repeated passes, and any broker reports on that check (ADR 69).
//
// A copy of a cluster's data directories has the same cluster id, and so the same prefix in the store, and the collector of each cluster,
// which deletes unreferenced objects, would delete those of the other. So only the owner may write there (ADR 70). The owner is the cluster
// that made the latest claim, which is an object in the store with a generation number. An admin client can preview and force a change of
// the owner.
import { boolean, type Infer, list, nullable, struct, text } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema } from '../../model/id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import { BACKUPS_MAX, backupIdSchema } from '../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../model/object-storage/remote-log.ts'
import { storeCheckSchema } from '../../model/object-storage/store-check.ts'
import { countSchema, defineApi } from './api.ts'
import { backupTokenSchema } from './backups.ts'

export const PROBE_PROBLEM_MAX_CHARACTERS = 2_000

/** The partitions in each list of a takeover plan. Its totals count all of them. */
export const TAKEOVER_ROWS_MAX = 1_000

export const checkStore = defineApi({
  key: 172,
  name: 'check-store',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports on the background check of all objects, and can call for a new pass.',
  request: struct({
    /** Whether to call for a pass. It has ended once the last pass has at least the returned `requestedAt` as its offset. */
    start: boolean(),
  }),
  response: struct({
    /** From the committed metadata. */
    check: storeCheckSchema,
  }),
  errors: ['INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'REQUEST_TIMED_OUT', 'UNSUPPORTED_VERSION'],
})

const takeoverPlanSchema = struct({
  /** The store, followed by the cluster id. */
  prefix: storeUrlSchema,
  /** Why the cluster is not the owner; null if it is. */
  refusal: nullable(text(PROBE_PROBLEM_MAX_CHARACTERS)),
  /** The objects that neither a partition nor a backup needs, as far as this cluster knows. */
  unknownObjectCount: countSchema,
  /** Their size. */
  unknownBytes: countSchema,
  /** The first partitions that have records in such objects. */
  unknown: list(
    struct({
      /** The name of the topic, or its id if the cluster does not have it. */
      topic: text(TOPIC_NAME_MAX_CHARACTERS),
      partition: partitionIndexSchema,
      /** The lowest offset in those objects. */
      startOffset: offsetSchema,
      /** The number of data objects. */
      objectCount: countSchema,
      /** Their size. */
      sizeBytes: countSchema,
    }),
    TAKEOVER_ROWS_MAX,
  ),
  /** The partitions that need objects which the store no longer has. */
  missingPartitionCount: countSchema,
  /** The first of them. */
  missing: list(
    struct({
      /** The name of the topic. */
      topic: text(TOPIC_NAME_MAX_CHARACTERS),
      partition: partitionIndexSchema,
      /** The first offset that cannot be read from the store. */
      startOffset: offsetSchema,
      /** The offset after the last one. */
      endOffset: offsetSchema,
    }),
    TAKEOVER_ROWS_MAX,
  ),
  /** Complete backups that only the store knows. */
  unknownBackups: list(backupIdSchema, BACKUPS_MAX),
  /** Complete backups of this cluster that the store no longer has. */
  missingBackups: list(backupIdSchema, BACKUPS_MAX),
})

export type StoreTakeoverReport = Infer<typeof takeoverPlanSchema>

export const planStoreTakeover = defineApi({
  key: 242,
  name: 'plan-store-takeover',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "Compares the cluster's metadata with its prefix in the object store. It changes nothing.",
  request: struct({
    /** Random, and the same while the client waits for one plan. */
    token: backupTokenSchema,
  }),
  response: struct({
    /** null while the broker is still reading: repeat the request. */
    result: nullable(takeoverPlanSchema),
  }),
  errors: ['INVALID_CONFIG', 'REMOTE_OBJECT_DAMAGED', 'REMOTE_STORAGE_UNAVAILABLE', 'SERVER_BUSY'],
})

export const takeOverStore = defineApi({
  key: 243,
  name: 'take-over-store',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Makes this cluster the owner of its prefix in the object store, and fences any other cluster with its id.',
  request: struct({
    /** Whether the collector may delete the objects that the metadata does not name. */
    deletesUnknown: boolean(),
  }),
  response: struct({}),
  errors: ['INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'REQUEST_TIMED_OUT', 'UNSUPPORTED_VERSION'],
})
