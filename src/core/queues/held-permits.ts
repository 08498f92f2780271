// The permits of one share partition at its leader, and when it must report to the coordinator.
import type { Random } from '../../base/random.ts'
import {
  type PermitGrant,
  type PermitReport,
  reportTimeoutMs,
  SLOW_WRITE_MS,
} from '../../model/queues/permits.ts'

/** Unused permits go back after this time. It doubles while none gets used, because a slow link or read may need longer. */
const KEEP_MIN_MS = 1_000
const KEEP_MAX_MS = 8_000
/** A worker finishes its other jobs before it fetches the last attempt of an abandoned record. */
const KEEP_FOR_LAST_ATTEMPT_MS = 60_000
/** When a busy worker returns, all partitions request permits. Without jitter, the one nearest to the coordinator would always win. */
const RESUME_JITTER_MS = 50
const NEVER = Number.POSITIVE_INFINITY

export interface PermitDemand {
  /** The locks that count against a concurrency limit. */
  readonly lockCount: number
  /** The records that only lack a permit. */
  readonly readyCount: number
  readonly hasLastAttempts: boolean
}

export class HeldPermits {
  readonly #random: Random
  #count = 0
  /** Since the start of the last confirmed report. */
  #usedCount = 0
  #heldSinceMs = 0
  #keepMs = KEEP_MIN_MS
  #hasUsedAny = false
  /** NEVER after permits went unused, until a fetch shows that a member has a free slot. */
  #wantsFromMs = 0
  #sent: { readonly report: PermitReport; readonly usedCount: number; readonly atMs: number } | null = null
  /** What the coordinator knows; null before the first confirmed report. */
  #known: Omit<PermitReport, 'usedCount'> | null = null
  #expiresAtMs: number
  #isSlow = false
  #reportAtMs = 0
  #rateDueMs: number | null = null

  constructor(random: Random, nowMs: number) {
    this.#random = random
    this.#expiresAtMs = nowMs + reportTimeoutMs({ isSlow: false })
  }

  get count(): number {
    return this.#count
  }

  /** When the rate limit is expected to allow the next permit; null if the partition does not wait for that limit. */
  get rateDueMs(): number | null {
    return this.#rateDueMs
  }

  get isWanted(): boolean {
    return this.#wantsFromMs !== NEVER
  }

  use(count: number): void {
    this.#count -= count
    this.#usedCount += count
    this.#hasUsedAny = true
    this.#keepMs = KEEP_MIN_MS
  }

  /** Returns whether the partition wants permits again. */
  onFetch(nowMs: number): boolean {
    if (this.#wantsFromMs !== NEVER) return false
    this.#wantsFromMs = nowMs + this.#random.below(RESUME_JITTER_MS)
    return true
  }

  /** From this time on, the coordinator may grant the partition's locks and permits to others. */
  expiresAtMs(lockCount: number): number {
    return lockCount + this.#count === 0 ? NEVER : this.#expiresAtMs
  }

  nextReportMs(demand: PermitDemand): number {
    const known = this.#known
    if (known === null) return 0
    const { lockCount, readyCount } = demand
    const keptCount = Math.min(this.#count, readyCount)
    if (lockCount < known.lockCount || (keptCount === 0 && known.unusedCount > 0)) return 0
    return Math.min(
      readyCount > keptCount && known.wantedCount === 0 ? this.#wantsFromMs : NEVER,
      known.lockCount + known.unusedCount + known.wantedCount + lockCount > 0 ? this.#reportAtMs : NEVER,
      this.#returnAtMs(demand),
    )
  }

  /** Gives back the permits that the partition has no use for. */
  report(demand: PermitDemand, nowMs: number): PermitReport {
    const { lockCount, readyCount } = demand
    if (nowMs >= this.#returnAtMs(demand)) {
      this.#count = 0
      if (!this.#hasUsedAny) {
        this.#wantsFromMs = NEVER
        this.#keepMs = Math.min(2 * this.#keepMs, KEEP_MAX_MS)
      }
    }
    this.#count = Math.min(this.#count, readyCount)
    const report = {
      lockCount,
      unusedCount: this.#count,
      // An earlier leader may have used all of its permits.
      usedCount: this.#known === null ? Number.MAX_SAFE_INTEGER : this.#usedCount,
      wantedCount: nowMs >= this.#wantsFromMs ? readyCount - this.#count : 0,
      isSlow: this.#isSlow,
    }
    // A shorter timeout holds at the coordinator even if its response is lost.
    this.#expiresAtMs = Math.min(this.#expiresAtMs, nowMs + reportTimeoutMs(report))
    this.#sent = { report, usedCount: this.#usedCount, atMs: nowMs }
    return report
  }

  /**
   * Takes the response to the last report.
   * @param canExtend whether every broker that may become the coordinator knows the longer timeout
   */
  onGrant({ count, reportAfterMs, rateWaitMs }: PermitGrant, nowMs: number, canExtend: boolean): void {
    const { report, usedCount, atMs } = this.#sent!
    if (this.#count === 0) {
      this.#heldSinceMs = nowMs
      this.#hasUsedAny = false
    }
    this.#isSlow = canExtend && nowMs - atMs > SLOW_WRITE_MS
    // Otherwise the permits might expire before their renewal, so the next report gives them back.
    if (report.isSlow || !this.#isSlow) this.#count += count
    this.#usedCount -= usedCount
    this.#known = {
      lockCount: report.lockCount,
      unusedCount: report.unusedCount + count,
      wantedCount: report.wantedCount - count,
    }
    this.#expiresAtMs = atMs + reportTimeoutMs(report)
    this.#rateDueMs = rateWaitMs === 0 ? null : nowMs + rateWaitMs
    this.#reportAtMs = Math.min(atMs + reportAfterMs, this.#rateDueMs ?? NEVER)
  }

  #returnAtMs({ hasLastAttempts }: PermitDemand): number {
    if (this.#count === 0) return NEVER
    return this.#heldSinceMs + (hasLastAttempts ? KEEP_FOR_LAST_ATTEMPT_MS : this.#keepMs)
  }
}
