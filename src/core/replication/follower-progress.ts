// What a leader knows about one follower: how much of the log it has stored, and when it was last caught up. The high watermark and
// the changes of the ISR are computed from these values.

import type { BrokerEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { DiskFault } from '../../model/vitals.ts'

/** An unknown offset or broker epoch. Compares lower than any real value. */
export const UNKNOWN = -1

/**
 * A catch-up round is the time that a follower takes to reach an earlier log end of the leader. The follower has stopped gaining on the
 * leader after this many rounds that were hardly shorter than the one before.
 */
const STEADY_ROUNDS_MIN = 3
const GAINING_ROUND_RATIO = 0.9

export interface LeaderLogEnd {
  readonly logEndOffset: Offset
  readonly nowMs: number
}

/**
 * The progress of one follower within one leader epoch. Offsets reset to UNKNOWN when the follower's broker epoch changes, since
 * a restarted broker may have lost data (REP-17, REP-24, REP-25).
 */
export class FollowerProgress {
  readonly replicaId: NodeId
  #brokerEpoch: BrokerEpoch = UNKNOWN
  #fetchOffset: Offset = UNKNOWN
  #flushedOffset: Offset = UNKNOWN
  #logStartOffset: Offset = UNKNOWN
  #caughtUpAtMs: number
  #acksBeforeFsync = false
  /**
   * An earlier log end offset of the leader, with its time. When the follower reaches it, the follower was caught up as of that
   * time, and the target moves to the current log end. It must not move on every fetch: a healthy follower whose fsync takes
   * longer than its next fetch would never reach it and would drop out of the ISR.
   */
  #catchUpTargetOffset: Offset = UNKNOWN
  #catchUpTargetSetAtMs = 0
  /** How long the follower took to reach its last target. */
  #roundMs = 0
  #steadyRounds = 0
  #mustFetchToRejoin = false
  /** An observer replicates like a follower, but never joins the ISR or delays a commit. */
  isObserver = false
  /** Whether the follower's last fetch reported corruption in its log. */
  isDamaged = false
  /**
   * Whether the follower has been in the ISR or the ELR in this leader epoch. The leader does not track the ELR, so it must assume that
   * such a follower could be elected while the ISR is below min.insync.replicas.
   */
  mayBeInElr = false
  /**
   * Whether the leader refuses the follower's fetches until its log is empty, so that it copies the log again. That happens to a follower
   * outside the ISR whose log starts later than the leader's: if it joined the ISR and was elected, the first records would be lost.
   */
  isToldToCopyAgain = false

  /** `caughtUpAtMs` is -Infinity if the follower has not been caught up in this leader epoch. */
  constructor(replicaId: NodeId, caughtUpAtMs: number) {
    this.replicaId = replicaId
    this.#caughtUpAtMs = caughtUpAtMs
  }

  /** The latest broker epoch seen in the metadata or in a fetch. */
  get brokerEpoch(): BrokerEpoch {
    return this.#brokerEpoch
  }

  /** The follower's log end offset, from its last accepted fetch or a later notification. */
  get logEndOffset(): Offset {
    return this.#fetchOffset
  }

  /** The follower's fsynced offset (exclusive), from its last fetch or flush notification. */
  get flushedOffset(): Offset {
    return this.#flushedOffset
  }

  get logStartOffset(): Offset {
    return this.#logStartOffset
  }

  /** When `replicatedOffset` last reached the leader's log end offset (Kafka's lastCaughtUpTimeMs). */
  get caughtUpAtMs(): number {
    return this.#caughtUpAtMs
  }

  /**
   * The offset up to which this follower counts toward the high watermark: its fsynced offset, or its log end offset if
   * flush.messages > 1. UNKNOWN until the first non-diverging fetch.
   */
  get replicatedOffset(): Offset {
    return this.#acksBeforeFsync ? this.#fetchOffset : Math.min(this.#fetchOffset, this.#flushedOffset)
  }

  /**
   * Whether the follower has sent nothing since it left the ISR. It must fetch again before rejoining: below min.insync.replicas
   * the high watermark does not advance, so a dead replica at that offset would look eligible forever.
   */
  get mustFetchToRejoin(): boolean {
    return this.#mustFetchToRejoin
  }

  /**
   * If the follower keeps pace with the leader but has stopped gaining on it, as on a slow disk or link, this is the time by which it
   * trails: the length of its last catch-up round. Otherwise it is 0.
   */
  get steadyLagMs(): number {
    return this.#steadyRounds >= STEADY_ROUNDS_MIN ? this.#roundMs : 0
  }

  /** Pass true if flush.messages > 1: records then count toward the high watermark before their fsync. */
  setAcksBeforeFsync(acksBeforeFsync: boolean): void {
    this.#acksBeforeFsync = acksBeforeFsync
  }

  updateBrokerEpoch(brokerEpoch: BrokerEpoch): void {
    if (brokerEpoch <= this.#brokerEpoch) return
    this.#brokerEpoch = brokerEpoch
    this.#fetchOffset = UNKNOWN
    this.#flushedOffset = UNKNOWN
    this.#logStartOffset = UNKNOWN
    this.isToldToCopyAgain = false
    this.#catchUpTargetOffset = UNKNOWN
    this.#steadyRounds = 0
  }

  /** A follower that joins the ISR gets the full replica.lag.time.max.ms to reach the log end. */
  onJoinedIsr(nowMs: number): void {
    this.mayBeInElr = true
    this.#caughtUpAtMs = nowMs
    this.#mustFetchToRejoin = false
  }

  onLeftIsr(): void {
    this.#mustFetchToRejoin = true
    this.#steadyRounds = 0
  }

  /** Records the offsets of a non-diverging fetch in the current broker epoch. */
  recordFetch(
    fetch: {
      readonly fetchOffset: Offset
      readonly flushedOffset: Offset
      readonly logStartOffset?: Offset
    },
    leader: LeaderLogEnd,
  ): void {
    this.#mustFetchToRejoin = false
    this.#fetchOffset = fetch.fetchOffset
    this.#flushedOffset = fetch.flushedOffset
    this.#logStartOffset = fetch.logStartOffset ?? 0
    this.#updateCaughtUp(leader)
  }

  /** Records an fsync or an append reported between fetches. Ignored before the first non-diverging fetch. */
  recordFlush(flushedOffset: Offset, leader: LeaderLogEnd, logEndOffset: Offset = UNKNOWN): void {
    if (this.#fetchOffset === UNKNOWN) return
    this.#fetchOffset = Math.max(this.#fetchOffset, logEndOffset)
    this.#mustFetchToRejoin = false
    this.#flushedOffset = Math.max(this.#flushedOffset, flushedOffset)
    this.#updateCaughtUp(leader)
  }

  /** Call before the log end advances: a caught-up follower starts lagging only now, however long the log was idle. */
  beforeLeaderAppend(leader: LeaderLogEnd): void {
    if (this.replicatedOffset >= leader.logEndOffset) this.#caughtUpAtMs = leader.nowMs
  }

  /** Whether the follower is caught up, or was within the last `windowMs`. */
  hasBeenCaughtUp(leader: LeaderLogEnd, windowMs: number): boolean {
    return this.replicatedOffset >= leader.logEndOffset || leader.nowMs - this.#caughtUpAtMs <= windowMs
  }

  #updateCaughtUp(leader: LeaderLogEnd): void {
    const replicatedOffset = this.replicatedOffset
    if (replicatedOffset >= leader.logEndOffset) this.#steadyRounds = 0
    if (replicatedOffset >= leader.logEndOffset) this.#caughtUpAtMs = leader.nowMs
    else if (this.#catchUpTargetOffset !== UNKNOWN) {
      if (replicatedOffset < this.#catchUpTargetOffset) return
      this.#caughtUpAtMs = Math.max(this.#caughtUpAtMs, this.#catchUpTargetSetAtMs)
      const roundMs = leader.nowMs - this.#catchUpTargetSetAtMs
      if (this.#roundMs > 0 && roundMs >= GAINING_ROUND_RATIO * this.#roundMs) this.#steadyRounds++
      this.#roundMs = roundMs
    }
    this.#catchUpTargetOffset = leader.logEndOffset
    this.#catchUpTargetSetAtMs = leader.nowMs
  }
}

/** Per-broker health of followers, derived from their fetches and notifications across all partitions. */
export interface FollowerHealth {
  /** A lagging broker that is silent for this long is considered down rather than slow. */
  readonly silenceUntilDownMs: number
  /** Time since the broker's last fetch or notification; Infinity before the first. */
  silentMs(replicaId: NodeId): number
  isDiskFull(replicaId: NodeId): boolean
  /** Why the broker has sidelined itself; undefined if it has not. */
  diskFault(replicaId: NodeId): DiskFault | undefined
}

export const ALL_FOLLOWERS_HEALTHY: FollowerHealth = {
  silenceUntilDownMs: Number.POSITIVE_INFINITY,
  silentMs: () => 0,
  isDiskFull: () => false,
  diskFault: () => undefined,
}
