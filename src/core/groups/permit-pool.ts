// Divides the concurrency limit and the rate limit of one share group among its partitions, whose leaders can be different brokers.
// It runs at the group's coordinator (ADR 87).
//
// A leader needs a permit for each job that it delivers. With the writes of its state, it reports its locked jobs and how many permits it
// has used, still keeps and wants. The response grants new permits. Waiting partitions take turns. The coordinator can grant permits only
// in a response, so when another partition's turn has come, it makes an offer: it sets permits aside, and asks that leader to report. Far
// from the limits, a leader also gets spare permits, for which no worker has a free slot yet.
//
// A permit takes one place within the concurrency limit, and one token from the rate limit's token bucket. Until it is reported as used, it
// also counts against the size of the bucket. So the burst is bounded however late a leader uses its permits.
import type { PartitionKey } from '../../model/ids.ts'
import { SHARE_PRIORITY_RATIO } from '../../model/limits.ts'
import { burstOf, type PermitGrant, type PermitReport, permitExpiryMs } from '../../model/queues/permits.ts'
import type { QueueLimits, QueueRateLimit } from '../../model/queues/queue-policy.ts'
import type { StoredPermits, StoredSharePartition } from './group-records.ts'

/**
 * How long an offer lasts before the partition is passed over. It doubles with each missed offer, so that a slow leader gets a turn too.
 */
const OFFER_MIN_MS = 250
const OFFER_MAX_MS = 8_000
const REPORT_MIN_MS = 1_000
const REPORT_MAX_MS = 10_000
/** Keeps the periodic reports of a group with many partitions near 100 a second. */
const REPORT_MS_PER_PARTITION = 10
/**
 * A partition waits until the bucket has an eighth of the burst (`steadyBurstOf`), or all that it wants, so that a high rate does not cost
 * a write per token.
 */
const GRANTS_PER_BURST = 8
/** Spare permits leave this part of a limit free, so that a worker with a free slot does not wait for them. */
const RESERVE_FRACTION = 0.25
/** A new coordinator assumes that its wall clock is this far ahead of its predecessor's. */
const CLOCK_SKEW_MS = 1_000
/** Added to a number of tokens, so that a floating-point result just below a whole number counts as that number. */
const ROUNDING_ERROR = 1e-4
const UNLIMITED = Number.POSITIVE_INFINITY

/** What the pool knows about one partition: its last report, and the permits granted in response. */
interface Account {
  lockCount: number
  /** The permits that the leader keeps. */
  unusedCount: number
  wantedCount: number
  priority: number
  /** Whether the leader's writes are so slow that its permits need a longer time to expire. */
  isSlow: boolean
  reportedAtMs: number
  /** When the partition last reported that it holds or wants permits. */
  activeAtMs: number
  /** Until when permits are set aside for the partition; null if it has had no offer since its last report. */
  offerEndMs: number | null
  offerMs: number
}

interface Times {
  readonly nowMs: number
  readonly wallMs: number
}

interface PermitDecision {
  readonly grant: PermitGrant
  /** The permits to store for the partition, which must be committed before the grant is sent; null if the stored value still holds. */
  readonly stored: StoredPermits | null
  /** The partitions whose leaders should report now, because it is their turn. */
  readonly offered: readonly PartitionKey[]
}

export class PermitPool {
  /** The partitions that hold or want permits, or did so, in the order of their turns. */
  readonly #accounts = new Map<PartitionKey, Account>()
  readonly #priorities = new PermitPriorities()
  /** The bucket has the tokens that have accrued since this time. */
  #emptyAtMs = Number.NEGATIVE_INFINITY

  constructor(
    stored: ReadonlyMap<PartitionKey, Pick<StoredSharePartition, 'permits'>>,
    { nowMs, wallMs }: Times,
  ) {
    for (const [key, { permits }] of stored) {
      if (permits === undefined) continue
      const { lockCount, unusedCount, isSlow, bucketEmptyAtMs } = permits
      const ageMs = Math.max(0, wallMs - bucketEmptyAtMs - CLOCK_SKEW_MS)
      this.#emptyAtMs = Math.max(this.#emptyAtMs, nowMs - ageMs)
      if (lockCount + unusedCount > 0)
        this.#accounts.set(key, { ...newAccount(nowMs), lockCount, unusedCount, isSlow })
    }
  }

  /**
   * Takes one leader's report, and decides how many permits it gets:
   * 1. It frees the permits of the leaders that have been silent for too long.
   * 2. It replaces the partition's account by the report. The tokens of the permits that the leader gives back go into the bucket again.
   * 3. It grants what the partition's turn yields (`neededCount`), and spares on top if the queue is far from its limits.
   * 4. It takes a token from the bucket for each granted permit.
   */
  report(
    key: PartitionKey,
    report: PermitReport,
    limits: QueueLimits,
    { nowMs, wallMs }: Times,
  ): PermitDecision {
    const { rateLimit } = limits
    const {
      lockCount,
      unusedCount,
      usedCount,
      wantedCount,
      spareCount = 0,
      priority = 0,
      isSlow = false,
    } = report
    let tokens = rateLimit === undefined ? UNLIMITED : this.#tokensAt(nowMs, rateLimit)
    // `permitExpiryMs` is a third longer than the time after which a leader without a confirmed report gives up its locks and permits.
    for (const [other, each] of this.#accounts)
      if (other !== key && nowMs - each.reportedAtMs >= permitExpiryMs(each)) this.#accounts.delete(other)
    const before = this.#accounts.get(key) ?? newAccount(nowMs)
    tokens += Math.max(0, before.unusedCount - unusedCount - usedCount)
    const offerMs = hasMissedOffer(before, nowMs)
      ? Math.min(2 * before.offerMs, OFFER_MAX_MS)
      : before.offerMs
    const account = { ...newAccount(nowMs), lockCount, unusedCount, wantedCount, offerMs, priority, isSlow }
    const isIdle = lockCount + unusedCount + wantedCount + spareCount === 0
    if (isIdle) account.activeAtMs = before.activeAtMs
    // The order of `#accounts` is the line, so deleting and setting a key sends its partition to the back. Only using or getting a permit
    // does that to a waiting partition. It keeps its place while its workers are busy, or a partition whose worker has a single slot would
    // never reach the front.
    const hasPlace = this.#accounts.has(key) && usedCount === 0
    if (!hasPlace) this.#accounts.delete(key)
    this.#accounts.set(key, account)

    const { count: neededCount, offered, missingTokens } = this.#takeTurns(key, tokens, limits, nowMs)
    const { surplus, sparesMax } = this.#spares(tokens, limits, nowMs)
    const count = neededCount + Math.max(0, Math.min(spareCount, surplus, sparesMax - unusedCount))
    // A grant sends the partition to the back. An idle one that has no place is forgotten.
    if (count > 0 || (isIdle && !hasPlace)) this.#accounts.delete(key)
    if (count > 0) {
      const counts = { lockCount, unusedCount: unusedCount + count, wantedCount: wantedCount - neededCount }
      this.#accounts.set(key, { ...newAccount(nowMs), ...counts, priority, isSlow })
      this.#priorities.onGranted(priority, neededCount)
    }
    const msPerToken = rateLimit === undefined ? 0 : rateLimit.perMs / rateLimit.max
    if (rateLimit !== undefined) this.#emptyAtMs = nowMs - (tokens - count) * msPerToken
    const bucketEmptyAtMs = Math.max(0, Math.ceil(wallMs - (nowMs - this.#emptyAtMs)))
    const isChanged =
      count > 0 ||
      lockCount !== before.lockCount ||
      unusedCount !== before.unusedCount ||
      isSlow !== before.isSlow
    return {
      grant: {
        count,
        // A leader that got nothing while others got offers reports again soon, in case they miss their offers.
        reportAfterMs:
          offered.length > 0 && count === 0 && wantedCount > 0 ? 2 * OFFER_MIN_MS : this.#reportIntervalMs,
        rateWaitMs: Math.ceil(missingTokens * msPerToken),
        sparesMax,
      },
      stored: isChanged ? { lockCount, unusedCount: unusedCount + count, isSlow, bucketEmptyAtMs } : null,
      offered,
    }
  }

  forget(key: PartitionKey): void {
    this.#accounts.delete(key)
  }

  /** Adds the tokens of the time that a test cluster has skipped. */
  skipTime(skippedMs: number): void {
    this.#emptyAtMs -= skippedMs
  }

  get #reportIntervalMs(): number {
    return Math.min(Math.max(REPORT_MIN_MS, REPORT_MS_PER_PARTITION * this.#accounts.size), REPORT_MAX_MS)
  }

  #tokensAt(nowMs: number, rateLimit: QueueRateLimit): number {
    // The limit is `max` jobs in `perMs`. The size of the bucket is the limit's `burst`, by default what the rate allows in 250 ms.
    let space = burstOf(rateLimit)
    for (const { unusedCount } of this.#accounts.values()) space -= unusedCount
    return Math.max(0, Math.min(space, ((nowMs - this.#emptyAtMs) * rateLimit.max) / rateLimit.perMs))
  }

  /**
   * `surplus` is the number of permits that are free beyond the reserve once every partition has what it wants. `sparesMax` is the number
   * of spare permits that one partition may keep.
   */
  #spares(
    tokens: number,
    limits: QueueLimits,
    nowMs: number,
  ): { readonly surplus: number; readonly sparesMax: number } {
    const activeSinceMs = nowMs - 2 * this.#reportIntervalMs
    let freeLocks = limits.concurrencyLimit ?? UNLIMITED
    let wantedCount = 0
    let activeCount = 0
    for (const account of this.#accounts.values()) {
      freeLocks -= account.lockCount + account.unusedCount
      if (account.activeAtMs < activeSinceMs) continue
      wantedCount += account.wantedCount
      activeCount++
    }
    const capacity = capacityOf(limits)
    const reserve = Math.ceil(RESERVE_FRACTION * capacity)
    const leftCount = Math.floor(Math.min(freeLocks, tokens + ROUNDING_ERROR)) - wantedCount
    return {
      surplus: leftCount - reserve,
      sparesMax: leftCount > 0 ? Math.ceil((capacity - reserve) / Math.max(1, activeCount)) : 0,
    }
  }

  /**
   * Divides what is free among the waiting partitions. `rank` splits them into at most two groups of `peers`, the most urgent and the
   * others, and says which goes first. Peers get equal shares in the order of their turns, raised to `grantMin` where they can use that
   * many.
   *
   * Only the caller can be granted its part (`count`); the others are offered theirs. If the bucket runs out before the caller is served,
   * `missingTokens` says how many tokens must accrue first.
   */
  #takeTurns(
    caller: PartitionKey,
    tokens: number,
    { concurrencyLimit = UNLIMITED, rateLimit }: QueueLimits,
    nowMs: number,
  ): { readonly count: number; readonly offered: PartitionKey[]; readonly missingTokens: number } {
    let freeLocks = concurrencyLimit
    for (const { lockCount, unusedCount } of this.#accounts.values()) freeLocks -= lockCount + unusedCount
    const waiting = [...this.#accounts].filter(
      ([, each]) => each.wantedCount > 0 && !hasMissedOffer(each, nowMs),
    )
    const burst = rateLimit === undefined ? UNLIMITED : burstOf(rateLimit)
    const grantMin = rateLimit === undefined ? 1 : Math.ceil(steadyBurstOf(rateLimit) / GRANTS_PER_BURST)
    const turns = { count: 0, offered: [] as PartitionKey[], missingTokens: 0 }
    let freeTokens = tokens + ROUNDING_ERROR
    for (const peers of this.#priorities.rank(waiting)) {
      // A partition whose members are slow must not collect the permits of the others.
      const unusedMax = Math.ceil(Math.min(concurrencyLimit, burst) / peers.length)
      for (const [index, [key, account]] of peers.entries()) {
        const countMax = Math.min(account.wantedCount, unusedMax - account.unusedCount, freeLocks)
        if (countMax <= 0) continue
        const share = Math.ceil(Math.min(freeLocks, Math.floor(freeTokens)) / (peers.length - index))
        const count = Math.min(countMax, Math.max(share, grantMin))
        freeTokens -= count
        if (freeTokens < 0) {
          if (key === caller) turns.missingTokens = -freeTokens
          continue
        }
        freeLocks -= count
        if (key === caller) turns.count = count
        else if (account.offerEndMs === null) {
          account.offerEndMs = nowMs + account.offerMs
          turns.offered.push(key)
        }
      }
    }
    return turns
  }
}

function capacityOf({ concurrencyLimit = UNLIMITED, rateLimit }: QueueLimits): number {
  return Math.min(concurrencyLimit, rateLimit === undefined ? UNLIMITED : steadyBurstOf(rateLimit))
}

/** The burst, but at most the default one. A larger burst must not make a queue at its limit deliver in larger lumps. */
function steadyBurstOf(rateLimit: QueueRateLimit): number {
  return Math.min(burstOf(rateLimit), burstOf({ max: rateLimit.max, perMs: rateLimit.perMs }))
}

function newAccount(reportedAtMs: number): Account {
  return {
    lockCount: 0,
    unusedCount: 0,
    wantedCount: 0,
    priority: 0,
    isSlow: false,
    reportedAtMs,
    activeAtMs: reportedAtMs,
    offerEndMs: null,
    offerMs: OFFER_MIN_MS,
  }
}

function hasMissedOffer({ offerEndMs }: Account, nowMs: number): boolean {
  return offerEndMs !== null && nowMs >= offerEndMs
}

type Waiting = readonly (readonly [PartitionKey, Account])[]

/**
 * Decides which partitions get permits first when a queue is at its concurrency limit or rate limit.
 *
 * Workers can give their topics priorities; a lower number is more urgent. At a limit, the workers have free slots and take any job that
 * they get, so the coordinator has to apply the priorities. As in a worker, the most urgent partitions go first, and the others together
 * get a tenth of the permits, so that they do not starve (JOB-23).
 */
class PermitPriorities {
  /**
   * How many permits the most urgent partitions got while others waited. At SHARE_PRIORITY_RATIO (9), it is the others' turn. Each permit
   * that they get then subtracts 9, so the count is negative if they have had more than their part.
   */
  #overtakenCount = 0
  /** The most urgent priority among the waiting partitions; null unless they have several priorities. */
  #first: number | null = null

  /** Splits the waiting partitions into those whose turn it is, and those that get what is left. */
  rank(waiting: Waiting): readonly Waiting[] {
    const first = waiting.reduce((min, [, { priority }]) => Math.min(min, priority), Number.POSITIVE_INFINITY)
    const others = waiting.filter(([, { priority }]) => priority > first)
    this.#first = others.length === 0 ? null : first
    if (others.length === 0) return [waiting]
    const urgent = waiting.filter(([, { priority }]) => priority === first)
    return this.#owesOthers ? [others, urgent] : [urgent, others]
  }

  /** Counts a grant; call it after `rank`. Permits that a partition got out of turn, as leftovers, do not count, which bounds the count. */
  onGranted(priority: number, count: number): void {
    if (this.#first === null) return
    if (priority === this.#first && !this.#owesOthers) this.#overtakenCount += count
    else if (priority > this.#first && this.#owesOthers) this.#overtakenCount -= count * SHARE_PRIORITY_RATIO
  }

  get #owesOthers(): boolean {
    return this.#overtakenCount >= SHARE_PRIORITY_RATIO
  }
}
