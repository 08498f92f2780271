// Limits the replication rate of replicas that a reassignment adds, at the leader or at the follower. It never throttles ISR
// members, or a replica that catches up after a restart, because producers may be waiting for those.

import type { Clock, Timer } from '../../base/clock.ts'
import { ThrottleBudget } from '../../base/throttle-budget.ts'
import { type ClusterImage, partitionOf } from '../../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../../core/metadata/reassignment.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'

export interface ReassignmentThrottleOptions {
  readonly clock: Clock
  readonly image: () => ClusterImage
  readonly bytesPerSecond: () => number | null
  /**
   * Whether this broker is a standby that has had no point yet, and so is still making its first copy. All of its replicas are then
   * throttled. The leaders cannot know this, so only the follower's side has the option.
   */
  readonly isFirstCopy?: (() => boolean) | undefined
}

export interface PartitionReplica extends TopicPartition {
  readonly replicaId: NodeId
}

type WakeableFetches = Pick<ParkedFetches, 'wakeAll'>

export class ReassignmentThrottle {
  readonly #options: ReassignmentThrottleOptions
  readonly #budget = new ThrottleBudget()
  readonly #throttledFetches = new Set<WakeableFetches>()
  #timer: Timer | null = null
  #isStopped = false

  constructor(options: ReassignmentThrottleOptions) {
    this.#options = options
  }

  /**
   * While false, no replica is throttled, and callers can skip the throttle. After the limit is removed, this stays true until the next
   * check of a replica has passed that change on to the budget.
   */
  get isOn(): boolean {
    return this.#options.bytesPerSecond() !== null || this.#budget.hasRateLimit
  }

  /** The time until the throttle lets the replica fetch again; 0 if it may now. */
  waitMs(replica: PartitionReplica): number {
    return this.#isThrottled(replica) ? this.#budget.waitMs(this.#nowMs) : 0
  }

  /** Caps the size of one response to the replica. Its first batch may exceed the cap. */
  limitBytes(replica: PartitionReplica, bytes: number): number {
    return this.#isThrottled(replica) ? Math.min(bytes, Math.floor(this.#budget.burstBytes)) : bytes
  }

  charge(replica: PartitionReplica, bytes: number): void {
    if (bytes > 0 && this.#isThrottled(replica)) this.#budget.charge(bytes, this.#nowMs)
  }

  /** Wakes the fetches once the throttle has budget again. */
  wakeLater(waiting: WakeableFetches): void {
    if (this.#isStopped) return
    this.#throttledFetches.add(waiting)
    if (this.#timer !== null) return
    const waitMs = Math.max(1, this.#budget.waitMs(this.#nowMs))
    this.#timer = this.#options.clock.setTimer(waitMs, () => this.wake())
  }

  /** Wakes all waiting fetches. Call it when the budget, the limit or the set of throttled replicas changes. */
  wake(): void {
    this.#timer?.cancel()
    this.#timer = null
    const waiting = [...this.#throttledFetches]
    this.#throttledFetches.clear()
    for (const fetches of waiting) fetches.wakeAll()
  }

  stop(): void {
    this.#isStopped = true
    this.#throttledFetches.clear()
    this.#timer?.cancel()
  }

  #isThrottled(replica: PartitionReplica): boolean {
    const bytesPerSecond = this.#options.bytesPerSecond()
    if (bytesPerSecond === null && !this.#budget.hasRateLimit) return false
    this.#budget.setRate(bytesPerSecond, this.#nowMs)
    if (bytesPerSecond === null) return false
    if (this.#options.isFirstCopy?.() === true) return true
    const partition = partitionOf(this.#options.image(), replica)
    return partition !== null && isBeingAdded(partition, replica.replicaId)
  }

  get #nowMs(): number {
    return this.#options.clock.monotonicMs()
  }
}
