// The permits that the leader of one share partition holds. In a queue with a concurrency limit or a rate limit, a leader needs a permit
// from the group's coordinator for each job that it delivers (ADR 87).
//
// The leader sends a report with a write of its state: how many jobs are locked, and how many permits it has used, keeps and wants. The
// response grants new permits. This class decides when a report is due and what it says:
// - The leader wants a permit for each ready record for which a worker has a free slot, that is, room to run another job.
// - Far from the limits, it may also keep spare permits, for slots that are not free yet.
// - It gives back permits that stay unused. Without a confirmed report, its locks and permits expire.
//
// A last attempt is the final delivery of a record that may have crashed its worker. A worker runs it alone.
//
// A *queue* is a share group, and a *job* is one of its records. A job is *locked* from its delivery until its worker acknowledges it, or
// the lock ends. *Writes* store the share partition's state at the coordinator.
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
/**
 * If the other partitions of a fetch can fill its slots, a partition lets them request permits first, and waits at least this long.
 * Otherwise the partition with the quickest writes would always win.
 */
const YIELD_MIN_MS = 50
const NEVER = Number.POSITIVE_INFINITY

export interface PermitDemand {
  /** The locks that count against a concurrency limit. */
  readonly lockCount: number
  /** The records that only lack a permit. */
  readonly readyCount: number
  /** The free slots of the members that fetch from the partition. */
  readonly slotCount: number
  readonly hasLastAttempts: boolean
}

export class HeldPermits {
  /** The permits that were granted, and are neither used nor given back. */
  #count = 0
  /** The permits used since the start of the last confirmed report. */
  #usedCount = 0
  #heldSinceMs = 0
  #keepMs = KEEP_MIN_MS
  /** How long the last report took to be confirmed. */
  #writeMs = 0
  /**
   * From when the partition may ask for permits. It is NEVER after permits went unused, until a fetch shows that a member has a free slot.
   */
  #wantsFromMs = 0
  /** The last report that was built, to which the next `onGrant` responds. */
  #sent: { readonly report: PermitReport; readonly usedCount: number; readonly atMs: number } | null = null
  /** What the coordinator knows; null before the first confirmed report. */
  #lastConfirmed: Omit<PermitReport, 'usedCount'> | null = null
  #expiresAtMs: number
  /** Whether the last write was so slow that the next report asks for a longer timeout. */
  #isSlow = false
  /** The spare permits that the coordinator lets this partition keep; 0 near a limit. */
  #sparesMax = 0
  #wantsSpares = false
  #reportAtMs = 0
  #rateDueMs: number | null = null

  constructor(nowMs: number) {
    this.#expiresAtMs = nowMs + reportTimeoutMs({ isSlow: false })
  }

  get count(): number {
    return this.#count
  }

  /** When the rate limit is expected to allow the next permit; null if the partition does not wait for that limit. */
  get rateDueMs(): number | null {
    return this.#rateDueMs
  }

  /** Whether the coordinator has granted less than the partition wanted. */
  get awaitsTurn(): boolean {
    return this.#lastConfirmed !== null && this.#lastConfirmed.wantedCount > 0
  }

  use(count: number): void {
    this.#count -= count
    this.#usedCount += count
    this.#keepMs = KEEP_MIN_MS
  }

  onFetch(): void {
    if (this.#wantsFromMs === NEVER) this.#wantsFromMs = 0
  }

  /** Makes a report due at once, which asks for spare permits. Call when a fetch has skipped this partition for lack of permits. */
  requestSpares(): void {
    this.#wantsSpares = true
  }

  requestNow(): void {
    this.#wantsFromMs = 0
  }

  /**
   * Delays the next request, so that the other partitions of a fetch can finish a write in flight and then make their own. A partition that
   * already awaits its turn is not delayed, and keeps its place.
   */
  requestAfterOthers(nowMs: number): void {
    if (!this.awaitsTurn) this.#wantsFromMs = nowMs + Math.min(YIELD_MIN_MS + 2 * this.#writeMs, KEEP_MIN_MS)
  }

  /** From this time on, the coordinator may grant the partition's locks and permits to others. */
  expiresAtMs(lockCount: number): number {
    return lockCount + this.#count === 0 ? NEVER : this.#expiresAtMs
  }

  /** When the next report is due: 0 for at once, and Infinity if none is needed. */
  nextReportMs(demand: PermitDemand): number {
    const known = this.#lastConfirmed
    if (known === null || this.#wantsSpares) return 0
    const { lockCount } = demand
    const keptCount = this.#keptCount(demand)
    // Report at once what other partitions could use: locks that have ended, and permits that this one no longer keeps.
    if (lockCount < known.lockCount || (keptCount === 0 && known.unusedCount > 0)) return 0
    // Refill the spares once more than half of the permits are gone, and more records are ready than permits are left.
    const isRunningLow = 2 * this.#count < known.unusedCount && demand.readyCount > this.#count
    if (this.#sparesMax > 0 && isRunningLow) return 0
    // Give back a surplus at once. Up to twice `sparesMax` is tolerated, which saves a write whenever that allowance shrinks a little.
    if (this.#count > neededCount(demand) + 2 * this.#sparesMax) return 0
    return Math.min(
      // Permits are missing, and the coordinator has no open request for them.
      neededCount(demand) > keptCount && known.wantedCount === 0 ? this.#wantsFromMs : NEVER,
      // Locks, permits or an open request need their periodic renewal.
      known.lockCount + known.unusedCount + known.wantedCount + lockCount > 0 ? this.#reportAtMs : NEVER,
      this.#returnAtMs(demand),
    )
  }

  /** Builds the next report, which gives back the permits that the partition has no use for. Pass the response to `onGrant`. */
  report(demand: PermitDemand, nowMs: number): PermitReport {
    const { lockCount, readyCount } = demand
    if (nowMs >= this.#returnAtMs(demand)) {
      this.#count = 0
      if (neededCount(demand) > 0) {
        // Permits went unused although they seemed needed, so ask for no more until the next fetch. Spares are exempt: they may expire just
        // as a fetch arrives, which says nothing about its member.
        if (this.#sparesMax === 0) this.#wantsFromMs = NEVER
        this.#keepMs = Math.min(2 * this.#keepMs, KEEP_MAX_MS)
      }
    }
    this.#count = this.#keptCount(demand)
    const wantedCount = nowMs >= this.#wantsFromMs ? Math.max(0, neededCount(demand) - this.#count) : 0
    // With spare permits, quick jobs do not wait for a write each.
    const isActive = this.#wantsSpares || wantedCount + this.#usedCount > 0
    const report = {
      lockCount,
      unusedCount: this.#count,
      // The first report counts every permit as used, because an earlier leader may have used all of its permits.
      usedCount: this.#lastConfirmed === null ? Number.MAX_SAFE_INTEGER : this.#usedCount,
      wantedCount,
      // Spares are requested for all ready records that neither a held nor a wanted permit covers.
      spareCount: isActive ? readyCount - this.#count - wantedCount : 0,
      isSlow: this.#isSlow,
    }
    // If this report shortens the timeout, the coordinator applies that even if its response is lost.
    this.#expiresAtMs = Math.min(this.#expiresAtMs, nowMs + reportTimeoutMs(report))
    this.#sent = { report, usedCount: this.#usedCount, atMs: nowMs }
    return report
  }

  /** Takes the response to the last report. */
  onGrant({ count, reportAfterMs, rateWaitMs, sparesMax = 0 }: PermitGrant, nowMs: number): void {
    const { report, usedCount, atMs } = this.#sent!
    if (this.#count === 0 || this.#usedCount > 0) this.#heldSinceMs = nowMs
    this.#writeMs = nowMs - atMs
    this.#isSlow = this.#writeMs > SLOW_WRITE_MS
    // If this write was slow, but its report did not ask for the longer timeout, the new permits might expire before their renewal. They
    // are not taken then, and the next report gives them back.
    if (report.isSlow || !this.#isSlow) this.#count += count
    this.#usedCount -= usedCount
    this.#sparesMax = sparesMax
    this.#wantsSpares = false
    this.#lastConfirmed = {
      lockCount: report.lockCount,
      unusedCount: report.unusedCount + count,
      wantedCount: Math.max(0, report.wantedCount - count),
    }
    this.#expiresAtMs = atMs + reportTimeoutMs(report)
    this.#rateDueMs = rateWaitMs === 0 ? null : nowMs + rateWaitMs
    this.#reportAtMs = Math.min(atMs + reportAfterMs, this.#rateDueMs ?? NEVER)
  }

  /** The permits that the next report keeps: those that are needed now plus the spares, but no more than there are ready records. */
  #keptCount(demand: PermitDemand): number {
    return Math.min(this.#count, demand.readyCount, neededCount(demand) + this.#sparesMax)
  }

  /** When the permits must be given back because none has been used; NEVER if there are none, or some were used. */
  #returnAtMs({ hasLastAttempts }: PermitDemand): number {
    if (this.#count === 0 || this.#usedCount > 0) return NEVER
    return this.#heldSinceMs + (hasLastAttempts ? KEEP_FOR_LAST_ATTEMPT_MS : this.#keepMs)
  }
}

/** The permits that the partition can use now. A last attempt needs one without a free slot, while a member finishes its other jobs. */
function neededCount({ readyCount, slotCount, hasLastAttempts }: PermitDemand): number {
  return Math.min(readyCount, slotCount + (hasLastAttempts ? 1 : 0))
}
