// The types of a share partition's state. The partition's leader keeps that state in memory, and writes it to the queue's coordinator as a
// summary of counts plus a snapshot, which is the encoded list of the unfinished records.
import type { LeaderEpoch, Offset } from '../ids.ts'

/**
 * What a member does with records that it holds. The first five are Kafka's, at the index of their id. `return` is a release
 * that takes the delivery back, for a record whose handler never started.
 */
export const ACKNOWLEDGE_TYPES = ['gap', 'accept', 'release', 'reject', 'renew', 'return'] as const
export type AcknowledgeType = (typeof ACKNOWLEDGE_TYPES)[number]

/**
 * Which abandoned records a fetch may acquire: those whose worker was lost during their previous delivery. `last-attempt` acquires
 * no other records.
 */
export const ABANDONED_FILTERS = ['all', 'no-last-attempts', 'none', 'last-attempt'] as const
export type AbandonedFilter = (typeof ABANDONED_FILTERS)[number]

/** Why a share partition delivers no new records. Each names the limit that it has reached. */
export const SHARE_PAUSE_REASONS = ['locks', 'backoff-records', 'state-ranges', 'dead-letters'] as const
export type SharePauseReason = (typeof SHARE_PAUSE_REASONS)[number]

/** The policies that hold records back on purpose. */
export const SHARE_HOLD_REASONS = ['paused', 'concurrency-limit', 'rate-limit', 'key-order'] as const

/** Which policy keeps the waiting records of a partition from being delivered. */
export interface ShareHold {
  /** The policy. */
  readonly reason: (typeof SHARE_HOLD_REASONS)[number]
  /** With `'key-order'`: the unfinished record that the most others wait for. */
  readonly blockingOffset?: Offset | undefined
  /** With `'key-order'`: how many records are known to wait for it. */
  readonly blockedCount?: number | undefined
  /** With `'key-order'`: true if the leader looks no further ahead, so that records of other keys may wait too. */
  readonly isLookaheadFull?: boolean | undefined
}

/** Why members that fetch get none of a partition's waiting records. */
export interface ShareBlockage {
  /** The cause and its remedy, in sentences. */
  readonly detail: string
  readonly forMs: number
}

/** The progress of one group in one partition. The counts are of offsets between `startOffset` and `endOffset`. */
export interface ShareSummary {
  /** Every record below it is finished. */
  readonly startOffset: Offset
  /** No record from this offset on has been delivered. */
  readonly endOffset: Offset
  /** Delivered before, and ready for another attempt. */
  readonly availableCount: number
  /** Locked by a member. Always 0 in stored state, because locks are not stored. */
  readonly acquiredCount: number
  readonly backoffCount: number
  /** Failed for good, and waiting for their dead letter to be written. */
  readonly archivingCount: number
}

/** What the coordinator stores for a share partition. */
export interface ShareState extends ShareSummary {
  /** The unfinished records, in the format of core/queues/snapshot.ts. Empty if the leader epoch is unknown. */
  readonly snapshot: Uint8Array
}

/** What a leader writes to the coordinator. */
export interface ShareStateChange extends ShareState {
  /** If set, `snapshot` is a patch for the stored snapshot. */
  readonly isPatch?: boolean | undefined
}

export function unfinishedCount(summary: ShareSummary): number {
  return summary.availableCount + summary.acquiredCount + summary.backoffCount + summary.archivingCount
}

/** The state of a share partition that has been reset to the offset while its log was in that leader epoch. */
export function shareStateAt(offset: Offset, leaderEpoch: LeaderEpoch = -1): ShareState {
  const counts = { availableCount: 0, acquiredCount: 0, backoffCount: 0, archivingCount: 0 }
  const snapshot = leaderEpoch < 0 ? new Uint8Array(0) : emptySnapshot(leaderEpoch)
  return { startOffset: offset, endOffset: offset, ...counts, snapshot }
}

/** The leader epoch in which the state was stored. It is all that the coordinator reads of a snapshot. */
export function shareStateEpoch({ snapshot }: ShareState): LeaderEpoch | undefined {
  if (snapshot[0] !== 0) return undefined
  let zigzag = 0
  for (const [i, byte] of snapshot.subarray(1, 6).entries()) {
    zigzag += (byte & 0x7f) * 128 ** i
    if (byte < 0x80) return zigzag % 2 === 0 && zigzag < 2 ** 32 ? zigzag / 2 : undefined
  }
  return undefined
}

/** As zigzag varints: version 0, the leader epoch, no time, no epochs and no ranges. */
function emptySnapshot(leaderEpoch: LeaderEpoch): Uint8Array {
  const bytes = [0]
  let zigzag = 2 * leaderEpoch
  for (; zigzag >= 0x80; zigzag >>>= 7) bytes.push((zigzag & 0x7f) | 0x80)
  return Uint8Array.of(...bytes, zigzag, 0, 0, 0)
}

/**
 * Counts ended attempts. One that was postponed, cancelled, or given back by a stopping worker counts neither as success nor as failure.
 */
export interface AttemptCounts {
  succeeded: number
  /** The member released or rejected the record, its lock expired, or its session ended. */
  failed: number
}
