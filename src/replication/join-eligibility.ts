// Which replicas the controller would let into an ISR, by the metadata and its last refusal. The leader proposes no others
// (KIP-841), and the high watermark does not wait for others to join.
import type { BrokerEpoch, NodeId, Offset } from '../model/ids.ts'
import type { FollowerProgress } from './follower-progress.ts'

/** The part of a broker's metadata that decides whether it may join an ISR. */
export interface BrokerState {
  readonly brokerEpoch: BrokerEpoch
  readonly fenced: boolean
  readonly shuttingDown: boolean
}

/** The registered brokers. Immutable; a change makes a new map. */
export type BrokerStates = ReadonlyMap<NodeId, BrokerState>

/**
 * The pause before a refused change is proposed again. After INELIGIBLE_REPLICA the leader's metadata is behind the controller's,
 * usually by milliseconds. A second prevents a loop of refusals (REP-23).
 */
export const ISR_BACKOFF_MS = 1_000

export class JoinEligibility {
  #brokers: BrokerStates
  readonly #refusedUntilMs = new Map<NodeId, number>()

  constructor(brokers: BrokerStates) {
    this.#brokers = brokers
  }

  /** Takes newer metadata. A changed broker may be proposed again at once. */
  brokersChanged(brokers: BrokerStates): void {
    for (const replicaId of this.#refusedUntilMs.keys()) {
      if (!sameState(this.#brokers.get(replicaId), brokers.get(replicaId)))
        this.#refusedUntilMs.delete(replicaId)
    }
    this.#brokers = brokers
  }

  /** -1 for an unknown broker. */
  brokerEpochOf(replicaId: NodeId): BrokerEpoch {
    return this.#brokers.get(replicaId)?.brokerEpoch ?? -1
  }

  /** Whether the broker is registered, unfenced and not about to stop. */
  isActive(replicaId: NodeId): boolean {
    const broker = this.#brokers.get(replicaId)
    return broker !== undefined && !broker.fenced && !broker.shuttingDown
  }

  refused(replicaId: NodeId, nowMs: number): void {
    this.#refusedUntilMs.set(replicaId, nowMs + ISR_BACKOFF_MS)
  }

  /**
   * A follower may join if it is a voter with an undamaged log, is registered, unfenced and in the broker epoch of its last
   * fetch, and has deleted all that the leader has. Otherwise deleted records would return if it were elected (REP-44).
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
    const refusedUntilMs = this.#refusedUntilMs.get(follower.replicaId)
    return refusedUntilMs === undefined || nowMs >= refusedUntilMs
  }
}

function sameState(a: BrokerState | undefined, b: BrokerState | undefined): boolean {
  return a?.brokerEpoch === b?.brokerEpoch && a?.fenced === b?.fenced && a?.shuttingDown === b?.shuttingDown
}
