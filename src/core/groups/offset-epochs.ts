// Ties committed offsets to the history of their log (ADR 97). An offset that was stored in leader epoch E says nothing about the
// records of later epochs. After a clean election those begin at or after it, so an earlier start proves that the log lost records.
import type { LeaderEpoch, Offset, TopicName } from '../../model/ids.ts'
import type { CommittedOffset } from './group-records.ts'
import type { MemberView } from './group-view.ts'

type EpochOffset = Pick<CommittedOffset, 'offset' | 'leaderEpoch' | 'storedInEpoch'>

/** What the coordinator knows of a partition when a commit arrives. */
export interface CommitEpoch {
  /** No consumer can have read a record of a later epoch before the offset. */
  readonly leaderEpoch: LeaderEpoch
  readonly isBeyondEnd: boolean
}

/** What a leader reports about the epoch of a committed offset. */
export interface EpochReport {
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
  readonly logEndOffset: Offset
  /** Absent from a leader of release 0.4.0. */
  readonly epochEndOffset?: Offset | undefined
}

export type OffsetVerdict =
  | { readonly kind: 'valid' | 'unknown' | 'beyond-end' }
  | { readonly kind: 'stamp' | 'rewind'; readonly offset: Offset }

/** The latest epoch that a record before the offset can have; -1 if unknown. */
export function epochOf({ leaderEpoch, storedInEpoch }: EpochOffset): LeaderEpoch {
  return storedInEpoch ?? leaderEpoch
}

/**
 * The `storedInEpoch` of a commit without an epoch. An offset beyond the end is not about this leader's log. A consumer has it from
 * the log of its previous commit; a tool that mirrors groups means records that are yet to come, so no election may rewind it.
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

/** The subscription of a classic member can be opaque, so one without topics may read any. */
export function mayRead({ topics, assignment }: MemberView, topic: TopicName): boolean {
  return topics.length === 0 || topics.includes(topic) || assignment.some((one) => one.topic === topic)
}
