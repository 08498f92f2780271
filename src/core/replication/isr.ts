// The leader's ISR state machine: the committed ISR plus at most one pending change. The high watermark waits for the maximal
// ISR, which includes both pending additions and pending removals, because the controller may have committed the change before
// the leader learns of it (REP-18, REP-19). test/core/replication/isr.test.ts lists all transitions.
import { assert, unreachable } from '../../base/assert.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch } from '../../model/ids.ts'

interface IsrMember {
  readonly replicaId: NodeId
  /** The member's broker epoch as known to the leader. The controller rejects the change if it is stale. */
  readonly brokerEpoch: BrokerEpoch
}

/** An ISR change for an AlterPartition request. Responses are matched by object identity. */
export interface IsrProposal {
  readonly leaderEpoch: LeaderEpoch
  /** The partition epoch that the proposal is based on. The controller rejects the change if it is stale. */
  readonly partitionEpoch: PartitionEpoch
  readonly isr: readonly IsrMember[]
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

interface IsrStateBase {
  readonly partitionEpoch: PartitionEpoch
  /** The committed ISR. Its size is compared with min.insync.replicas. */
  readonly isr: readonly NodeId[]
  /** A record is committed once all of these replicas have it. A superset of every ISR the controller may have committed. */
  readonly maximalIsr: readonly NodeId[]
}

export interface CommittedIsr extends IsrStateBase {
  readonly kind: 'committed'
}

export interface PendingIsr extends IsrStateBase {
  readonly kind: 'pending-expand' | 'pending-shrink' | 'pending-sync'
  readonly proposal: IsrProposal
}

export type IsrState = CommittedIsr | PendingIsr

/**
 * How the leader handles the response to a proposal:
 * `ignored`: the state changed meanwhile, or the response is for another epoch.
 * `rolled-back`: the change was not applied, and may be proposed again later.
 * `awaiting-metadata`: the leader's state is stale, and newer metadata will correct it.
 * `send-again`: the outcome is unknown, so the proposal is retried.
 */
export type ResponseOutcome = 'ignored' | 'committed' | 'rolled-back' | 'awaiting-metadata' | 'send-again'

export function committedIsr(partitionEpoch: PartitionEpoch, isr: readonly NodeId[]): CommittedIsr {
  return { kind: 'committed', partitionEpoch, isr, maximalIsr: isr }
}

/** No other proposal may be pending: with two changes in flight, the maximal ISR could miss a member. */
export function propose(state: IsrState, proposal: IsrProposal): PendingIsr {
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
