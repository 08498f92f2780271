// Leader-side ISR management: which followers a commit waits for, and which ISR changes to propose to the controller.
//
// The state is `committed` while no proposal is open. The maximal ISR is the committed ISR plus the replicas that are proposed for it. A
// follower's replicated offset is how far it has fsynced the log, or written it if flush.messages is above 1. `synced` is the metadata's
// note that every ISR member has fsynced all committed records.

import { assert } from '../../base/assert.ts'
import type { BrokerEpoch, NodeId, Offset } from '../../model/ids.ts'
import { faultRank } from '../../model/vitals.ts'
import {
  ALL_FOLLOWERS_HEALTHY,
  type FollowerHealth,
  type FollowerProgress,
  type LeaderLogEnd,
  UNKNOWN,
} from './follower-progress.ts'
import {
  applyCommitted,
  applyResponse,
  committedIsr,
  type IsrCommit,
  type IsrProposal,
  type IsrState,
  type ProposalResponse,
  propose,
  type ResponseOutcome,
} from './isr.ts'
import { type BrokerStates, ISR_BACKOFF_MS, JoinEligibility } from './join-eligibility.ts'

/**
 * The high watermark waits for a replica outside the ISR that was caught up within this time (Kafka's
 * shouldWaitForReplicaToJoinIsr). Otherwise a follower under constant load would stay one fsync behind and never join. Kafka
 * waits up to replica.lag.time.max.ms; one second is enough unless the follower is slow, and limits the delay caused by a stopped follower.
 */
export const ISR_JOIN_WAIT_MAX_MS = 1_000

/** The maximum length of an ISR change's `reason` field in the metadata log. */
const REASON_CHARACTERS_MAX = 300

export interface IsrManagerOptions extends IsrCommit {
  readonly brokerId: NodeId
  /** This broker's epoch. It never changes here, because a new broker epoch ends the leadership. */
  readonly brokerEpoch: BrokerEpoch
  readonly brokers: BrokerStates
  /** replica.lag.time.max.ms: how long an ISR member may lag before the leader proposes its removal. */
  readonly lagTimeMaxMs: number
  /** A live view of which followers are down, sidelined, or have a full disk. By default all count as healthy. */
  readonly health?: FollowerHealth
  readonly nowMs: number
}

export interface LeaderLogSnapshot extends LeaderLogEnd {
  readonly highWatermark: Offset
  readonly leaderEpochStartOffset: Offset
  readonly logStartOffset: Offset
  readonly minIsr: number
  readonly isBelowMinIsr: boolean
}

/** Invariants: the ISR contains the leader, and at most one proposal is in flight. */
export class IsrManager {
  readonly #options: IsrManagerOptions
  readonly #followers: readonly FollowerProgress[]
  readonly #joinEligibility: JoinEligibility
  readonly #followerHealth: FollowerHealth
  #state: IsrState
  #areCommittedRecordsFsynced: boolean
  #lagTimeMaxMs: number
  #shrinkBackoffUntilMs = Number.NEGATIVE_INFINITY
  #fsyncProposalBackoffUntilMs = Number.NEGATIVE_INFINITY

  /** `followers` are all replicas except the leader. This class updates their broker epochs and ISR membership. */
  constructor(options: IsrManagerOptions, followers: readonly FollowerProgress[]) {
    this.#options = options
    this.#followers = followers
    this.#joinEligibility = new JoinEligibility(options.brokers)
    this.#followerHealth = options.health ?? ALL_FOLLOWERS_HEALTHY
    this.#state = committedIsr(options.partitionEpoch, options.isr)
    this.#areCommittedRecordsFsynced = options.synced ?? true
    this.#lagTimeMaxMs = options.lagTimeMaxMs
    this.#assertValidIsr()
    this.#updateBrokerEpochs()
  }

  get state(): IsrState {
    return this.#state
  }

  lagTimeMaxChanged(lagTimeMaxMs: number): void {
    this.#lagTimeMaxMs = lagTimeMaxMs
  }

  brokersChanged(brokers: BrokerStates): void {
    this.#joinEligibility.brokersChanged(brokers)
    this.#updateBrokerEpochs()
  }

  /** Applies a committed ISR from the metadata. Ignored if it is not newer or belongs to another leader epoch. */
  onIsrCommitted(commit: IsrCommit, nowMs: number): void {
    if (commit.leaderEpoch !== this.#options.leaderEpoch) return
    const state = applyCommitted(this.#state, commit)
    if (state !== this.#state) this.#areCommittedRecordsFsynced = commit.synced ?? true
    this.#setState(state, nowMs)
  }

  onProposalResponse(response: ProposalResponse, nowMs: number): ResponseOutcome {
    const { state, outcome } = applyResponse(this.#state, response)
    if (outcome === 'rolled-back') this.#backOff(response.proposal, nowMs)
    if (response.result.kind === 'committed' && outcome === 'committed')
      this.#areCommittedRecordsFsynced = response.result.synced ?? true
    this.#setState(state, nowMs)
    return outcome
  }

  /**
   * Whether the high watermark waits for the follower: it is in the maximal ISR, or is about to join (see `ISR_JOIN_WAIT_MAX_MS`). A
   * follower that has sent nothing since it left the ISR (`mustFetchToRejoin`) may be dead, and is not waited for.
   */
  isRequiredForCommit(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
    if (this.#state.maximalIsr.includes(follower.replicaId)) return true
    return (
      follower.replicatedOffset !== UNKNOWN &&
      !follower.mustFetchToRejoin &&
      this.#mayJoin(follower, leader) &&
      follower.hasBeenCaughtUp(leader, this.#joinWaitMs(follower))
    )
  }

  /**
   * How recently a follower must have been caught up for commits to wait for it. A follower with a steady lag was last caught up between
   * one and two times that lag ago, so it gets extra time, unless it is too slow to stay in the ISR.
   */
  #joinWaitMs({ steadyLagMs }: FollowerProgress): number {
    const slowWaitMs = 2 * steadyLagMs <= this.#lagTimeMaxMs ? 3 * steadyLagMs : 0
    return Math.min(Math.max(ISR_JOIN_WAIT_MAX_MS, slowWaitMs), this.#lagTimeMaxMs)
  }

  /**
   * Whether periodic checks can pause: no follower can start lagging or join the ISR, and no proposal is due or in flight.
   * @param mayBeUnsynced whether flush.messages is above 1. No proposal to set `synced` is due then.
   */
  isIdle(
    { logEndOffset }: LeaderLogSnapshot,
    { mayBeUnsynced }: { readonly mayBeUnsynced: boolean },
  ): boolean {
    if (this.#state.kind !== 'committed' || !(this.#areCommittedRecordsFsynced || mayBeUnsynced)) return false
    const { isr } = this.#state
    return this.#followers.every(
      ({ replicaId, isObserver, replicatedOffset }) =>
        isObserver || (isr.includes(replicaId) && replicatedOffset >= logEndOffset),
    )
  }

  proposeExpandForAnyFollower(leader: LeaderLogSnapshot): IsrProposal | null {
    for (const follower of this.#followers) {
      const proposal = this.proposeExpand(follower, leader)
      if (proposal !== null) return proposal
    }
    return null
  }

  /**
   * Proposes an ISR expansion once the follower has reached both the high watermark and the leader epoch start offset. A new
   * leader's high watermark lags, so on its own it would admit a replica that lacks committed records (REP-15). A replica that
   * left the ISR must fetch again before it can rejoin (REP-39).
   */
  proposeExpand(follower: FollowerProgress, leader: LeaderLogSnapshot): IsrProposal | null {
    if (this.#state.kind !== 'committed' || this.#state.isr.includes(follower.replicaId)) return null
    if (follower.mustFetchToRejoin) return null
    if (follower.replicatedOffset < Math.max(leader.highWatermark, leader.leaderEpochStartOffset)) return null
    if (!this.#mayJoin(follower, leader)) return null
    return this.#propose('expand', {
      isr: [...this.#state.isr, follower.replicaId],
      reason:
        `replica ${follower.replicaId} holds all below ${follower.replicatedOffset}; ` +
        `high watermark ${leader.highWatermark}, leader epoch began at ${leader.leaderEpochStartOffset}`,
    })
  }

  /** The ISR members behind the log end, which hold back the high watermark. */
  membersBehind({ logEndOffset }: Pick<LeaderLogSnapshot, 'logEndOffset'>): readonly FollowerProgress[] {
    const { isr } = this.#state
    return this.#followers.filter(
      ({ replicaId, replicatedOffset }) => replicatedOffset < logEndOffset && isr.includes(replicaId),
    )
  }

  /** The synchronous replicas outside the ISR whose brokers are active, and which should therefore rejoin. */
  get rejoinCandidates(): readonly FollowerProgress[] {
    const { isr } = this.#state
    return this.#followers.filter(
      ({ replicaId, isObserver }) =>
        !isObserver && !isr.includes(replicaId) && this.#joinEligibility.isActive(replicaId),
    )
  }

  /**
   * Proposes removing members that have lagged for longer than replica.lag.time.max.ms. A lagging member that is down or has a
   * full disk is removed immediately if at least `minIsr` members remain. So is a sidelined member, even if it is caught up: the next
   * write would wait for it, and the next election could choose it.
   */
  proposeShrink(leader: LeaderLogSnapshot): IsrProposal | null {
    const { minIsr } = leader
    if (this.#state.kind !== 'committed' || leader.nowMs < this.#shrinkBackoffUntilMs) return null
    const { isr } = this.#state
    const behind = this.membersBehind(leader)
    const removable = behind.filter(
      (follower) => this.#isLagging(follower, leader) || this.#outageReason(follower, leader) !== null,
    )
    const late =
      isr.length - removable.length >= minIsr
        ? removable
        : behind.filter((follower) => this.#isLagging(follower, leader))
    const sidelined = this.#sidelinedMembers(late).slice(0, Math.max(0, isr.length - late.length - minIsr))
    const leaving = [...late, ...sidelined]
    if (leaving.length === 0) return null
    const details = late.map((follower) => {
      const lagMs = leader.nowMs - follower.caughtUpAtMs
      const outage = this.#outageReason(follower, leader)
      const since = `for ${Math.round(lagMs)} ms${outage === null ? '' : `, ${outage}`}`
      return `replica ${follower.replicaId} (holds all below ${follower.replicatedOffset}) ${since}`
    })
    const reasons = sidelined.map(
      ({ replicaId }) => `the disk of broker ${replicaId} is ${this.#followerHealth.diskFault(replicaId)}`,
    )
    if (late.length > 0)
      reasons.push(`not caught up to log end ${leader.logEndOffset}: ${details.join(', ')}`)
    return this.#propose('shrink', {
      isr: isr.filter((id) => !leaving.some((follower) => follower.replicaId === id)),
      reason: reasons.join('; '),
    })
  }

  /**
   * After flush.messages returns to 1, proposes recording in the metadata that every ISR member has fsynced all committed
   * records. Call only while flush.messages is 1, so that this remains true.
   * @param flushedOffset the leader's own fsynced offset.
   */
  proposeMarkIsrFsynced(leader: LeaderLogSnapshot, flushedOffset: Offset): IsrProposal | null {
    if (this.#areCommittedRecordsFsynced || this.#state.kind !== 'committed') return null
    if (leader.nowMs < this.#fsyncProposalBackoffUntilMs) return null
    const { isr } = this.#state
    // Previous leaders may have committed records up to the leader epoch start offset.
    const committedBelow = Math.max(leader.leaderEpochStartOffset, leader.highWatermark)
    const hasAll = this.#followers.every(
      ({ replicaId, replicatedOffset }) => !isr.includes(replicaId) || replicatedOffset >= committedBelow,
    )
    if (!hasAll || flushedOffset < committedBelow) return null
    return this.#propose('sync', {
      isr,
      reason: `every member of the ISR has fsynced all below ${committedBelow}`,
    })
  }

  /** Those with the worst disk come first. */
  #sidelinedMembers(except: readonly FollowerProgress[]): readonly FollowerProgress[] {
    return this.#followers
      .filter(
        (one) => this.#faultRank(one) > 0 && this.#state.isr.includes(one.replicaId) && !except.includes(one),
      )
      .sort((a, b) => this.#faultRank(b) - this.#faultRank(a))
  }

  #faultRank({ replicaId }: FollowerProgress): number {
    return faultRank(this.#followerHealth.diskFault(replicaId))
  }

  /** Whether the ISR would be too small without the members that cannot replicate, or whose disks are worse than this follower's. */
  #needs(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
    const worse = new Set([
      ...this.#sidelinedMembers([]).filter((one) => this.#faultRank(one) > this.#faultRank(follower)),
      ...this.membersBehind(leader).filter((one) => this.#outageReason(one, leader) !== null),
    ])
    return this.#state.isr.length - worse.size < leader.minIsr
  }

  #isLagging(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
    return !follower.hasBeenCaughtUp(leader, this.#lagTimeMaxMs)
  }

  /** Why the follower cannot replicate at all (full disk or down); null if it is merely slow. */
  #outageReason({ replicaId }: FollowerProgress, { nowMs }: LeaderLogSnapshot): string | null {
    if (this.#followerHealth.isDiskFull(replicaId)) return 'and its disk takes no records'
    // Count silence only since this leadership began: before that, the follower had no reason to fetch from this broker.
    const silentMs = Math.min(this.#followerHealth.silentMs(replicaId), nowMs - this.#options.nowMs)
    return silentMs > this.#followerHealth.silenceUntilDownMs
      ? `and silent for ${Math.round(silentMs)} ms`
      : null
  }

  /**
   * Whether the follower may join the ISR. One with a full disk would be removed again immediately, unless the ISR needs it. It
   * then joins if it has the whole log, so that the writes which may use the disk reserve can be committed (JOB-04). A sidelined follower
   * also joins only an ISR that needs it, if only to replace a worse member, since slow commits are better than none.
   */
  #mayJoin(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
    if (!this.#joinEligibility.mayJoin(follower, leader)) return false
    if (this.#faultRank(follower) > 0 && !this.#needs(follower, leader)) return false
    if (!this.#followerHealth.isDiskFull(follower.replicaId)) return true
    return leader.isBelowMinIsr && follower.replicatedOffset >= leader.logEndOffset
  }

  /** Proposes an ISR change; null while the metadata has not yet delivered the broker epoch of every member. */
  #propose(
    change: IsrProposal['change'],
    wanted: { readonly isr: readonly NodeId[]; readonly reason: string },
  ): IsrProposal | null {
    const isr = wanted.isr.map((replicaId) => ({ replicaId, brokerEpoch: this.#brokerEpochOf(replicaId) }))
    if (isr.some((member) => member.brokerEpoch === UNKNOWN)) return null
    const proposal: IsrProposal = {
      leaderEpoch: this.#options.leaderEpoch,
      partitionEpoch: this.#state.partitionEpoch,
      isr,
      change,
      reason: wanted.reason.slice(0, REASON_CHARACTERS_MAX),
    }
    this.#state = propose(this.#state, proposal)
    return proposal
  }

  #setState(state: IsrState, nowMs: number): void {
    const before = this.#state
    if (state === before) return
    this.#state = state
    this.#assertValidIsr()
    if (state.partitionEpoch !== before.partitionEpoch) this.#shrinkBackoffUntilMs = Number.NEGATIVE_INFINITY
    for (const follower of this.#followers) {
      const id = follower.replicaId
      if (state.isr.includes(id) && !before.isr.includes(id)) follower.onJoinedIsr(nowMs)
      if (before.isr.includes(id) && !state.isr.includes(id)) follower.onLeftIsr()
    }
  }

  /** Backs off after a rejected proposal. Expansions back off per replica, so that one replica does not block the others. */
  #backOff(proposal: IsrProposal, nowMs: number): void {
    if (proposal.change === 'shrink') {
      this.#shrinkBackoffUntilMs = nowMs + ISR_BACKOFF_MS
      return
    }
    if (proposal.change === 'sync') {
      this.#fsyncProposalBackoffUntilMs = nowMs + ISR_BACKOFF_MS
      return
    }
    for (const { replicaId } of proposal.isr) {
      if (!this.#state.isr.includes(replicaId)) this.#joinEligibility.onIsrJoinRejected(replicaId, nowMs)
    }
  }

  #brokerEpochOf(replicaId: NodeId): BrokerEpoch {
    if (replicaId === this.#options.brokerId) return this.#options.brokerEpoch
    return this.#followers.find((follower) => follower.replicaId === replicaId)?.brokerEpoch ?? UNKNOWN
  }

  #updateBrokerEpochs(): void {
    for (const follower of this.#followers) {
      follower.updateBrokerEpoch(this.#joinEligibility.brokerEpochOf(follower.replicaId))
    }
  }

  #assertValidIsr(): void {
    const { isr } = this.#state
    assert(isr.includes(this.#options.brokerId), 'the leader must be in the ISR')
    const replicas = new Set([
      this.#options.brokerId,
      ...this.#followers.map((follower) => follower.replicaId),
    ])
    assert(
      isr.every((id) => replicas.has(id)),
      'the members of the ISR must be replicas',
    )
  }
}
