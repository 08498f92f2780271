// A *standby* is a node, usually in another region, that copies every partition. It lags by a different amount in each, so its logs as they
// are may hold half of a transaction. A *cut* is one end offset for each partition, chosen so that no transaction is split. The standby's
// *point* is the latest cut up to which it has every log on its disk, and a recovery takes its logs back to that point (ADR 111). This file
// has the types of the cut, as a broker sends it, and of the point, as the standby keeps it.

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

/** Bounds the list of partitions. It is far more than one node can host. */
const PARTITIONS_PER_CUT_MAX = 200_000

const partitionPointSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The epoch of the leader that noted the offsets. */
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
  /** The time of the point by the standby's wall clock. It is no later than the cut. */
  readonly atMs: number
}
