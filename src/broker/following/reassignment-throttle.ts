// Limits the replication rate of replicas that a reassignment adds, at the leader or at the follower. It never throttles ISR
// members, or a replica that catches up after a restart, because producers may be waiting for those.
//
// Two limits apply together: the broker's setting, and the throttle that the reassignment carries (ADR 21).

import type { Timer } from '../../base/clock.ts'
import { ThrottleBudget } from '../../base/pacing.ts'
import { partitionOf } from '../../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../../core/metadata/reassignment.ts'
import type { NodeId, TopicPartition } from '../../model/ids.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { ParkedFetches } from '../partition/delayed-requests.ts'

export interface PartitionReplica extends TopicPartition {
  readonly replicaId: NodeId
}

const NO_BUDGETS: readonly ThrottleBudget[] = []

export class ReassignmentThrottle {
  readonly #context: BrokerContext
  readonly #bytesPerSecond: () => number | null
  /**
   * Whether this broker is a standby (a node for disaster recovery) that is still making its first copy. All of its replicas are then
   * throttled. The leaders cannot know this, so only the follower's side has it.
   */
  readonly #isFirstCopy: (() => boolean) | undefined
  readonly #brokerBudget = new ThrottleBudget()
  /** By rate. The moves of one command have the same rate, and so share a budget, whenever each of them began. */
  readonly #moveBudgets = new Map<number, ThrottleBudget>()
  readonly #throttledFetches = new Set<ParkedFetches>()
  #timer: Timer | null = null
  #wakesAtMs = 0
  #isStopped = false

  constructor(context: BrokerContext, bytesPerSecond: () => number | null, isFirstCopy?: () => boolean) {
    this.#context = context
    this.#bytesPerSecond = bytesPerSecond
    this.#isFirstCopy = isFirstCopy
  }

  /** Drops the budgets that nothing has used lately. Returns whether a replica may still be waiting for one. */
  sweep(): boolean {
    for (const [rate, budget] of this.#moveBudgets)
      if (budget.isFull(this.#nowMs)) this.#moveBudgets.delete(rate)
    return this.#moveBudgets.size > 0 || this.#bytesPerSecond() !== null
  }

  appliesTo(replica: PartitionReplica): boolean {
    return this.#budgetsOf(replica).length > 0
  }

  /** The time until the throttle lets the replica fetch again; 0 if it may now. */
  waitMs(replica: PartitionReplica): number {
    let waitMs = 0
    for (const budget of this.#budgetsOf(replica)) waitMs = Math.max(waitMs, budget.waitMs(this.#nowMs))
    return waitMs
  }

  /** Caps the size of one response to the replica. Its first batch may exceed the cap. */
  limitBytes(replica: PartitionReplica, bytes: number): number {
    return Math.min(bytes, ...this.#budgetsOf(replica).map(({ burstBytes }) => Math.floor(burstBytes)))
  }

  charge(replica: PartitionReplica, bytes: number): void {
    for (const budget of this.#budgetsOf(replica)) budget.charge(bytes, this.#nowMs)
  }

  /** Wakes the fetches after `waitMs` at the latest. */
  wakeLater(waiting: ParkedFetches, waitMs: number): void {
    if (this.#isStopped) return
    this.#throttledFetches.add(waiting)
    const wakesAtMs = this.#nowMs + waitMs
    if (this.#timer !== null && this.#wakesAtMs <= wakesAtMs) return
    this.#timer?.cancel()
    this.#wakesAtMs = wakesAtMs
    this.#timer = this.#context.environment.clock.setTimer(waitMs, () => this.wake())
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

  #budgetsOf(replica: PartitionReplica): readonly ThrottleBudget[] {
    const partition = partitionOf(this.#context.image(), replica)
    const isAdded = partition !== null && isBeingAdded(partition, replica.replicaId)
    if (!isAdded && this.#isFirstCopy?.() !== true) return NO_BUDGETS
    this.#brokerBudget.setRate(this.#bytesPerSecond(), this.#nowMs)
    const budgets = this.#brokerBudget.hasRateLimit ? [this.#brokerBudget] : []
    const rate = isAdded ? partition.reassignment!.throttleBytesPerSecond : undefined
    if (rate === undefined) return budgets
    const budget = this.#moveBudgets.get(rate) ?? new ThrottleBudget()
    this.#moveBudgets.set(rate, budget)
    budget.setRate(rate, this.#nowMs)
    return [...budgets, budget]
  }

  get #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }
}
