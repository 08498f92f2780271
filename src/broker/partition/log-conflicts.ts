// Tracks the *conflicts* of this broker's partitions: cases in which a leader lacks records of another replica that are, or may be,
// committed. A follower finds one when it refuses to truncate. A leader finds one when its disk may be an old copy, and a follower has
// a longer log. Heartbeats report the conflicts, and the controller then compares the logs and elects a leader again (ADR 92).
import { discardableBelowEpoch } from '../../core/metadata/accepted-loss.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import {
  type DivergingFollower,
  type PartitionLeader,
  UnconfirmedLog,
} from '../../core/replication/partition-leader.ts'
import {
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionOfKey,
} from '../../model/ids.ts'
import type { LogConflict } from '../../model/unclean-election.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'

/** A follower's refusal to discard its committed records from `offset` to `highWatermark`. */
interface RefusedTruncation {
  readonly leaderId: NodeId
  readonly leaderEpoch: LeaderEpoch
  readonly offset: Offset
  readonly highWatermark: Offset
}

export class LogConflicts {
  readonly #context: BrokerContext
  /** The truncations that this broker's followers have refused. Each entry lasts until the partition has its next leader. */
  readonly #refusals = new Map<PartitionKey, RefusedTruncation>()
  /** The conflicts that heartbeats report. Each entry lasts until its leader epoch ends. */
  readonly #reports = new Map<PartitionKey, LogConflict>()
  /** The unconfirmed logs: those that may be old copies, and have shared no ISR with another replica since an unclean start. */
  readonly #unconfirmed = new Map<PartitionKey, { readonly log: UnconfirmedLog; image: PartitionImage }>()

  constructor(context: BrokerContext) {
    this.#context = context
  }

  get refusals(): ReadonlyMap<PartitionKey, RefusedTruncation> {
    return this.#refusals
  }

  get reports(): readonly LogConflict[] {
    return [...this.#reports.values()]
  }

  get hasUnconfirmedLogs(): boolean {
    return [...this.#unconfirmed.values()].some(({ image }) => image.replicas.length > 1)
  }

  /** A log counts as unconfirmed only if this broker is an eligible leader replica (ELR), since it could then be elected as it is. */
  onLogOpened(key: PartitionKey, image: PartitionImage): void {
    if (this.#context.previousRun.mayBeRolledBack && image.elr.includes(this.#context.nodeId))
      this.#unconfirmed.set(key, { log: new UnconfirmedLog(), image })
  }

  /** Call before the partition takes its role from the image. */
  onImage(key: PartitionKey, image: PartitionImage): void {
    const { leader, leaderEpoch, isr } = image
    if (this.#reports.get(key)?.leaderEpoch !== leaderEpoch) this.#reports.delete(key)
    if (leader !== null && this.#refusals.get(key)?.leaderEpoch !== leaderEpoch) this.#refusals.delete(key)
    const unconfirmed = this.#unconfirmed.get(key)
    if (unconfirmed === undefined) return
    unconfirmed.image = image
    if (isr.length > 1 && isr.includes(this.#context.nodeId)) this.#unconfirmed.delete(key)
  }

  onLogDeleted(key: PartitionKey): void {
    this.#refusals.delete(key)
    this.#reports.delete(key)
    this.#unconfirmed.delete(key)
  }

  onTruncationRefused(key: PartitionKey, refusal: RefusedTruncation): void {
    const { environment, nodeId } = this.#context
    if (this.#refusals.get(key)?.leaderEpoch === refusal.leaderEpoch) return
    this.#refusals.set(key, refusal)
    const advice = 'the leader lacks committed records, which this replica keeps; see vltava cluster health'
    environment.log.error('log-conflict', { ...partitionOfKey(key), ...refusal, advice })
    this.#report(key, refusal.leaderEpoch, nodeId)
  }

  /**
   * Whether this leader holds the follower back, which means that it must not yet tell the follower to truncate. That can happen while the
   * leader's log is unconfirmed, and the follower's is longer. The conflict is then reported, and the controller ends the leader epoch to
   * compare the logs. A follower is not held back if it is *overruled*: an unclean election or a forced recovery has accepted the loss of
   * the records that it would truncate, and the follower has not been in the ISR since.
   */
  holdsBack(key: PartitionKey, leader: PartitionLeader, follower: DivergingFollower): boolean {
    const unconfirmed = this.#unconfirmed.get(key)
    if (unconfirmed === undefined) return false
    const { image, log } = unconfirmed
    const { replicaId, diverging } = follower
    const isOverruled = diverging.epoch < discardableBelowEpoch(image, replicaId)
    // A comparison never elects an observer or a standby. Such a follower protects its committed records by itself.
    const mayWin = image.replicas.includes(replicaId) && !image.observers.includes(replicaId)
    if (isOverruled || !mayWin || !log.holdsBack(follower, leader)) return false
    this.#report(key, leader.leaderEpoch, replicaId)
    return true
  }

  /** Notes a conflict for the next heartbeat. The latest follower replaces an earlier one, which may be down by now. */
  #report(key: PartitionKey, leaderEpoch: LeaderEpoch, replicaId: NodeId): void {
    const isNew = !this.#reports.has(key)
    this.#reports.set(key, { ...partitionOfKey(key), leaderEpoch, replicaId })
    if (isNew) this.#context.heartbeatNow()
  }
}
