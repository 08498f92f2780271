// After an unclean start, a leader's log may be an old copy, because a restored snapshot of a running broker looks like a crash.
// Followers that crashed too cannot prove that their longer logs are committed, because high watermarks are checkpointed late. So such
// a leader *holds back* a follower with a longer log: it lets the controller compare the logs before the follower may truncate (ADR 92).
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { DivergingEpoch } from './fetch-check.ts'

/** A comparison can miss a slow replica. If this many have kept the leader, the follower's log does not continue its own. */
const COMPARISONS_MAX = 2

export interface DivergingFollower {
  readonly replicaId: NodeId
  readonly fetchOffset: Offset
  readonly diverging: DivergingEpoch
}

export class UnconfirmedLog {
  /** The leader epochs in which each follower was held back. */
  readonly #heldEpochs = new Map<NodeId, readonly LeaderEpoch[]>()

  /** Whether the follower must wait for a comparison, because its log may continue this one. */
  holdsBack(
    { replicaId, fetchOffset, diverging }: DivergingFollower,
    { leaderEpoch, logEndOffset }: { readonly leaderEpoch: LeaderEpoch; readonly logEndOffset: Offset },
  ): boolean {
    if (diverging.endOffset !== logEndOffset || fetchOffset <= logEndOffset) return false
    const epochs = this.#heldEpochs.get(replicaId) ?? []
    if (epochs.includes(leaderEpoch)) return true
    if (epochs.length === COMPARISONS_MAX) return false
    this.#heldEpochs.set(replicaId, [...epochs, leaderEpoch])
    return true
  }
}
