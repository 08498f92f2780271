// Applies a queue's pause, its order by key, and its concurrency and rate limits to one share partition.
//
// The limits hold across all partitions, so the leader needs a permit from the coordinator for each delivery. Permits and the current
// policy travel with the writes that store the partition's state: each write reports what the partition needs, and its response grants
// permits. So this class also decides when the partition needs a write although its state has not changed.
//
// A slot is a member's capacity to start one more job. Spare permits are those beyond the free slots. With them, the next job can start
// without waiting for a write.
//
// A *queue* is a share group, and a *job* is one of its records. The *core* is the share partition's state in memory, which decides what is
// delivered. With order by key, it has an `order`, which lets only the oldest unfinished record of each key go out. The context's `turns`
// has the fetches that are *parked*, which means that they wait for records.

import { WakeTimer } from '../../base/async/deadlines.ts'
import type { ConfigMap } from '../../core/metadata/settings/topic-configs.ts'
import { HeldPermits, type PermitDemand } from '../../core/queues/held-permits.ts'
import type { SharePartition } from '../../core/queues/share-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import { hasLimits, type PermitGrant, type PermitReport } from '../../model/queues/permits.ts'
import { QUEUE_PAUSED_CONFIG } from '../../model/queues/queue-policy.ts'
import type { ShareHold } from '../../model/queues/share-state.ts'
import type { HostContext } from './share-context.ts'
import type { ShareStateWriter } from './share-state-writer.ts'

/** The interval of writes while this broker's metadata and the coordinator disagree about whether the queue is paused. */
const PAUSE_POLL_MS = 250
const NEVER = Number.POSITIVE_INFINITY

export class QueueControls {
  readonly #context: HostContext
  readonly #core: SharePartition
  readonly #stateWriter: ShareStateWriter
  readonly #timer: WakeTimer
  /** The permits that this partition holds; null if the queue has no limit, or while an earlier leader may still deliver. */
  #permits: HeldPermits | null = null
  /** The queue's configs in this broker's metadata. The policy in effect is the one that the coordinator has last sent. */
  #configs: ConfigMap | undefined
  #hasPredecessor: boolean
  #confirmedAtMs = 0
  /** The priority of the latest fetch. Under a limit, the partitions with the lowest value get permits first. */
  #priority: number | undefined
  #isStopped = false

  /** @param hasPredecessor whether an earlier leader may still deliver records. That holds until `onPredecessorStopped` is called. */
  constructor(
    context: HostContext,
    core: SharePartition,
    stateWriter: ShareStateWriter,
    hasPredecessor: boolean,
  ) {
    const { environment, image, id } = context
    this.#context = context
    this.#core = core
    this.#stateWriter = stateWriter
    this.#timer = new WakeTimer(environment.clock, () => this.update())
    this.#configs = image().groupConfigs.get(id.groupId)
    this.#hasPredecessor = hasPredecessor
    this.#followPolicy()
  }

  /**
   * Whether an accept must be stored without delay. Under key order or a concurrency limit, other records wait for that write. If
   * deliveries are stored, a crash before the write would cost the finished job an attempt.
   */
  get needsPromptWrites(): boolean {
    const { policy, persistsDeliveries } = this.#core
    const { ordersByKey, concurrencyLimit } = policy
    return persistsDeliveries || ordersByKey === true || concurrencyLimit !== undefined
  }

  /** When the rate limit is expected to allow the next delivery; null if no record waits for it. */
  get rateDueMs(): number | null {
    return this.#permits?.count === 0 ? this.#permits.rateDueMs : null
  }

  get isLimited(): boolean {
    return this.#permits !== null
  }

  /** The number of records that could be delivered now, given enough permits. */
  get readyCount(): number {
    const { readableEndOffset, hasSessions } = this.#context
    return hasSessions() ? this.#core.readyCount(readableEndOffset()) : 0
  }

  /**
   * What ready records without a permit wait for. `request`: the coordinator has yet to be asked. `turn`: it has granted less than the
   * partition wanted, because a limit is reached. null if no record waits for a permit.
   */
  get permitWait(): 'request' | 'turn' | null {
    if (this.#permits?.count !== 0 || this.readyCount === 0) return null
    return this.#permits.awaitsTurn ? 'turn' : 'request'
  }

  /** Which policy of the queue keeps the waiting records back on purpose, if any. Operators see it in the queue's description. */
  get hold(): ShareHold | undefined {
    const { readableEndOffset } = this.#context
    const core = this.#core
    if (core.policy.isPaused) return { reason: 'paused' }
    if (this.permitWait !== 'turn') return core.keyOrderHold(readableEndOffset()) ?? undefined
    const isRate = this.rateDueMs !== null || core.policy.concurrencyLimit === undefined
    return { reason: isRate ? 'rate-limit' : 'concurrency-limit' }
  }

  /**
   * Requests a write, now or by a timer, if a report about permits is due or the metadata and the core disagree about the pause. It ends
   * the share partition if its permits have expired. Call it after every change of the share partition.
   */
  update(): void {
    const { end } = this.#context
    const permits = this.#permits
    const isPauseOutdated =
      (this.#configs?.get(QUEUE_PAUSED_CONFIG) === 'true') !== (this.#core.policy.isPaused ?? false)
    if (this.#isStopped || (permits === null && !isPauseOutdated)) return
    const nowMs = this.#nowMs
    const expiresAtMs = this.#expiresAtMs
    // The coordinator has been silent for so long that it may grant this partition's locks and permits to others.
    if (nowMs >= expiresAtMs) {
      const detail = `The queue's coordinator has not responded in time, so the leader ends all locks to keep the queue's limits. Check "vltava cluster health".`
      end(new VltavaError('NOT_LEADER_OR_FOLLOWER', detail))
      return
    }
    this.#timer.arm(expiresAtMs)
    if (!this.#stateWriter.isIdle) return
    const demand = this.#demand
    this.#timer.arm(demand.untilMs)
    const writeAtMs = Math.min(
      isPauseOutdated ? this.#confirmedAtMs + PAUSE_POLL_MS : NEVER,
      permits?.nextReportMs(demand) ?? NEVER,
    )
    if (writeAtMs <= nowMs) this.#stateWriter.requestWrite()
    else this.#timer.arm(writeAtMs)
  }

  /** Returns what the write reports about permits. */
  onWriteStarted(): PermitReport | undefined {
    this.#core.order?.onWriteStarted()
    const report = this.#isStopped ? undefined : this.#permits?.report(this.#demand, this.#nowMs)
    // A report can shorten the timeout, and nothing calls `update` if its response is lost.
    if (report !== undefined) this.#timer.arm(this.#expiresAtMs)
    this.#followPolicy()
    return report && { ...report, priority: this.#priority }
  }

  /** Takes the permits that a write's response has granted. Call it once the core has the policy of that response. */
  onWriteConfirmed(grant: PermitGrant | undefined): void {
    this.#confirmedAtMs = this.#nowMs
    // This frees the keys of the finished records that the write has stored.
    this.#core.order?.onWriteConfirmed()
    if (grant !== undefined) this.#permits?.onGrant(grant, this.#confirmedAtMs)
    this.#followPolicy()
  }

  /** The core counts its `permitCount` down as it delivers records. This takes the same number from the held permits. */
  onAcquired(): void {
    const permits = this.#permits
    const { permitCount } = this.#core
    if (permits !== null && permitCount < permits.count) permits.use(permits.count - permitCount)
  }

  onFetch(priority: number | undefined): void {
    this.#priority = priority
    this.#permits?.onFetch()
  }

  /**
   * Requests permits for the free slots of a fetch. Call it for each of the fetch's partitions in order, before the fetch is parked.
   * @param slotCount the slots that the earlier partitions of the fetch cannot fill
   * @returns the slots that are left for the later partitions: 0 or less if this one fills them all, Infinity if a limit is reached
   */
  onSlotsOffered(slotCount: number): number {
    if (this.#permits === null) return slotCount
    if (slotCount > 0) this.#permits.requestNow()
    else if (this.#context.turns.freeSlots(1).count === 0) this.#permits.requestAfterOthers(this.#nowMs)
    // If a limit is reached, every partition of the fetch requests permits, and the coordinator decides whose turn it is.
    return this.permitWait === 'turn' ? Number.POSITIVE_INFINITY : slotCount - this.readyCount
  }

  /** Call when a fetch has skipped this partition for lack of permits, and used the spare ones of a later partition. */
  onPassedOver(): void {
    this.#permits?.requestSpares()
  }

  /** The coordinator has announced that it will grant permits to the next write, so this starts one. */
  onPermitsOffered(): void {
    if (this.#permits !== null) this.#stateWriter.requestWrite()
  }

  onPredecessorStopped(): void {
    this.#hasPredecessor = false
    this.#followPolicy()
  }

  onImage(): void {
    const { image, id } = this.#context
    const configs = image().groupConfigs.get(id.groupId)
    if (configs === this.#configs) return
    this.#configs = configs
    this.#stateWriter.requestWrite()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer.cancel()
  }

  get #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }

  get #expiresAtMs(): number {
    return this.#permits?.expiresAtMs(this.#lockCount) ?? NEVER
  }

  get #lockCount(): number {
    return this.#core.policy.concurrencyLimit === undefined ? 0 : this.#core.summary.acquiredCount
  }

  get #demand(): PermitDemand & { readonly untilMs: number } {
    const { turns } = this.#context
    const { readyCount } = this
    const { count: slotCount, untilMs } = turns.freeSlots(readyCount)
    return {
      lockCount: this.#lockCount,
      readyCount,
      slotCount,
      hasLastAttempts: this.#core.hasLastAttempts,
      untilMs,
    }
  }

  /**
   * Tells the core how many records it may deliver under the current policy. A queue with limits or order by key delivers none until the
   * lease of an earlier leader has ended. That leader may still use its permits, or deliver an older record of a key.
   */
  #followPolicy(): void {
    const core = this.#core
    const isLimited = hasLimits(core.policy)
    if (!isLimited) this.#permits = null
    else if (!this.#hasPredecessor) this.#permits ??= new HeldPermits(this.#nowMs)
    const mustWait = this.#hasPredecessor && (isLimited || core.order !== null)
    core.permitCount = mustWait ? 0 : (this.#permits?.count ?? Number.POSITIVE_INFINITY)
  }
}
