// The requests with which an admin client adds, removes, promotes and lists standbys (ADR 111), and moves the whole cluster to other nodes
// (ADR 116). Any broker forwards them to the active controller.
import { integer, list, nullable, oneOf, optional, struct } from '../../base/schema.ts'
import { metadataOffsetSchema, nodeIdSchema } from '../../model/id-schemas.ts'
import { STANDBYS_MAX, VOTERS_MAX } from '../../model/limits.ts'
import { moveProgressSchema } from '../../model/standby/move-progress.ts'
import { standbyStatusSchema } from '../../model/standby/standby-status.ts'
import { defineApi } from './api.ts'

const timeoutMs = integer(0, 300_000)

export const changeStandby = defineApi({
  key: 258,
  name: 'change-standby',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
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
