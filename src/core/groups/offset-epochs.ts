// Detects committed offsets that point past records which the log has lost (ADR 97). After an unclean election, new records take the
// offsets of the lost ones, and a group that went on from its committed offset would skip them.
//
// So a committed offset has a leader epoch: the client's, or else one that the coordinator adds (`storedInEpoch`). An offset that was
// stored in epoch E says nothing about the records of later epochs. After a clean election, those records begin at or after the offset. If
// they begin before it, the log has lost records, and the group must go back to where they begin.
import type { LeaderEpoch, Offset, TopicName } from '../../model/ids.ts'
import type { CommittedOffset } from './group-records.ts'
import type { MemberView } from './group-view.ts'

type EpochOffset = Pick<CommittedOffset, 'offset' | 'leaderEpoch' | 'storedInEpoch'>

/** What the coordinator knows of a partition when a commit arrives. */
export interface CommitEpoch {
  /** The partition's leader epoch. No record that a consumer has read before the committed offset can have a later one. */
  readonly leaderEpoch: LeaderEpoch
  /** Whether the committed offset lies beyond the end of the partition's log. */
  readonly isBeyondEnd: boolean
}

/** What a leader reports about the epoch of a committed offset. */
export interface EpochReport {
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
  readonly logEndOffset: Offset
  /** Where the records of later epochs than the committed offset's begin. Absent if the offset has no epoch to ask about. */
  readonly epochEndOffset?: Offset | undefined
}

/**
 * What the leader's report says about a committed offset.
 * - `valid`: the log has lost nothing before the offset.
 * - `unknown`: the leader's epoch is not later than the offset's, so the report proves nothing.
 * - `stamp`: the offset has no epoch, and can be stored again with the leader's.
 * - `beyond-end`: the offset has no epoch, and is above the high watermark.
 * - `rewind`: the log has lost records, and the group must go back to `offset`.
 */
export type OffsetVerdict =
  | { readonly kind: 'valid' | 'unknown' | 'beyond-end' }
  | { readonly kind: 'stamp' | 'rewind'; readonly offset: Offset }

/** The latest epoch that a record before the offset can have; -1 if unknown. */
export function epochOf({ leaderEpoch, storedInEpoch }: EpochOffset): LeaderEpoch {
  return storedInEpoch ?? leaderEpoch
}

/**
 * Chooses the `storedInEpoch` for a commit that came without an epoch. Normally that is the current leader epoch. But an offset beyond the
 * log's end cannot refer to this leader's log. Two cases matter:
 * - A consumer has the offset from the log of an earlier leader. The offset keeps the epoch of the previous commit, if that is an older
 *   one.
 * - A tool that mirrors groups commits it for records that are yet to come. It gets no epoch, so no election rewinds it.
 * @param previousOfConsumer the group's previous offset; undefined if it has none, or if neither a member nor a transaction commits
 */
export function epochToStore(
  current: CommitEpoch,
  previousOfConsumer: EpochOffset | undefined,
): LeaderEpoch | undefined {
  if (!current.isBeyondEnd) return current.leaderEpoch
  const previousEpoch = previousOfConsumer === undefined ? -1 : epochOf(previousOfConsumer)
  return previousEpoch >= 0 && previousEpoch < current.leaderEpoch ? previousEpoch : undefined
}

export function judgeOffset(committed: EpochOffset, report: EpochReport): OffsetVerdict {
  const { offset } = committed
  const epoch = epochOf(committed)
  if (epoch < 0) return offset <= report.highWatermark ? { kind: 'stamp', offset } : { kind: 'beyond-end' }
  if (report.leaderEpoch <= epoch) return { kind: 'unknown' }
  const validEndOffset = report.epochEndOffset ?? report.logEndOffset
  return offset <= validEndOffset ? { kind: 'valid' } : { kind: 'rewind', offset: validEndOffset }
}

/** Whether the member may be reading the topic. A classic member's subscription can be opaque, so a member without topics may read any. */
export function mayRead({ topics, assignment }: MemberView, topic: TopicName): boolean {
  return topics.length === 0 || topics.includes(topic) || assignment.some((one) => one.topic === topic)
}
