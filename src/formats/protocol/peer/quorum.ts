// The messages to controllers that form and run their Raft quorum. Controllers send each other `quorum-probe` when they start, to form a
// new cluster or find the existing one, and to compare their metadata logs. From then on they send `raft-message`. Brokers send
// `find-controller` to find the active controller, and to compare their clocks with those of the voters.
import {
  boolean,
  integer,
  list,
  nullable,
  optional,
  struct,
  text,
  wire,
  withFallback,
  withOmittedFallback,
} from '../../../base/schema.ts'
import { clusterIdSchema, directoryIdSchema, nodeIdSchema } from '../../../model/id-schemas.ts'
import { VOTERS_MAX } from '../../../model/limits.ts'
import { METADATA_VERSION } from '../../../model/metadata-format-changes.ts'
import { logSummarySchema } from '../../../model/metadata-lineage.ts'
import { defineApi } from '../api.ts'

/** The cluster id and the initial voters, each bound to a data directory (RAFT-23). It never changes. */
export const clusterBootstrapSchema = struct({
  clusterId: clusterIdSchema,
  voters: list(struct({ nodeId: nodeIdSchema, directoryId: directoryIdSchema }), VOTERS_MAX),
})

/** Sent by a controller that has just started, and may not vote yet. */
export const quorumProbe = defineApi({
  key: 57,
  name: 'quorum-probe',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Reports whether a controller already belongs to a cluster. A cluster forms only when all listed voters are empty.',
  request: struct({
    directoryId: directoryIdSchema,
    /** The voters in the caller's config; nodes with different lists must not form a cluster. */
    voters: list(nodeIdSchema, VOTERS_MAX),
  }),
  response: struct({
    directoryId: directoryIdSchema,
    voters: list(nodeIdSchema, VOTERS_MAX),
    formation: nullable(clusterBootstrapSchema),
    /** The node's metadata log, if it has one. */
    summary: optional(logSummarySchema),
  }),
  errors: [],
})

/** Raft messages (core/raft/messages.ts) carry metadata records, so this API's version is the metadata version. */
export const raftMessage = defineApi({
  key: 60,
  name: 'raft-message',
  effect: 'change',
  version: METADATA_VERSION,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: true,
  doc: 'Carries one Raft message. The sender must be the authenticated peer of the connection.',
  request: struct({
    message: wire(),
    /** The sender's data directory. Its votes and acknowledgements count only for a voter with this directory. */
    directoryId: directoryIdSchema,
    /** The sender's URL, if this message announces the sender to the quorum; otherwise null. */
    url: nullable(text(500)),
    /** Whether the sender's directory is new to the quorum. Only such a learner gets a vote by itself. */
    isNewcomer: withOmittedFallback(boolean(), false),
    /** The metadata log of a candidate, or of a leader that the receiver has not accepted yet. */
    summary: optional(logSummarySchema),
  }),
  response: struct({}),
  errors: [],
})

const DATE_MAX_MS = 8_640_000_000_000_000

export const findController = defineApi({
  key: 58,
  name: 'find-controller',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  doc: 'Returns the leader of the controller quorum as known to this node, and the wall clock.',
  request: struct({}),
  response: struct({
    controllerId: nullable(nodeIdSchema),
    term: integer(0, Number.MAX_SAFE_INTEGER),
    /** This node's wall clock in epoch ms. Brokers apply time-based retention only if their clock agrees with a majority. */
    wallMs: withFallback(nullable(integer(0, DATE_MAX_MS)), null),
  }),
  errors: [],
})
