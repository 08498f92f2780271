// The requests with which an admin client inspects and changes the controller quorum, and finalizes an upgrade. Any broker forwards them to
// the active controller. A voter counts for Raft's elections and commits; a learner only follows the metadata log.
import {
  boolean,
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
import { NODES_MAX, QUORUM_MEMBERS_MAX, VOTERS_MAX } from '../../model/limits.ts'
import { metadataVersionSchema } from '../../model/metadata-format-changes.ts'
import { NON_VOTER_STATES } from '../../model/quorum-texts.ts'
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
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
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
