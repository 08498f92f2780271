// The requests with which brokers make sure that the whole cluster uses one object store and owns its prefix there, and with which they
// record in the metadata what the store holds.
//
// A copy of a cluster has the same prefix, so only the cluster with the latest *claim* may change the store. A claim is an object with a
// rising generation number, and a *rival* is a claim of another cluster. The kind of a claim decides whether the cluster's *collector* may
// delete the objects that the metadata does not name:
// - `firm`: the cluster is sure to be the original. Deletions are allowed.
// - `tentative`: it is not sure. Deletions are suspended, so that a rival has time to appear, until a firm claim follows.
// - `takeover`: an operator gives the store to this cluster despite any rival. Deletions are suspended, and a running wait starts over.
import { list, nullable, oneOf, struct, text, union } from '../../../base/schema.ts'
import { metadataOffsetSchema, nodeIdSchema } from '../../../model/id-schemas.ts'
import { REMOTE_LOG_COMMITS_MAX } from '../../../model/object-storage/object-limits.ts'
import { remoteLogCommitSchema, remoteLogVersionSchema } from '../../../model/object-storage/remote-log.ts'
import { damageReportSchema } from '../../../model/object-storage/store-check.ts'
import {
  brokerSiteSchema,
  claimGenerationSchema,
  claimKindSchema,
  claimTokenSchema,
} from '../../../model/object-storage/store-ownership.ts'
import { defineApi, errorOrNoneSchema } from '../api.ts'
import { PROBE_PROBLEM_MAX_CHARACTERS } from '../object-store.ts'

/** A partition's remote log is the part of it that is in the object store, and the cluster's metadata says which objects belong to it. */
export const commitRemoteLog = defineApi({
  key: 170,
  name: 'commit-remote-log',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'A leader adds uploaded objects to its partitions, or advances their log start offsets. Repeating the last commit changes nothing.',
  request: struct({ partitions: list(remoteLogCommitSchema, REMOTE_LOG_COMMITS_MAX) }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The current version of the remote log, also after an error. */
        version: remoteLogVersionSchema,
      }),
      REMOTE_LOG_COMMITS_MAX,
    ),
  }),
  errors: [
    'NOT_CONTROLLER',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'FENCED_LEADER_EPOCH',
    'INVALID_UPDATE_VERSION',
    'POLICY_VIOLATION',
    'INVALID_REQUEST',
    'REQUEST_TIMED_OUT',
  ],
})

/** The active controller records missing and corrupt objects in the metadata (ADR 69). */
export const reportDamage = defineApi({
  key: 171,
  name: 'report-damage',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Records what a broker has found out about objects in the store. A report that adds nothing does nothing.',
  request: struct({
    // One of: objects are missing or corrupt; a leader has examined such offsets and repaired what it could, or is to try again; a backup
    // was checked; a check of the store is requested, or has ended.
    /** What the broker has found or done. */
    report: damageReportSchema,
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: ['NOT_CONTROLLER', 'UNSUPPORTED_VERSION'],
})

/** Equal URLs do not prove that two brokers use one store. So a broker writes a test object, and asks the others whether they see it. */
export const probeObjectStore = defineApi({
  key: 175,
  name: 'probe-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Asks a broker whether its object store has an object that the caller has just written to the caller's store.",
  request: struct({
    /** The key of the object, which has a random part. */
    key: text(300),
  }),
  response: struct({
    /** Why the broker cannot see the object; null if it can. */
    problem: nullable(text(PROBE_PROBLEM_MAX_CHARACTERS)),
  }),
  errors: [],
})

/** Brokers recognize the store later by the marker object whose id this records. */
export const bindObjectStore = defineApi({
  key: 176,
  name: 'bind-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Records which object store belongs to the cluster. Changes nothing if another broker was first, or if the previous store is in use.',
  request: struct({
    /** The id of a marker object that the caller has written. */
    storeId: text(100),
    /** The id that this one replaces; null for the first store. */
    previousStoreId: nullable(text(100)),
  }),
  response: struct({
    /** The id in effect after this request. */
    storeId: nullable(text(100)),
    /** The metadata offset from which that id is in effect. */
    metadataOffset: metadataOffsetSchema,
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'SERVER_BUSY', 'UNSUPPORTED_VERSION'],
})

/** A broker proposes a claim, writes its object, and confirms the claim if it then sees no rival (ADR 70). */
export const claimObjectStore = defineApi({
  key: 240,
  name: 'claim-object-store',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: "Commits a step of a claim on the cluster's prefix in the object store. The caller reads the outcome from the metadata.",
  request: struct({
    /** The step. */
    change: union({
      /** Gives the claim its generation, before its object is written. */
      propose: struct({
        /** Random. */
        token: claimTokenSchema,
        // The top of this file lists the three kinds and their effects.
        /** What the claim does once it is confirmed. */
        kind: claimKindSchema,
        // The broker finds this by listing the claims in the store, including rivals. The controller gives the new claim a generation
        // above both this one and all that the metadata knows.
        /** The highest generation in the store. */
        above: claimGenerationSchema,
        // The metadata has a field of this name: the generation at which deletions were suspended, or null while they are allowed. The
        // broker sends the value that it has read. If a new wait has begun since, the controller makes a firm proposal tentative, so that
        // a decision from outdated metadata cannot end that wait.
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
        // After a takeover, for example, such objects may be the only copy of what another cluster has uploaded. 'keep' protects those
        // that exist now from the collector, and 'delete' lifts any such protection. 'unchanged' neither adds nor lifts one.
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
  doc: 'Asks a broker where it runs. One that is still where it last claimed the object store shows that the cluster is no copy.',
  request: struct({}),
  response: struct({
    /** Its directory and machine. */
    site: brokerSiteSchema,
  }),
  errors: [],
})
