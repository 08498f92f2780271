import type { OwnVote } from '../controller/own-vote.ts'
import {
  type ClusterImage,
  isBrokerUnfenced,
  nonObserverReplicas,
  type PartitionImage,
} from '../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../core/metadata/reassignment.ts'
import type { BrokerEpoch, NodeId } from '../model/ids.ts'

/** The roles of a ready node; null for a role that it does not have. */
export interface InSyncRoles {
  /** Its image must show this run of the broker as unfenced; an older image can still have the ISRs of the previous run. */
  readonly broker: { readonly image: Pick<ClusterImage, 'topics'> } | null
  readonly controller: { readonly ownVote: OwnVote } | null
}

/**
 * Tells a rolling restart or a replacement of disks when it may go on: once this node has its vote, and is back in the ISR of all
 * its partitions. The result then stays, because under heavy load every broker can lag on some partition, and a load balancer
 * would drop all of them at once.
 */
export class InSyncLatch {
  readonly #brokerId: NodeId
  readonly #isNewDisk: boolean
  #isVoteSettled = false
  #hasBeenInSync = false

  /** @param options.isNewDisk whether no earlier run has caught up on this data directory */
  constructor(brokerId: NodeId, options: { readonly isNewDisk: boolean }) {
    this.#brokerId = brokerId
    this.#isNewDisk = options.isNewDisk
  }

  /** Why the node is not in sync yet; null once it is. The reason names no topic, because the health endpoint needs no authentication. */
  outOfSyncReason({ broker, controller }: InSyncRoles): string | null {
    const voteReason = controller === null ? null : this.#voteReason(controller.ownVote)
    if (broker === null || this.#hasBeenInSync) return voteReason
    // Report the ISR before the vote. A broken link can delay both, and whether it delays the vote depends on where the active controller
    // is.
    const reason = this.#isrReason(broker.image) ?? voteReason
    this.#hasBeenInSync = reason === null
    return reason
  }

  /**
   * Whether the image shows the broker unfenced, and in every ISR that it must join.
   * @param brokerEpoch the last registration from this disk. An image from before it has the ISRs of the previous disk.
   */
  hasCaughtUp(image: Pick<ClusterImage, 'brokers' | 'topics'>, brokerEpoch: BrokerEpoch | null): boolean {
    const broker = image.brokers.get(this.#brokerId)
    return broker?.brokerEpoch === brokerEpoch && isBrokerUnfenced(broker) && this.#isrReason(image) === null
  }

  /**
   * Only a `pending` vote is waited for. `voter` and `removed` settle the matter; `standby` means that no vote is due now, but may be
   * later.
   */
  #voteReason(vote: OwnVote): string | null {
    if (this.#isVoteSettled) return null
    if (vote.state === 'pending') return vote.reason
    this.#isVoteSettled = vote.state !== 'standby'
    return null
  }

  #isrReason({ topics }: Pick<ClusterImage, 'topics'>): string | null {
    let missing = 0
    let leaderless = 0
    for (const { partitions } of topics.values()) {
      for (const partition of partitions) {
        if (!this.#mustJoinIsr(partition)) continue
        missing++
        if (partition.leader === null) leaderless++
      }
    }
    if (missing === 0) return null
    const reason = `the broker is not in the ISR of ${missing} ${missing === 1 ? 'partition' : 'partitions'} yet`
    return leaderless === 0
      ? reason
      : `${reason}, ${leaderless} of them without a leader to copy from; see "vltava cluster health"`
  }

  #mustJoinIsr(partition: PartitionImage): boolean {
    const { leader, replicas, isr, elr, observers, reassignment } = partition
    const brokerId = this.#brokerId
    if (!replicas.includes(brokerId) || isr.includes(brokerId) || observers.includes(brokerId)) return false
    // A replica that a reassignment adds is normally not waited for, because the original replicas still serve. A new disk does wait if the
    // partition is gaining replicas, since the original ones are then too few to lose one.
    if (reassignment !== null && isBeingAdded(partition, brokerId))
      return this.#isNewDisk && leader !== null && reassignment.target.length > reassignment.original.length
    if (leader !== null) return true
    // Nobody can join the ISR without a leader, so one lost broker would block a cold start for good. A new disk waits all the
    // same: the only records are on the other replicas, whose disks may be the next to go.
    return this.#isNewDisk && !elr.includes(brokerId) && nonObserverReplicas(partition).length > 1
  }
}
