// After an unclean start, a leader's log may be an old copy, because a disk that was restored from a snapshot of a running broker looks as
// if it had crashed. A follower with a longer log may then have committed records that the leader lacks. If the follower crashed too, it
// cannot prove that, because high watermarks are checkpointed late.
//
// So such a leader *holds back* that follower (ADR 92). It answers the fetch with a retriable error instead of telling the follower to
// truncate, and reports the conflict to the controller. The controller ends the leadership, compares the logs, and prefers a log that
// continues the leader's. Otherwise the same leader can return, in a new leader epoch.
//
// The broker keeps one `UnconfirmedLog` for such a log, until the replica is in the ISR together with another one.
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { DivergingEpoch } from './fetch-check.ts'

/**
 * A follower is held back in at most this many leader epochs, and the leader asks for one comparison in each. One is not enough, because a
 * comparison can miss a replica that is slow to report its log. If this broker leads again after that many, it assumes that the follower's
 * log does not continue the leader's, and lets the follower truncate.
 */
const COMPARISONS_MAX = 2

export interface DivergingFollower {
  readonly replicaId: NodeId
  readonly fetchOffset: Offset
  /** The leader's latest epoch that is not above the follower's last one, and the offset at which it ends in the leader's log. */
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
    // The follower's log can continue the leader's only if it is longer, and the leader has no records after the diverging epoch.
    if (diverging.endOffset !== logEndOffset || fetchOffset <= logEndOffset) return false
    const epochs = this.#heldEpochs.get(replicaId) ?? []
    if (epochs.includes(leaderEpoch)) return true
    if (epochs.length === COMPARISONS_MAX) return false
    this.#heldEpochs.set(replicaId, [...epochs, leaderEpoch])
    return true
  }
}
