// Describes one node's copy of the cluster's data: how far its metadata and each of its logs reach. A forced recovery rebuilds the cluster
// from a single node (ADR 68), and compares these descriptions to see whether another node has more. A standby describes its point, because
// a recovery takes its logs back to that point. Any other node describes the ends of its logs.
import { boolean, type Infer, integer, list, nullable, optional, struct } from '../../base/schema.ts'
import { epochEntrySchema } from '../epoch-entry.ts'
import {
  leaderEpochOrNoneSchema,
  metadataOffsetSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../id-schemas.ts'
import { lineageSchema } from '../metadata-lineage.ts'

/** Bounds the list of logs. It is far more than one node can host. */
const LOGS_MAX = 200_000
export const COPY_EPOCHS_MAX = 10

const logEndSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The end of the log, or on a standby that of its point. */
  endOffset: offsetSchema,
  /** The leader epoch of the record before `endOffset`; -1 if there is none. */
  lastEpoch: leaderEpochOrNoneSchema,
  /** The last leader epochs of the log, oldest first. Absent for a point. */
  epochs: optional(list(epochEntrySchema, COPY_EPOCHS_MAX)),
})

export type LogEnd = Infer<typeof logEndSchema>

export const copySchema = struct({
  /** The end of the metadata that the node's controller has applied; null if the node has none, and so cannot be recovered. */
  metadataOffset: nullable(metadataOffsetSchema),
  /** Whether the node is a standby. */
  isStandby: boolean(),
  /** The wall time of a standby's point; otherwise null. */
  pointAtMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
  /** null if a standby has no point, or if another broker has not opened its logs since it started. */
  logs: nullable(list(logEndSchema, LOGS_MAX)),
  /** The lineage of the metadata that the node's controller has applied; absent if the node has none. */
  lineage: optional(lineageSchema),
})

export type Copy = Infer<typeof copySchema>
