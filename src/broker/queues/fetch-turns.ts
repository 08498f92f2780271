// Decides whose turn it is: which parked fetch of a share partition is served, how many records it may take, and with which partition a
// member's fetch begins.
//
// The fetches that are parked at one share partition are served in the order of their arrival, and only as many are woken as there are
// records, so one new record does not wake a hundred members.
//
// A watching fetch acquires nothing. Its response only notifies the member that there are records, which the member then fetches. A slot is
// a member's capacity to start one more job. Under a concurrency or rate limit, the free slots decide how many permits the partition
// requests.
//
// A fetch is *parked* while it waits for records. To *acquire* a record is to lock it for one member. A *permit* is the coordinator's
// permission to deliver one job.
import { WakeTimer } from '../../base/async/deadlines.ts'
import type { Clock } from '../../base/clock.ts'

/** A notified member may have become busy, or gone. If it has not acquired a record after this long, the next member is notified. */
const NOTIFICATION_TIMEOUT_MS = 50

export interface ParkedShareFetch {
  /** Whether it acquires nothing, and only waits until there are records. */
  readonly isWatching: boolean
  /**
   * Whether the fetch passes over as many records as watching members have been notified of. Otherwise those members would never get one.
   */
  readonly yieldsToNotified: boolean
  /**
   * Whether its `maxWaitMs` is over, so that it only waits for a read of the log, for the load of the partition's state, or for a lease: a
   * confirmed write of that state, which lets the leader deliver records for a short time.
   */
  readonly isExpired: boolean
  /** How many records its member could start. */
  readonly slotCount: number
  /** Returns whether the fetch has completed. */
  tryComplete(): boolean
}

export class FetchTurns {
  /** The members with a session at the partition. Each session adds and removes its own member (member-session.ts). */
  readonly members: Set<MemberDemand> = new Set()
  readonly #clock: Clock
  readonly #deliverableCount: () => number
  readonly #parked = new Set<ParkedShareFetch>()
  /** The members that have free slots, and are between two fetches. Kept only under a limit. */
  readonly #expected = new Map<MemberDemand, { readonly slotCount: number; readonly untilMs: number }>()
  readonly #notificationTimer: WakeTimer
  /** The number of watching fetches that have completed, and whose members are expected to acquire. */
  #notifiedCount = 0

  /** @param deliverableCount returns an upper bound of the records that members could acquire now, which the held permits limit too */
  constructor(clock: Clock, deliverableCount: () => number) {
    this.#clock = clock
    this.#deliverableCount = deliverableCount
    this.#notificationTimer = new WakeTimer(clock, () => {
      this.#notifiedCount = 0
      this.serve()
    })
  }

  add(fetch: ParkedShareFetch): void {
    this.#parked.add(fetch)
  }

  remove(fetch: ParkedShareFetch): void {
    this.#parked.delete(fetch)
  }

  /** Counts the member's free slots until `untilMs`, although it has no parked fetch. */
  expect(member: MemberDemand, slotCount: number, untilMs: number): void {
    this.#expected.set(member, { slotCount, untilMs })
  }

  stopExpecting(member: MemberDemand): void {
    this.#expected.delete(member)
  }

  /** The free slots of all members, counted up to `max`, and when the first of the counted ones expires. */
  freeSlots(max: number): { readonly count: number; readonly untilMs: number } {
    const slots = { count: 0, untilMs: Number.POSITIVE_INFINITY }
    for (const { slotCount } of this.#parked) {
      if (slots.count >= max) return slots
      slots.count += slotCount
    }
    const nowMs = this.#clock.monotonicMs()
    for (const [member, { slotCount, untilMs }] of this.#expected) {
      if (slots.count >= max) break
      if (untilMs <= nowMs) this.#expected.delete(member)
      else {
        slots.count += slotCount
        slots.untilMs = Math.min(slots.untilMs, untilMs)
      }
    }
    return slots
  }

  /** Call after a fetch has tried to acquire records. If it got any (`rangeCount` above 0), one notification counts as used. */
  onAcquired(rangeCount: number): void {
    if (this.#notifiedCount === 0) return
    // Check this even if nothing was acquired: the announced records may have turned out to wait for earlier jobs of their keys.
    if (this.#deliverableCount() === 0) this.#notifiedCount = 0
    else if (rangeCount > 0) this.#notifiedCount--
  }

  /** Tries to complete the parked fetches, oldest first, as long as records are left for them. Expired fetches are tried in any case. */
  serve(): void {
    if (this.#parked.size === 0) return
    let deliverableCount = this.#deliverableCount()
    for (const fetch of this.#parked) {
      if (!fetch.isExpired && deliverableCount <= (fetch.yieldsToNotified ? this.#notifiedCount : 0)) continue
      if (!fetch.tryComplete()) continue
      deliverableCount = this.#deliverableCount()
      if (!fetch.isWatching || deliverableCount === 0) continue
      this.#notifiedCount++
      this.#notificationTimer.arm(this.#clock.monotonicMs() + NOTIFICATION_TIMEOUT_MS)
    }
  }

  /** Call once the share partition has ended, so that its fetches report that. */
  end(): void {
    for (const fetch of this.#parked) fetch.tryComplete()
    this.#notificationTimer.cancel()
  }
}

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
 * Spreads a burst of records over the idle members of a queue. It only makes a fetch smaller and never holds one back, so a member that
 * does not come for its share costs the others some round trips at most.
 *
 * How many of the waiting records `member` may take; Infinity if no other member is idle. It may take enough to draw level with the idle
 * members in this burst, and at least an equal part of the waiting records. For example, 9 records wait, and two other members are idle.
 * `member` may take 3. If the other two have just got 6 each, and `member` none, it may take 7, which is a third of all 21.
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

/** For this long, fetches may pass over a partition that has yet to request permits, and use the spare ones of another. */
const PASS_OVER_MAX_MS = 500

/**
 * Chooses the partition with which the fetches of a queue's member (a worker) begin, so that a partition with a backlog does not starve the
 * others. The rotation moves only when a fetch delivers records. If empty fetches moved it too, then with two partitions and every second
 * fetch empty, all fetches that get records would begin with the same partition.
 *
 * In a queue with a concurrency or rate limit, each delivery needs a permit, which the partition's leader requests from the coordinator. A
 * fetch *passes over* a partition that has yet to request its permits if it takes the records of a later one instead. The rotation then
 * stays where it is.
 */
export class PartitionRotation {
  #first = 0
  #passedOverAtMs: number | null = null

  /** The position of the first partition. It only grows, so take it modulo the number of partitions. */
  get first(): number {
    return this.#first
  }

  /** False from `PASS_OVER_MAX_MS` after the first passing over until the rotation moves, so that the partition does get its turn. */
  mayPassOver(nowMs: number): boolean {
    return this.#passedOverAtMs === null || nowMs < this.#passedOverAtMs + PASS_OVER_MAX_MS
  }

  onPassedOver(nowMs: number): void {
    this.#passedOverAtMs ??= nowMs
  }

  /** @param position of the partition, counted like `first` */
  moveTo(position: number): void {
    this.#first = Math.max(this.#first, position)
    this.#passedOverAtMs = null
  }
}
