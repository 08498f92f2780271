// What the cluster metadata holds about a remote log: the part of a partition that is in an object store. The records are in data objects,
// and immutable manifests list those objects. The metadata only points to the root manifest, so its size does not depend on the number of
// objects. A restored partition also has a source, which says where in the backup's store its history still lies.
//
// The metadata also has the known damage: the objects that are missing or corrupt. It lists offsets and not objects, so its size is bounded
// however many objects are affected (docs/adr/0069-damage-is-recorded-and-repaired.md).
import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
} from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../id-schemas.ts'
import type { LeaderEpoch, Offset } from '../ids.ts'
import {
  intersection,
  OFFSET_RANGES_MAX,
  type OffsetRange,
  offsetRangeSchema,
  unionOf,
} from './offset-ranges.ts'

export const DAMAGE_PROBLEM_MAX_CHARACTERS = 500

export const offsetRangesSchema = list(offsetRangeSchema, OFFSET_RANGES_MAX)
export const damageProblemSchema = text(DAMAGE_PROBLEM_MAX_CHARACTERS)

/** The known damage of one partition. At least one of `damaged` and `lost` has a range. */
export const logDamageSchema = struct({
  /** The offsets that the leader has yet to examine and upload again. */
  damaged: offsetRangesSchema,
  /** The offsets of objects that the leader could not replace. It tries again from time to time. */
  lost: offsetRangesSchema,
  /** The lost offsets from here on still have a copy. Deleting the records before it ends the loss. */
  resumeOffset: offsetSchema,
  /** Whether a replica was down during the search for copies, and so may have one. */
  hasUnaskedReplica: boolean(),
  /** Names one of the objects, and what is wrong with it. */
  problem: damageProblemSchema,
})

export type LogDamage = Infer<typeof logDamageSchema>

/** The offsets whose objects are damaged or lost, so that the store does not count as a copy of them. */
export function untrustedRanges(damage: LogDamage | undefined): OffsetRange[] {
  return damage === undefined ? [] : unionOf([...damage.damaged, ...damage.lost], 2 * OFFSET_RANGES_MAX)
}

/**
 * The part of the damage that lies within `range`, the offsets that the partition's objects now cover; undefined if none does. Once the
 * records before `resumeOffset` are deleted, all remaining lost offsets have a copy. They then count as `damaged` again, so that the leader
 * uploads them.
 */
export function damageWithin(damage: LogDamage | undefined, range: OffsetRange): LogDamage | undefined {
  if (damage === undefined) return undefined
  const clip = (ranges: readonly OffsetRange[]): OffsetRange[] =>
    unionOf(ranges.map((each) => intersection(each, range)))
  const isRestRepairable = damage.resumeOffset <= range.startOffset
  const damaged = clip(isRestRepairable ? [...damage.damaged, ...damage.lost] : damage.damaged)
  const lost = isRestRepairable ? [] : clip(damage.lost)
  if (damaged.length + lost.length === 0) return undefined
  return { ...damage, damaged, lost, ...(lost.length === 0 && { resumeOffset: 0, hasUnaskedReplica: false }) }
}

const count = integer(0, Number.MAX_SAFE_INTEGER)

export const storeUrlSchema = text(1_000)

/** A contiguous range of whole batches in objects. Every transaction that has a record in it has a known outcome. */
export const remoteRangeSchema = struct({
  /** The name of the root manifest in the partition's directory; null if the range has no objects. */
  manifest: nullable(text(200)),
  /** The first retained offset, which may lie inside the first object. */
  startOffset: offsetSchema,
  /** The offset after the last object; equal to startOffset if there is none. */
  endOffset: offsetSchema,
  /** The size of the batches of all objects. */
  sizeBytes: count,
  /** The number of data objects. */
  objectCount: count,
  /** The leader epoch of the last batch; -1 if there is none. A new leader checks its log against it. */
  lastEpoch: leaderEpochOrNoneSchema,
})

export type RemoteRange = Infer<typeof remoteRangeSchema>

export function emptyRange(offset: Offset): RemoteRange {
  return {
    manifest: null,
    startOffset: offset,
    endOffset: offset,
    sizeBytes: 0,
    objectCount: 0,
    lastEpoch: -1,
  }
}

/** Where the history of a restored partition is, until it has been copied or downloaded. */
const remoteSourceSchema = struct({
  /** The id of the restore, whose state has the URL of the store. */
  restoreId: text(100),
  /** The key prefix of the original partition in that store. */
  directory: text(200),
  /** The first leader epoch of the restored partition. Objects with an earlier epoch in their name are in the source. */
  leaderEpoch: leaderEpochSchema,
  /** Whether the replicas download the history before they serve the partition, instead of reading it in place. */
  download: boolean(),
})

export type RemoteSource = Infer<typeof remoteSourceSchema>

/** The leaderships that a remote log remembers. Each adds about 10 bytes to every commit. */
export const REMEMBERED_WRITERS_MAX = 8
export const WRITER_ID_DIGITS = 6

/** A random id for each leadership. Its hexadecimal digits begin the random part of the object names that the leader writes. */
const writerIdSchema = integer(0, 16 ** WRITER_ID_DIGITS - 1)

export const remoteLogSchema = struct({
  /** Incremented by every change, from 1. A commit names the version that it replaces. */
  version: count,
  /** The offsets that are in the store. */
  range: remoteRangeSchema,
  /** null unless the partition is being restored. */
  source: nullable(remoteSourceSchema),
  /** Known damage within `range`. Only `remote-damage-changed` sets it, without a new version. */
  damage: optional(logDamageSchema),
  /** The first leader epoch after a restore. Batches of earlier epochs come from the backup. */
  restoredEpoch: optional(leaderEpochSchema),
  /** What the operator chose for restored records that are read in place: `kept` there, or `downloading` to the replicas. */
  inPlace: optional(oneOf(['kept', 'downloading'])),
  // Releases up to 0.4.0 stored no writers.
  /** Who committed the latest versions, oldest first. It identifies the objects of a lost manifest. */
  writers: optional(
    list(
      struct({
        /** The first version that it committed. */
        fromVersion: count,
        /** null if the writer is unknown. */
        writerId: nullable(writerIdSchema),
      }),
      REMEMBERED_WRITERS_MAX,
    ),
  ),
})

export type RemoteLog = Infer<typeof remoteLogSchema>

/** The first leader epoch after a restore. Release 0.3.0 stored it only in `source`, and so only while the partition has one. */
export function restoredEpochOf(remoteLog: RemoteLog | undefined): LeaderEpoch | undefined {
  return remoteLog?.restoredEpoch ?? remoteLog?.source?.leaderEpoch
}

export const remoteLogVersionSchema = integer(0, Number.MAX_SAFE_INTEGER)

/** A leader's proposal to replace the range of its partition that is in the object store. */
export const remoteLogCommitSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  leaderEpoch: leaderEpochSchema,
  /** The version of the remote log from which `range` was derived; 0 if there was none. */
  previousVersion: remoteLogVersionSchema,
  /** The new range. Its objects and manifests are in the store. */
  range: remoteRangeSchema,
  /** The base offset of the first added object; null if none is added. */
  appendedFrom: nullable(offsetSchema),
  /** The random id of this leadership, which is also in the names of the objects that the leader writes. */
  writerId: optional(writerIdSchema),
})

export type RemoteLogCommit = Infer<typeof remoteLogCommitSchema>
