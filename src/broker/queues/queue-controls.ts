// Applies the pause, the order and the limits of a queue to one share partition. They all depend on the coordinator's responses, so
// this decides when the partition needs a write although its state has not changed.
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { ConfigMap } from '../../core/metadata/settings/topic-configs.ts'
import { HeldPermits, type PermitDemand } from '../../core/queues/held-permits.ts'
import type { SharePartition } from '../../core/queues/share-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { SLOW_PERMITS_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { hasLimits, type PermitGrant, type PermitReport } from '../../model/queues/permits.ts'
import { QUEUE_PAUSED_CONFIG } from '../../model/queues/queue-config.ts'
import type { ShareHold } from '../../model/queues/share-state.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import type { FetchTurns } from './fetch-turns.ts'
import type { ShareStateWriter } from './share-state-writer.ts'

/** While this broker's metadata and the coordinator's disagree about a pause. */
const PAUSE_POLL_MS = 250
const NEVER = Number.POSITIVE_INFINITY

export interface QueueControlsOptions extends Pick<BrokerContext, 'environment' | 'image'> {
  readonly groupId: string
  readonly core: SharePartition
  readonly stateWriter: Pick<ShareStateWriter, 'isIdle' | 'requestWrite'>
  /** Whether an earlier leader may still deliver, until `onPredecessorStopped`. */
  readonly hasPredecessor: boolean
  readonly readableEndOffset: () => Offset
  readonly hasSessions: () => boolean
  readonly turns: Pick<FetchTurns, 'freeSlots'>
  readonly onExpired: (error: VltavaError) => void
}

export class QueueControls {
  readonly #options: QueueControlsOptions
  readonly #timer: WakeTimer
  #permits: HeldPermits | null = null
  #configs: ConfigMap | undefined
  #hasPredecessor: boolean
  #confirmedAtMs = 0
  #priority: number | undefined
  #isStopped = false

  constructor(options: QueueControlsOptions) {
    const { environment, image, groupId, hasPredecessor } = options
    this.#options = options
    this.#timer = new WakeTimer(environment.clock, () => this.update())
    this.#configs = image().groupConfigs.get(groupId)
    this.#hasPredecessor = hasPredecessor
    this.#followPolicy()
  }

  /** Whether other records wait until an accept is stored, or a crash before then would cost the finished job an attempt. */
  get needsPromptWrites(): boolean {
    const { policy, persistsDeliveries } = this.#options.core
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

  /** The records that lack at most a permit. */
  get readyCount(): number {
    const { core, readableEndOffset, hasSessions } = this.#options
    return hasSessions() ? core.readyCount(readableEndOffset()) : 0
  }

  /** What ready records without a permit wait for: only a request to the coordinator, or their turn at a limit that is reached. */
  get permitWait(): 'request' | 'turn' | null {
    if (this.#permits?.count !== 0 || this.readyCount === 0) return null
    return this.#permits.awaitsTurn ? 'turn' : 'request'
  }

  get hold(): ShareHold | undefined {
    const { core, readableEndOffset } = this.#options
    if (core.policy.isPaused) return { reason: 'paused' }
    if (this.permitWait !== 'turn') return core.keyOrderHold(readableEndOffset()) ?? undefined
    const isRate = this.rateDueMs !== null || core.policy.concurrencyLimit === undefined
    return { reason: isRate ? 'rate-limit' : 'concurrency-limit' }
  }

  /** Call after every change of the share partition. */
  update(): void {
    const { core, stateWriter, onExpired } = this.#options
    const permits = this.#permits
    const isPauseOutdated =
      (this.#configs?.get(QUEUE_PAUSED_CONFIG) === 'true') !== (core.policy.isPaused ?? false)
    if (this.#isStopped || (permits === null && !isPauseOutdated)) return
    const nowMs = this.#nowMs
    const expiresAtMs = this.#expiresAtMs
    if (nowMs >= expiresAtMs) {
      const detail = `The queue's coordinator has not responded in time, so the leader ends all locks to keep the queue's limits. Check "vltava cluster health".`
      onExpired(new VltavaError('NOT_LEADER_OR_FOLLOWER', detail))
      return
    }
    this.#timer.arm(expiresAtMs)
    if (!stateWriter.isIdle) return
    const demand = this.#demand
    this.#timer.arm(demand.untilMs)
    const writeAtMs = Math.min(
      isPauseOutdated ? this.#confirmedAtMs + PAUSE_POLL_MS : NEVER,
      permits?.nextReportMs(demand) ?? NEVER,
    )
    if (writeAtMs <= nowMs) stateWriter.requestWrite()
    else this.#timer.arm(writeAtMs)
  }

  /** Returns what the write reports about permits. */
  onWriteStarted(): PermitReport | undefined {
    this.#options.core.order?.onWriteStarted()
    const report = this.#isStopped ? undefined : this.#permits?.report(this.#demand, this.#nowMs)
    // A report can shorten the timeout, and nothing calls `update` if its response is lost.
    if (report !== undefined) this.#timer.arm(this.#expiresAtMs)
    this.#followPolicy()
    return report && { ...report, priority: this.#priority }
  }

  /** Call once the core has the policy of the response. */
  onWriteConfirmed(grant: PermitGrant | undefined): void {
    this.#confirmedAtMs = this.#nowMs
    this.#options.core.order?.onWriteConfirmed()
    if (grant !== undefined) {
      const canExtend = this.#options.image().metadataVersion >= SLOW_PERMITS_METADATA_VERSION
      this.#permits?.onGrant(grant, this.#confirmedAtMs, canExtend)
    }
    this.#followPolicy()
  }

  onAcquired(): void {
    const permits = this.#permits
    const { permitCount } = this.#options.core
    if (permits !== null && permitCount < permits.count) permits.use(permits.count - permitCount)
  }

  onFetch(priority: number | undefined): void {
    this.#priority = priority
    this.#permits?.onFetch()
  }

  /**
   * Call before a fetch is parked. Returns the slots that this partition's records leave to the next ones of the fetch.
   * @param slotCount what the earlier partitions have left
   */
  onSlotsOffered(slotCount: number): number {
    if (this.#permits === null) return slotCount
    if (slotCount > 0) this.#permits.requestNow()
    else if (this.#options.turns.freeSlots(1).count === 0) this.#permits.requestAfterOthers(this.#nowMs)
    // At a limit that is reached, all join the line, and the coordinator keeps the turns.
    return this.permitWait === 'turn' ? Number.POSITIVE_INFINITY : slotCount - this.readyCount
  }

  /** A fetch has used the spare permits of a later partition. */
  onPassedOver(): void {
    this.#permits?.requestSpares()
  }

  onPermitsOffered(): void {
    if (this.#permits !== null) this.#options.stateWriter.requestWrite()
  }

  onPredecessorStopped(): void {
    this.#hasPredecessor = false
    this.#followPolicy()
  }

  onImage(): void {
    const { image, groupId, stateWriter } = this.#options
    const configs = image().groupConfigs.get(groupId)
    if (configs === this.#configs) return
    this.#configs = configs
    stateWriter.requestWrite()
  }

  stop(): void {
    this.#isStopped = true
    this.#timer.cancel()
  }

  get #nowMs(): number {
    return this.#options.environment.clock.monotonicMs()
  }

  get #expiresAtMs(): number {
    return this.#permits?.expiresAtMs(this.#lockCount) ?? NEVER
  }

  get #lockCount(): number {
    const { core } = this.#options
    return core.policy.concurrencyLimit === undefined ? 0 : core.summary.acquiredCount
  }

  get #demand(): PermitDemand & { readonly untilMs: number } {
    const { core, turns } = this.#options
    const { readyCount } = this
    const { count: slotCount, untilMs } = turns.freeSlots(readyCount)
    return {
      lockCount: this.#lockCount,
      readyCount,
      slotCount,
      hasLastAttempts: core.hasLastAttempts,
      untilMs,
    }
  }

  /** An earlier leader may still use its permits, or deliver an older record of a key. So such a queue waits for its lease to end. */
  #followPolicy(): void {
    const { core } = this.#options
    const isLimited = hasLimits(core.policy)
    if (!isLimited) this.#permits = null
    else if (!this.#hasPredecessor) this.#permits ??= new HeldPermits(this.#nowMs)
    const mustWait = this.#hasPredecessor && (isLimited || core.order !== null)
    core.permitCount = mustWait ? 0 : (this.#permits?.count ?? Number.POSITIVE_INFINITY)
  }
}
