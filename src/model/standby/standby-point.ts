// A cut through all partitions that a standby has on its disk, and to which a recovery takes it back (ADR 111).

import { type Infer, list, optional, struct } from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../id-schemas.ts'
import type { MetadataOffset } from '../ids.ts'
import { remoteLogSchema } from '../object-storage/remote-log.ts'

/** Far more than one node can host. */
const PARTITIONS_PER_CUT_MAX = 200_000

const partitionPointSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** That of the leader which noted the offsets. */
  leaderEpoch: leaderEpochSchema,
  /** The standby needs the records from here on. Earlier ones were deleted, or are in the object store. */
  startOffset: offsetSchema,
  /** Every transaction that starts below it has its marker below `endOffset`. */
  lastStableOffset: offsetSchema,
  /** The high watermark. */
  endOffset: offsetSchema,
  /** The leader epoch of the record before `endOffset`; -1 if there is none. */
  lastEpoch: leaderEpochOrNoneSchema,
  /** The partition's objects just before the cut, if it had any. */
  remoteLog: optional(remoteLogSchema),
})

export type PartitionPoint = Infer<typeof partitionPointSchema>

export const partitionPointsSchema = list(partitionPointSchema, PARTITIONS_PER_CUT_MAX)

export interface StandbyCut {
  /** The metadata up to this offset has every partition of the cut. */
  readonly metadataOffset: MetadataOffset
  /** All partitions at the time of the cut, except those of `__transaction_state`. */
  readonly partitions: readonly PartitionPoint[]
}

export interface StandbyPoint extends StandbyCut {
  /** By the standby's wall clock, and no later than the cut. */
  readonly atMs: number
}
