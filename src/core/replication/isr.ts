// How a partition's leader manages its in-sync replicas: which followers a commit waits for, and which changes of the ISR to propose to the
// controller. `IsrManager` decides both from the `IsrState`, and from the `FollowerProgress` of each follower.
// A `propose…` method returns the request that the caller must send, and makes it the one pending change; null means that none is due. The
// change ends with the controller's response (`onProposalResponse`), or with newer metadata (`onIsrCommitted`).
//
// The *maximal ISR* is the committed ISR plus the replicas that are proposed for it. A follower's *replicated offset* is how far it has
// fsynced the log, or written it if flush.messages is above 1. `synced` is the metadata's note that every ISR member has fsynced all
// committed records.
//
// An *observer* is a replica that never joins the ISR, and a *standby* is a node that fetches without being a replica. A *sidelined* broker
// leaves its work to others, because its disk is much worse than theirs.
import { assert, unreachable } from '../../base/assert.ts'
import type { ErrorName } from '../../model/errors.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch } from '../../model/ids.ts'
import { type DiskFault, faultRank } from '../../model/vitals.ts'

/**
 * The high watermark waits for a replica outside the ISR that was caught up within this time (Kafka's
 * shouldWaitForReplicaToJoinIsr). Otherwise a follower under constant load would stay one fsync behind and never join. Kafka
 * waits up to replica.lag.time.max.ms; one second is enough unless the follower is slow, and limits the delay caused by a stopped follower.
 */
export const ISR_JOIN_WAIT_MAX_MS = 1_000

/**
 * Backoff before a rejected ISR change is proposed again. INELIGIBLE_REPLICA means that the leader's metadata lags the
 * controller's, usually by milliseconds; the backoff prevents a retry loop (REP-23).
 */
export const ISR_BACKOFF_MS = 1_000

/** The maximum length of an ISR change's `reason` field in the metadata log. */
const REASON_CHARACTERS_MAX = 300

export interface BrokerState {
  readonly brokerEpoch: BrokerEpoch
  readonly fenced: boolean
  readonly shuttingDown: boolean
  readonly isStandby?: true | undefined
}

/** The registered brokers. Immutable: each change creates a new map. */
export type BrokerStates = ReadonlyMap<NodeId, BrokerState>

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

interface LeaderLogSnapshot extends LeaderLogEnd {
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
  readonly #followerHealth: FollowerHealth
  #brokers: BrokerStates
  #state: IsrState
  #areCommittedRecordsFsynced: boolean
  #lagTimeMaxMs: number
  readonly #joinBackoffUntilMs = new Map<NodeId, number>()
  #shrinkBackoffUntilMs = Number.NEGATIVE_INFINITY
  #fsyncProposalBackoffUntilMs = Number.NEGATIVE_INFINITY

  /** `followers` are all replicas except the leader. This class updates their broker epochs and ISR membership. */
  constructor(options: IsrManagerOptions, followers: readonly FollowerProgress[]) {
    this.#options = options
    this.#followers = followers
    this.#brokers = options.brokers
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

  /** Clears the backoff of every broker whose state changed. */
  brokersChanged(brokers: BrokerStates): void {
    for (const replicaId of this.#joinBackoffUntilMs.keys()) {
      if (!sameState(this.#brokers.get(replicaId), brokers.get(replicaId)))
        this.#joinBackoffUntilMs.delete(replicaId)
    }
    this.#brokers = brokers
    this.#updateBrokerEpochs()
  }

  isStandby(brokerId: NodeId): boolean {
    return this.#brokers.get(brokerId)?.isStandby === true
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
  isIdle({ logEndOffset }: LeaderLogSnapshot, mayBeUnsynced: boolean): boolean {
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
    const reason =
      `replica ${follower.replicaId} holds all below ${follower.replicatedOffset}; ` +
      `high watermark ${leader.highWatermark}, leader epoch began at ${leader.leaderEpochStartOffset}`
    return this.#propose('expand', [...this.#state.isr, follower.replicaId], reason)
  }

  /** The ISR members behind the log end, which hold back the high watermark. */
  membersBehind({ logEndOffset }: LeaderLogSnapshot): readonly FollowerProgress[] {
    const { isr } = this.#state
    return this.#followers.filter(
      ({ replicaId, replicatedOffset }) => replicatedOffset < logEndOffset && isr.includes(replicaId),
    )
  }

  /** The synchronous replicas outside the ISR whose brokers are active, and which should therefore rejoin. */
  get rejoinCandidates(): readonly FollowerProgress[] {
    const { isr } = this.#state
    return this.#followers.filter(
      ({ replicaId, isObserver }) => !isObserver && !isr.includes(replicaId) && this.#isActive(replicaId),
    )
  }

  /**
   * Proposes removing members that have lagged for longer than replica.lag.time.max.ms. A member that is behind, and is down or has a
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
    // If the ISR cannot spare all of them, only those leave that have exceeded replica.lag.time.max.ms.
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
    const staying = isr.filter((id) => !leaving.some((follower) => follower.replicaId === id))
    return this.#propose('shrink', staying, reasons.join('; '))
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
    return this.#propose('sync', isr, `every member of the ISR has fsynced all below ${committedBelow}`)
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
  #isNeededInIsr(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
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
    if (!this.#isEligible(follower, leader)) return false
    if (this.#faultRank(follower) > 0 && !this.#isNeededInIsr(follower, leader)) return false
    if (!this.#followerHealth.isDiskFull(follower.replicaId)) return true
    return leader.isBelowMinIsr && follower.replicatedOffset >= leader.logEndOffset
  }

  /**
   * Predicts whether the controller would accept the follower into the ISR (KIP-841). The leader neither proposes another one, nor holds
   * back the high watermark for it. The follower must not be an observer or have a corrupt log, and its broker must be active in the epoch
   * of its last fetch. Its log start offset must have reached the leader's, or electing it could resurrect deleted records (REP-44).
   */
  #isEligible(follower: FollowerProgress, leader: LeaderLogSnapshot): boolean {
    if (follower.isObserver || follower.isDamaged) return false
    if (follower.logStartOffset < leader.logStartOffset) return false
    if (!this.#isActive(follower.replicaId)) return false
    if (this.#brokers.get(follower.replicaId)?.brokerEpoch !== follower.brokerEpoch) return false
    const backoffUntilMs = this.#joinBackoffUntilMs.get(follower.replicaId)
    return backoffUntilMs === undefined || leader.nowMs >= backoffUntilMs
  }

  #isActive(replicaId: NodeId): boolean {
    const broker = this.#brokers.get(replicaId)
    return broker !== undefined && !broker.fenced && !broker.shuttingDown
  }

  /** Proposes an ISR change; null while the metadata has not yet delivered the broker epoch of every member. */
  #propose(change: IsrProposal['change'], members: readonly NodeId[], reason: string): IsrProposal | null {
    const isr = members.map((replicaId) => ({ replicaId, brokerEpoch: this.#brokerEpochOf(replicaId) }))
    if (isr.some((member) => member.brokerEpoch === UNKNOWN)) return null
    const proposal: IsrProposal = {
      leaderEpoch: this.#options.leaderEpoch,
      partitionEpoch: this.#state.partitionEpoch,
      isr,
      change,
      reason: reason.slice(0, REASON_CHARACTERS_MAX),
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
      if (!this.#state.isr.includes(replicaId))
        this.#joinBackoffUntilMs.set(replicaId, nowMs + ISR_BACKOFF_MS)
    }
  }

  #brokerEpochOf(replicaId: NodeId): BrokerEpoch {
    if (replicaId === this.#options.brokerId) return this.#options.brokerEpoch
    return this.#followers.find((follower) => follower.replicaId === replicaId)?.brokerEpoch ?? UNKNOWN
  }

  #updateBrokerEpochs(): void {
    for (const follower of this.#followers) {
      follower.updateBrokerEpoch(this.#brokers.get(follower.replicaId)?.brokerEpoch ?? UNKNOWN)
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

function sameState(a: BrokerState | undefined, b: BrokerState | undefined): boolean {
  return a?.brokerEpoch === b?.brokerEpoch && a?.fenced === b?.fenced && a?.shuttingDown === b?.shuttingDown
}

/**
 * The leader's ISR state machine: the committed ISR plus at most one pending change. It is `committed` while no proposal is open. The high
 * watermark waits for the maximal ISR, which includes both pending additions and pending removals, because the controller may have
 * committed the change before the leader learns of it (REP-18, REP-19). test/core/replication/isr.test.ts lists all transitions.
 */
export type IsrState = {
  readonly partitionEpoch: PartitionEpoch
  /** The committed ISR. Its size is compared with min.insync.replicas. */
  readonly isr: readonly NodeId[]
  /** A record is committed once all of these replicas have it. A superset of every ISR the controller may have committed. */
  readonly maximalIsr: readonly NodeId[]
} & (
  | { readonly kind: 'committed' }
  | { readonly kind: 'pending-expand' | 'pending-shrink' | 'pending-sync'; readonly proposal: IsrProposal }
)

/** An ISR change for an AlterPartition request. Responses are matched by object identity. */
export interface IsrProposal {
  readonly leaderEpoch: LeaderEpoch
  /** The partition epoch that the proposal is based on. The controller rejects the change if it is stale. */
  readonly partitionEpoch: PartitionEpoch
  /** Each member with its broker epoch as known to the leader. The controller rejects the change if one of those is stale. */
  readonly isr: readonly { readonly replicaId: NodeId; readonly brokerEpoch: BrokerEpoch }[]
  /** `sync` leaves the ISR unchanged, and records that every member has fsynced all committed records. */
  readonly change: 'expand' | 'shrink' | 'sync'
  /** Human-readable reason, stored in the metadata log; at most 300 characters. */
  readonly reason: string
}

/** A committed ISR, from the metadata log or from the controller's response to a proposal. */
export interface IsrCommit {
  readonly leaderEpoch: LeaderEpoch
  readonly partitionEpoch: PartitionEpoch
  readonly isr: readonly NodeId[]
  /** Whether the ISR is known to have fsynced all committed records, which flush.messages > 1 invalidates. Default true. */
  readonly synced?: boolean
}

/** The controller's response, or a request error such as REQUEST_TIMED_OUT. */
export type IsrResponse =
  | ({ readonly kind: 'committed' } & IsrCommit)
  | { readonly kind: 'error'; readonly code: ErrorName }

export interface ProposalResponse {
  readonly proposal: IsrProposal
  readonly result: IsrResponse
}

/**
 * How the leader handles the response to a proposal:
 * `ignored`: the state changed meanwhile, or the response is for another epoch.
 * `rolled-back`: the change was not applied, and may be proposed again later.
 * `awaiting-metadata`: the leader's state is stale, and newer metadata will correct it.
 * `send-again`: the outcome is unknown, so the proposal is retried.
 */
export type ResponseOutcome = 'ignored' | 'committed' | 'rolled-back' | 'awaiting-metadata' | 'send-again'

export function committedIsr(partitionEpoch: PartitionEpoch, isr: readonly NodeId[]): IsrState {
  return { kind: 'committed', partitionEpoch, isr, maximalIsr: isr }
}

/** No other proposal may be pending: with two changes in flight, the maximal ISR could miss a member. */
export function propose(state: IsrState, proposal: IsrProposal): IsrState {
  assert(state.kind === 'committed', 'only one ISR change may be in flight')
  assert(proposal.partitionEpoch === state.partitionEpoch, 'an ISR change must build on the committed state')
  const proposed = proposal.isr.map((member) => member.replicaId)
  switch (proposal.change) {
    case 'expand':
      assert(
        state.isr.every((id) => proposed.includes(id)),
        'an expansion must not remove a member',
      )
      return { ...state, kind: 'pending-expand', maximalIsr: proposed, proposal }
    case 'shrink':
      assert(
        proposed.every((id) => state.isr.includes(id)),
        'a shrink must not add a member',
      )
      return { ...state, kind: 'pending-shrink', maximalIsr: state.isr, proposal }
    case 'sync':
      assert(
        proposed.length === state.isr.length && proposed.every((id) => state.isr.includes(id)),
        'a sync must not change the members',
      )
      return { ...state, kind: 'pending-sync', proposal }
    default:
      return unreachable(proposal.change)
  }
}

/**
 * Applies a committed ISR from the metadata log, or returns `state` itself if it is not newer. The caller has checked the leader
 * epoch. A newer partition epoch also clears a pending proposal, which the controller would reject as stale.
 */
export function applyCommitted(state: IsrState, commit: IsrCommit): IsrState {
  return commit.partitionEpoch > state.partitionEpoch
    ? committedIsr(commit.partitionEpoch, commit.isr)
    : state
}

export function applyResponse(
  state: IsrState,
  response: ProposalResponse,
): { readonly state: IsrState; readonly outcome: ResponseOutcome } {
  const { proposal, result } = response
  if (state.kind === 'committed' || state.proposal !== proposal) return { state, outcome: 'ignored' }
  if (result.kind === 'committed') {
    const isOurs =
      result.leaderEpoch === proposal.leaderEpoch && result.partitionEpoch >= state.partitionEpoch
    if (!isOurs) return { state, outcome: 'ignored' }
    return { state: committedIsr(result.partitionEpoch, result.isr), outcome: 'committed' }
  }
  switch (result.code) {
    case 'INELIGIBLE_REPLICA':
    case 'OPERATION_NOT_ATTEMPTED':
      return { state: committedIsr(state.partitionEpoch, state.isr), outcome: 'rolled-back' }
    case 'UNKNOWN_TOPIC_OR_PARTITION':
    case 'UNKNOWN_TOPIC_ID':
    case 'FENCED_LEADER_EPOCH':
    case 'INVALID_UPDATE_VERSION':
    case 'INVALID_REQUEST':
    case 'NEW_LEADER_ELECTED':
      return { state, outcome: 'awaiting-metadata' }
    default:
      return { state, outcome: 'send-again' }
  }
}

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
 * What a leader knows about one follower within one leader epoch: how much of the log it has stored, and when it was last caught up.
 * Offsets reset to UNKNOWN when the follower's broker epoch changes, since a restarted broker may have lost data (REP-17, REP-24, REP-25).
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
    fetch: { readonly fetchOffset: Offset; readonly flushedOffset: Offset; readonly logStartOffset?: Offset },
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

  /**
   * A follower at the log end is caught up now. One that has only reached its target was caught up when that was set, and ends a catch-up
   * round. In both cases, and if there is no target yet, the current log end becomes the target.
   */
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
