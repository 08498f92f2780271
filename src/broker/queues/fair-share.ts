// Spreads a burst of records over the idle members of a queue. It only makes a fetch smaller and never holds one back, so a member
// that does not come for its share costs the others some round trips at most.

/** A member whose wait has just ended is expected back within this time. Records that it takes this close together are one burst. */
const BURST_MS = 50

/** Whether a member is waiting for records at this broker, and how many it has just got. */
export class MemberDemand {
  /** How many of the member's fetches are parked, which means that they wait at this broker for records. */
  #parkedCount = 0
  #expectedUntilMs = Number.NEGATIVE_INFINITY
  #burstEndMs = Number.NEGATIVE_INFINITY
  #burstCount = 0

  isIdle(nowMs: number): boolean {
    return this.#parkedCount > 0 || nowMs < this.#expectedUntilMs
  }

  burstCount(nowMs: number): number {
    return nowMs < this.#burstEndMs ? this.#burstCount : 0
  }

  onParked(): void {
    this.#parkedCount++
  }

  onUnparked(nowMs: number): void {
    this.#parkedCount--
    this.#expectedUntilMs = nowMs + BURST_MS
  }

  onAcquired(count: number, nowMs: number): void {
    if (count === 0) return
    this.#burstCount = this.burstCount(nowMs) + count
    if (nowMs >= this.#burstEndMs) this.#burstEndMs = nowMs + BURST_MS
  }
}

/**
 * How many of the waiting records `member` may take; Infinity if no other member is idle. It may take enough to draw level with the idle
 * members in this burst, and at least an equal part of the waiting records.
 * For example, 9 records wait, and two other members are idle. `member` may take 3. If the other two have just got 6 each, and `member`
 * none, it may take 7, which is a third of all 21.
 */
export function fairShare(
  member: MemberDemand,
  members: Iterable<MemberDemand>,
  waitingCount: number,
  nowMs: number,
): number {
  let memberCount = 0
  let total = waitingCount
  for (const one of members) {
    if (one !== member && !one.isIdle(nowMs)) continue
    memberCount++
    total += one.burstCount(nowMs)
  }
  if (memberCount <= 1) return Number.POSITIVE_INFINITY
  return Math.ceil(Math.max(total / memberCount - member.burstCount(nowMs), waitingCount / memberCount, 1))
}
