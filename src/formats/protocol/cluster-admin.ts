// The requests with which an admin client inspects and changes the cluster's nodes. Except for `describe-copy`, any broker forwards them to
// the active controller.
// - In the controller quorum, a voter counts for Raft's elections and commits; a learner only follows the metadata log.
// - To decommission a broker, the client cordons it, so that no new replicas are placed there, and unregisters it once it is stopped and
//   has no replicas.
// - A standby is a node without a vote that copies every partition and the metadata (ADR 111). Its point is the latest consistent set of
//   end offsets that it has on disk, to which a recovery there goes back. `move-cluster` moves all replicas and votes to other nodes
//   (ADR 116).
import {
  boolean,
  bytes,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  withFallback,
} from '../../base/schema.ts'
import { directoryIdSchema, metadataOffsetSchema, nodeIdSchema } from '../../model/id-schemas.ts'
import { NODES_MAX, QUORUM_MEMBERS_MAX, STANDBYS_MAX, VOTERS_MAX } from '../../model/limits.ts'
import { METADATA_VERSION, metadataVersionSchema } from '../../model/metadata-format-changes.ts'
import { NON_VOTER_STATES } from '../../model/quorum-texts.ts'
import { copySchema } from '../../model/recovery.ts'
import { moveProgressSchema } from '../../model/standby/move-progress.ts'
import { standbyStatusSchema } from '../../model/standby/standby-status.ts'
import { defineApi } from './api.ts'

const term = integer(0, Number.MAX_SAFE_INTEGER)
const url = nullable(text(500))
const timeoutMs = integer(0, 300_000)

export const describeQuorum = defineApi({
  key: 80,
  name: 'describe-quorum',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Lists the voters and learners of the controller quorum, and how much of the metadata log each has stored.',
  request: struct({ timeoutMs }),
  response: struct({
    /** The active controller; a majority confirmed its leadership after the request arrived. */
    leaderId: nodeIdSchema,
    /** The active controller's Raft term. */
    term,
    /** The last committed metadata offset. */
    committedOffset: metadataOffsetSchema,
    /** Voters first, then learners. */
    members: list(
      struct({
        nodeId: nodeIdSchema,
        directoryId: directoryIdSchema,
        /** The URL that the node announced; null if only the configured address is known. */
        url,
        /** Whether this node, with this directory id, is a voter. */
        isVoter: boolean(),
        /** The last metadata offset that the member has stored, as known to the leader. */
        endOffset: metadataOffsetSchema,
        /** Time since the member's last response; 0 for the leader, null if a voter never responded under this directory id. */
        silentMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
        /** Whether the member is caught up, which is required to become a voter. */
        isCaughtUp: boolean(),
      }),
      QUORUM_MEMBERS_MAX,
    ),
    /** The metadata version that a node must support to join. */
    metadataVersion: withFallback(metadataVersionSchema, 0),
    /** The nodes that cannot read the formats of the active controller's release, and so keep the upgrade from being finalized. */
    heldBackBy: withFallback(nullable(list(nodeIdSchema, NODES_MAX + QUORUM_MEMBERS_MAX)), null),
    /** The controllers without a committed vote, running or expected. */
    nonVoters: withFallback(
      nullable(
        list(
          struct({
            nodeId: nodeIdSchema,
            /** Why the node has no vote. */
            state: oneOf(NON_VOTER_STATES),
            /** Sent for a voter that a forced recovery has left behind. */
            isFromBeforeRecovery: optional(boolean()),
          }),
          QUORUM_MEMBERS_MAX,
        ),
      ),
      null,
    ),
    /** Whether every format of the active controller's release may be used. */
    isFinalized: withFallback(nullable(boolean()), null),
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'SERVER_BUSY'],
})

export const finalizeUpgrade = defineApi({
  key: 212,
  name: 'finalize-upgrade',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Allows every format of the release that all nodes run. That rules out a rollback to a release that lacks one of them.',
  request: struct({ timeoutMs }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The metadata version that a node must support from now on. */
    metadataVersion: metadataVersionSchema,
  }),
  errors: ['UNSUPPORTED_VERSION', 'SERVER_BUSY', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

const voterChangeFields = {
  nodeId: nodeIdSchema,
  /** The id of the voter's data directory. null: the node's current one when adding, the one it votes with when removing. */
  directoryId: nullable(directoryIdSchema),
  timeoutMs,
} as const

const voterChangeResponse = struct({
  metadataOffset: metadataOffsetSchema,
  /** The voters after the change. */
  voters: list(struct({ nodeId: nodeIdSchema, directoryId: directoryIdSchema, url }), VOTERS_MAX),
})

export const addVoter = defineApi({
  key: 81,
  name: 'add-voter',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Makes a learner of the controller quorum a voter. The voters change one at a time.',
  request: struct(voterChangeFields),
  response: voterChangeResponse,
  errors: [
    'DUPLICATE_VOTER',
    'VOTER_NOT_READY',
    'INVALID_REQUEST',
    'SERVER_BUSY',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const removeVoter = defineApi({
  key: 82,
  name: 'remove-voter',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Makes a voter of the controller quorum a learner, which it stays until add-voter.',
  request: struct(voterChangeFields),
  response: voterChangeResponse,
  errors: [
    'VOTER_NOT_FOUND',
    'QUORUM_AT_RISK',
    'INVALID_REQUEST',
    'SERVER_BUSY',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const transferController = defineApi({
  key: 83,
  name: 'transfer-controller',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Makes another voter the active controller. If that fails, the current one stays active.',
  request: struct({
    /** The next active controller. */
    nodeId: nodeIdSchema,
    timeoutMs,
  }),
  response: struct({
    /** The active controller after the transfer. */
    controllerId: nodeIdSchema,
    term,
  }),
  errors: [
    'VOTER_NOT_FOUND',
    'VOTER_NOT_READY',
    'ELECTION_NOT_NEEDED',
    'SERVER_BUSY',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

/** The API version is the metadata version, so callers receive records in a format that they can read. */
export const readMetadataLog = defineApi({
  key: 37,
  name: 'read-metadata-log',
  effect: 'read',
  version: METADATA_VERSION,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Reads the committed metadata log, which records the cause of every change. Forwarded to the active controller.',
  request: struct({
    /** The first metadata offset to read; an offset below the log start means the log start. */
    fromOffset: metadataOffsetSchema,
    /** Maximum bytes of entries to return. The first entry is always returned. */
    maxBytes: integer(1, 1024 * 1024),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** The first readable offset; earlier entries were replaced by a snapshot. */
    startOffset: metadataOffsetSchema,
    /** The last committed offset. */
    endOffset: metadataOffsetSchema,
    /** The offset of the first entry. */
    fromOffset: metadataOffsetSchema,
    /**
     * Batches of metadata records without gaps; null for an empty leader-change entry. The list is empty if the requested offset
     * is above endOffset.
     */
    entries: list(nullable(bytes(0, 4 * 1024 * 1024)), 100_000),
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

/** The metadata offset at which the change is committed. */
const changeResponse = struct({ metadataOffset: metadataOffsetSchema })

export const cordonBroker = defineApi({
  key: 84,
  name: 'cordon-broker',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Cordons a broker: it gets no new replicas, and keeps its current ones. Forwarded to the active controller.',
  request: struct({
    brokerId: nodeIdSchema,
    /** false uncordons the broker, so that it may be assigned new replicas again. */
    cordoned: boolean(),
    timeoutMs,
  }),
  response: changeResponse,
  errors: ['BROKER_ID_NOT_REGISTERED', 'SERVER_BUSY', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const unregisterBroker = defineApi({
  key: 64,
  name: 'unregister-broker',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc:
    'Removes a stopped broker without replicas from the metadata. If it starts again, it registers as a new broker. If its process ' +
    'still runs, it exits when it reaches the controller. Forwarded to the active controller.',
  request: struct({ brokerId: nodeIdSchema, timeoutMs }),
  response: changeResponse,
  errors: [
    'BROKER_ID_NOT_REGISTERED',
    'INVALID_REQUEST',
    'SERVER_BUSY',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const changeStandby = defineApi({
  key: 258,
  name: 'change-standby',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Makes a node a standby, removes a stopped standby, or promotes one to an ordinary node. Forwarded to the active controller.',
  request: struct({
    nodeId: nodeIdSchema,
    /** `add` does nothing for a node that is a standby already. */
    change: oneOf(['add', 'remove', 'promote']),
    timeoutMs,
    /** Further nodes that `add` makes standbys, all or none. */
    otherNodeIds: optional(list(nodeIdSchema, STANDBYS_MAX)),
  }),
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [
    'INVALID_REQUEST',
    'NOT_CONTROLLER',
    'REASSIGNMENT_IN_PROGRESS',
    'REQUEST_TIMED_OUT',
    'SERVER_BUSY',
    'UNSUPPORTED_VERSION',
  ],
})

export const describeStandbys = defineApi({
  key: 259,
  name: 'describe-standbys',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Lists the standbys with the age of their points. A standby describes itself from its own state, also without a controller.',
  request: struct({ timeoutMs }),
  response: struct({
    /** Sorted by node id. */
    standbys: list(standbyStatusSchema, STANDBYS_MAX),
    /** null if a standby responds that reaches no active controller. It then knows nothing about the other standbys. */
    controllerId: nullable(nodeIdSchema),
  }),
  errors: ['NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})

export const moveCluster = defineApi({
  key: 261,
  name: 'move-cluster',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Takes the next step of moving all replicas, leaders and votes to these nodes. The client repeats it until the stage is `done`.',
  request: struct({
    /** The nodes that are to have all replicas and votes. */
    nodeIds: list(nodeIdSchema, VOTERS_MAX),
    timeoutMs,
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** As it was before this step. */
    progress: moveProgressSchema,
    /** The node to which the client sends `transfer-controller` before the next step; null if there is none. */
    nextControllerId: nullable(nodeIdSchema),
  }),
  errors: [
    'DUPLICATE_VOTER',
    'INVALID_REQUEST',
    'LEADER_NOT_AVAILABLE',
    'NOT_CONTROLLER',
    'QUORUM_AT_RISK',
    'REASSIGNMENT_IN_PROGRESS',
    'REQUEST_TIMED_OUT',
    'SERVER_BUSY',
    'UNSUPPORTED_VERSION',
    'VOTER_NOT_READY',
  ],
})

/**
 * A forced recovery rebuilds a cluster that has lost its quorum from one node's copy of the data (ADR 68). Before it changes anything, the
 * recovery sends this request to the other nodes that still run, to learn what their copies contain.
 */
export const describeCopy = defineApi({
  key: 262,
  name: 'describe-copy',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  doc: 'Reports what a forced recovery on this node would keep. It needs no active controller.',
  request: struct({}),
  response: copySchema,
  errors: [],
})
