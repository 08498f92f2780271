// The requests about who owns a cluster's prefix in the object store (ADR 70). A copy of a cluster's data directories has the same cluster
// id, and so the same prefix, and each of the two clusters would delete the other's objects as garbage. So only the owner may write there.
// The owner is the cluster that made the latest claim, which is an object in the store with a generation number.
//
// A broker proposes a claim to the active controller, writes the object, and confirms the claim if it then sees no rival
// (`claim-object-store`). It asks other brokers for their site, which is their directory and machine, to tell a restart from a copy. An
// admin client can preview and force a change of the owner (`plan-store-takeover`, `take-over-store`).

import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  struct,
  text,
  union,
} from '../../../base/schema.ts'
import {
  metadataOffsetSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
} from '../../../model/id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { BACKUPS_MAX, backupIdSchema } from '../../../model/object-storage/backup-state.ts'
import { storeUrlSchema } from '../../../model/object-storage/remote-log.ts'
import {
  brokerSiteSchema,
  claimGenerationSchema,
  claimKindSchema,
  claimTokenSchema,
} from '../../../model/object-storage/store-ownership.ts'
import { defineApi } from '../api.ts'
import { backupTokenSchema } from './backup-apis.ts'
import { PROBE_PROBLEM_MAX_CHARACTERS } from './object-store.ts'

/** The partitions in each list of a takeover plan. Its totals count all of them. */
export const TAKEOVER_ROWS_MAX = 1_000

const count = integer(0, Number.MAX_SAFE_INTEGER)

export const claimObjectStore = defineApi({
  key: 240,
  name: 'claim-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: "Commits a step of a claim on the cluster's prefix in the object store. The caller reads the outcome from the metadata.",
  request: struct({
    /** The step. */
    change: union({
      /** Gives the claim its generation, before its object is written. */
      propose: struct({
        /** Random. */
        token: claimTokenSchema,
        /** What the claim does once it is confirmed. */
        kind: claimKindSchema,
        /** The highest generation in the store. */
        above: claimGenerationSchema,
        /**
         * The generation since which the ownership has been tentative, as the broker saw it; null if it is firm. A firm claim ends that
         * wait.
         */
        waitingSince: nullable(claimGenerationSchema),
      }),
      /** Says that the object is written, and that no rival was listed afterwards. */
      confirm: struct({
        /** The token of the proposal. */
        token: claimTokenSchema,
        /** The generation that the proposal got. */
        generation: claimGenerationSchema,
        brokerId: nodeIdSchema,
        /** Where that broker runs. */
        site: brokerSiteSchema,
        /** What the collector does with the objects that the metadata does not name now. */
        unknownObjects: oneOf(['unchanged', 'keep', 'delete']),
      }),
    }),
  }),
  response: struct({
    /** The metadata offset from which the outcome is in effect. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'SERVER_BUSY', 'UNSUPPORTED_VERSION'],
})

export const describeBrokerSite = defineApi({
  key: 241,
  name: 'describe-broker-site',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Asks a broker where it runs. One that is still where it last claimed the object store shows that the cluster is no copy.',
  request: struct({}),
  response: struct({
    /** Its directory and machine. */
    site: brokerSiteSchema,
  }),
  errors: [],
})

const takeoverPlanSchema = struct({
  /** The store, followed by the cluster id. */
  prefix: storeUrlSchema,
  /** Why the cluster is not the owner; null if it is. */
  refusal: nullable(text(PROBE_PROBLEM_MAX_CHARACTERS)),
  /** The objects that neither a partition nor a backup needs, as far as this cluster knows. */
  unknownObjectCount: count,
  /** Their size. */
  unknownBytes: count,
  /** The first partitions that have records in such objects. */
  unknown: list(
    struct({
      /** The name of the topic, or its id if the cluster does not have it. */
      topic: text(TOPIC_NAME_MAX_CHARACTERS),
      partition: partitionIndexSchema,
      /** The lowest offset in those objects. */
      startOffset: offsetSchema,
      /** The number of data objects. */
      objectCount: count,
      /** Their size. */
      sizeBytes: count,
    }),
    TAKEOVER_ROWS_MAX,
  ),
  /** The partitions that need objects which the store no longer has. */
  missingPartitionCount: count,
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
  oneWay: false,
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
  oneWay: false,
  doc: 'Makes this cluster the owner of its prefix in the object store, and fences any other cluster with its id.',
  request: struct({
    /** Whether the collector may delete the objects that the metadata does not name. */
    deletesUnknown: boolean(),
  }),
  response: struct({}),
  errors: ['INVALID_CONFIG', 'REMOTE_STORAGE_UNAVAILABLE', 'REQUEST_TIMED_OUT', 'UNSUPPORTED_VERSION'],
})

export const STORE_OWNERSHIP_APIS = [
  claimObjectStore,
  describeBrokerSite,
  planStoreTakeover,
  takeOverStore,
] as const
