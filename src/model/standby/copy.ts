// What a forced recovery on one node would keep, in a form in which a standby and a voter can be compared.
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

/** Far more than one node can host. */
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
  /** Of the metadata that the node's controller has applied; absent if the node has none. */
  lineage: optional(lineageSchema),
})

export type Copy = Infer<typeof copySchema>
