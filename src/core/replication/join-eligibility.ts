// Predicts which replicas the controller would accept into the ISR (KIP-841). The leader neither proposes ineligible replicas nor
// holds back the high watermark for them.
import type { BrokerEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { FollowerProgress } from './follower-progress.ts'

export interface BrokerState {
  readonly brokerEpoch: BrokerEpoch
  readonly fenced: boolean
  readonly shuttingDown: boolean
  readonly isStandby?: true | undefined
}

/** The registered brokers. Immutable: each change creates a new map. */
export type BrokerStates = ReadonlyMap<NodeId, BrokerState>

/**
 * Backoff before a rejected ISR change is proposed again. INELIGIBLE_REPLICA means that the leader's metadata lags the
 * controller's, usually by milliseconds; the backoff prevents a retry loop (REP-23).
 */
export const ISR_BACKOFF_MS = 1_000

export class JoinEligibility {
  #brokers: BrokerStates
  readonly #backoffUntilMs = new Map<NodeId, number>()

  constructor(brokers: BrokerStates) {
    this.#brokers = brokers
  }

  /** Clears the backoff of every broker whose state changed. */
  brokersChanged(brokers: BrokerStates): void {
    for (const replicaId of this.#backoffUntilMs.keys()) {
      if (!sameState(this.#brokers.get(replicaId), brokers.get(replicaId)))
        this.#backoffUntilMs.delete(replicaId)
    }
    this.#brokers = brokers
  }

  /** The broker's epoch in the cluster metadata; -1 for an unknown broker. */
  brokerEpochOf(replicaId: NodeId): BrokerEpoch {
    return this.#brokers.get(replicaId)?.brokerEpoch ?? -1
  }

  isActive(replicaId: NodeId): boolean {
    const broker = this.#brokers.get(replicaId)
    return broker !== undefined && !broker.fenced && !broker.shuttingDown
  }

  onIsrJoinRejected(replicaId: NodeId, nowMs: number): void {
    this.#backoffUntilMs.set(replicaId, nowMs + ISR_BACKOFF_MS)
  }

  /**
   * A follower may join the ISR if it is not an observer, its log is not corrupt, its broker is active in the epoch of its last
   * fetch, and its log start offset has reached the leader's (or electing it could resurrect deleted records, REP-44).
   */
  mayJoin(
    follower: FollowerProgress,
    leader: { readonly logStartOffset: Offset; readonly nowMs: number },
  ): boolean {
    const { nowMs } = leader
    if (follower.isObserver || follower.isDamaged) return false
    if (follower.logStartOffset < leader.logStartOffset) return false
    if (!this.isActive(follower.replicaId)) return false
    if (this.brokerEpochOf(follower.replicaId) !== follower.brokerEpoch) return false
    const backoffUntilMs = this.#backoffUntilMs.get(follower.replicaId)
    return backoffUntilMs === undefined || nowMs >= backoffUntilMs
  }
}

function sameState(a: BrokerState | undefined, b: BrokerState | undefined): boolean {
  return a?.brokerEpoch === b?.brokerEpoch && a?.fenced === b?.fenced && a?.shuttingDown === b?.shuttingDown
}
