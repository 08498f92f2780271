// The state of one partition while it is being backed up (docs/adr/0063-a-backup-is-one-cut.md). Its leader first notes where the log ends
// at the backup's cut, and then uploads the log up to there. The objects below the last stable offset form the stable prefix: the outcome
// of all their transactions is known, so a later backup can reuse them instead of uploading the records again.
// A *cut* is one end offset for each partition, chosen so that no transaction is split. A *marker* is the control batch that commits or
// aborts a transaction.

import { type Infer, nullable, optional, struct, text } from '../../base/schema.ts'
import { leaderEpochOrNoneSchema, offsetSchema, partitionIndexSchema, topicIdSchema } from '../id-schemas.ts'
import { offsetRangeSchema } from './offset-ranges.ts'
import { remoteRangeSchema } from './remote-log.ts'

/** What the leader noted at the cut. */
export const partitionCutSchema = struct({
  /** The first offset of the backup. */
  logStartOffset: offsetSchema,
  /** Every transaction that starts below it has its marker below the high watermark. */
  lastStableOffset: offsetSchema,
  /** The backup has the records below it. */
  highWatermark: offsetSchema,
  /** The leader epoch of the last record below the high watermark; -1 if there is none. */
  lastEpoch: leaderEpochOrNoneSchema,
  /** How far the log was compacted. */
  compactedBelow: offsetSchema,
  /** The objects of a tiered partition, or null. */
  tiered: nullable(remoteRangeSchema),
  /** The offsets before `logStartOffset` that the log has, but that damage keeps out of the backup. */
  omitted: optional(offsetRangeSchema),
})

export type PartitionCut = Infer<typeof partitionCutSchema>

/** Objects below the last stable offset of a cut, and what a later backup must check before it reuses them. */
export const stablePrefixSchema = struct({
  /** The objects. */
  range: remoteRangeSchema,
  /** The high watermark of the cut. The outcomes of the range's transactions come from markers below it. */
  highWatermark: offsetSchema,
  /** The leader epoch of the last record below that high watermark. */
  lastEpoch: leaderEpochOrNoneSchema,
  /** The objects below this offset were uploaded by tiering. */
  tieredBelow: offsetSchema,
  /** How far the log was compacted when the first object was read from it. */
  compactedBelow: offsetSchema,
  /** The offset below which that log could lack tombstones and markers. */
  removedBelow: offsetSchema,
  /** The root of the tiered objects that it was built on. */
  tieredManifest: optional(text(200)),
  /** The objects have no record that an erasure marker below this offset has erased. Default 0. */
  erasedBelow: optional(offsetSchema),
})

export type StablePrefix = Infer<typeof stablePrefixSchema>

export const backupPartitionSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The log up to the cut, and then an abort marker for each transaction that was open there. */
  range: remoteRangeSchema,
  /** The cut. The offsets from here to the end of `range` are the added markers. */
  highWatermark: offsetSchema,
  /** The start of `range`, under a manifest of its own; null if there is nothing to reuse. */
  prefix: nullable(stablePrefixSchema),
  /** The offsets before `range` that the log had, but that damage kept out of the backup. */
  omitted: optional(offsetRangeSchema),
})

export type BackupPartition = Infer<typeof backupPartitionSchema>
