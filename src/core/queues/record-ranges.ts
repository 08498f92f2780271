// The unfinished records of a share partition, as ascending ranges of offsets whose records are in the same state. Finished records have no
// entry, so one slow record costs one range however many records finish after it.
//
// A record is `available` for delivery, `acquired` (locked) by a member, in `backoff` before a retry, or `archiving`: it has failed for
// good, and waits until its dead letter is written.
import type { Offset } from '../../model/ids.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'

export interface OffsetRange {
  readonly firstOffset: Offset
  /** Inclusive. */
  readonly lastOffset: Offset
}

export type RecordState = 'available' | 'acquired' | 'backoff' | 'archiving'

interface RecordLock {
  readonly memberId: string
  readonly lockId: number
  /** As reported to the member, which plans its renewals by it. */
  readonly durationMs: number
  /** What each record counts against the member's limit of abandoned records, which may have crashed a worker (`weightOf`). */
  readonly weight: number
  /** Set if the jobs were cancelled while they ran. The records are already stored as finished, and are dropped when this lock ends. */
  readonly isCancelled?: true
}

export interface RecordRange extends OffsetRange {
  readonly state: RecordState
  /** Includes the delivery in progress. */
  readonly deliveryCount: number
  /** Whether the last finished delivery ended without an acknowledgement, as when a record kills its worker. */
  readonly wasAbandoned: boolean
  /** When the lock expires or the backoff ends, by the monotonic clock. 0 in other states, and while a delivery waits to be stored. */
  readonly dueMs: number
  readonly lock: RecordLock | null
  /** Set in the state `archiving`. */
  readonly reason: FailureReason | null
}

/** Returns the range with the same offsets in its next state, or null once its records are finished. */
export type RangeChange = (range: RecordRange) => RecordRange | null

export function lengthOf({ firstOffset, lastOffset }: OffsetRange): number {
  return lastOffset - firstOffset + 1
}

export class RecordRanges {
  /** Called by `update` for each part that it changes, before `all` shows the change. */
  observer: { onRangeChange(before: RecordRange, after: RecordRange | null): void } | null = null
  readonly #recordCounts = { available: 0, acquired: 0, backoff: 0, archiving: 0 }
  readonly #rangeCounts = { available: 0, acquired: 0, backoff: 0, archiving: 0 }
  readonly #weightByMember = new Map<string, number>()
  #ranges: RecordRange[] = []
  #reasonCharacters = 0

  get all(): readonly RecordRange[] {
    return this.#ranges
  }

  get recordCounts(): Readonly<Record<RecordState, number>> {
    return this.#recordCounts
  }

  get rangeCounts(): Readonly<Record<RecordState, number>> {
    return this.#rangeCounts
  }

  get reasonCharacters(): number {
    return this.#reasonCharacters
  }

  weightHeldBy(memberId: string): number {
    return this.#weightByMember.get(memberId) ?? 0
  }

  /** The index of the first range that ends at or after the offset. */
  indexAt(offset: Offset): number {
    return indexAt(this.#ranges, offset)
  }

  /** The range must begin after all others. */
  append(range: RecordRange): void {
    const last = this.#ranges.length - 1
    this.#replace(Math.max(last, 0), last + 1, last < 0 ? [range] : [this.#ranges[last]!, range])
  }

  /** Applies the change to the unfinished records between the offsets, both inclusive. */
  update(firstOffset: Offset, lastOffset: Offset, change: RangeChange): void {
    const ranges = this.#ranges
    // The neighbours on both sides are included, because they may merge with a changed range.
    const from = Math.max(0, this.indexAt(firstOffset) - 1)
    const to = Math.min(ranges.length, this.indexAt(lastOffset) + 2)
    const pieces: RecordRange[] = []
    for (let i = from; i < to; i++) {
      const range = ranges[i]!
      const first = Math.max(range.firstOffset, firstOffset)
      const last = Math.min(range.lastOffset, lastOffset)
      const inside = first > last ? null : withOffsets(range, first, last)
      const changed = inside === null ? null : change(inside)
      // Both are null for a neighbour outside the offsets. It stays as it is, like a range that the change has returned.
      if (changed === inside) {
        pieces.push(range)
        continue
      }
      this.observer?.onRangeChange(inside!, changed)
      if (first > range.firstOffset) pieces.push(withOffsets(range, range.firstOffset, first - 1))
      if (changed !== null) pieces.push(changed)
      if (last < range.lastOffset) pieces.push(withOffsets(range, last + 1, range.lastOffset))
    }
    this.#replace(from, to, pieces)
  }

  updateAll(change: RangeChange): void {
    this.update(0, Number.MAX_SAFE_INTEGER, change)
  }

  #replace(from: number, to: number, pieces: readonly RecordRange[]): void {
    const merged: RecordRange[] = []
    for (const piece of pieces) appendMerged(merged, piece)
    for (let i = from; i < to; i++) this.#count(this.#ranges[i]!, -1)
    for (const range of merged) this.#count(range, 1)
    if (from === 0 && to === this.#ranges.length) this.#ranges = merged
    else this.#ranges.splice(from, to - from, ...merged)
  }

  #count(range: RecordRange, sign: 1 | -1): void {
    const { state, lock, reason } = range
    this.#rangeCounts[state] += sign
    this.#recordCounts[state] += sign * lengthOf(range)
    if (reason !== null) this.#reasonCharacters += sign * (reason.error.length + (reason.cause?.length ?? 0))
    if (lock === null || lock.weight === 0) return
    const weight = this.weightHeldBy(lock.memberId) + sign * lock.weight * lengthOf(range)
    if (weight === 0) this.#weightByMember.delete(lock.memberId)
    else this.#weightByMember.set(lock.memberId, weight)
  }
}

/** The records from the offset on, which have never been delivered. */
export function newRecords(firstOffset: Offset): RecordRange {
  return {
    firstOffset,
    lastOffset: Number.MAX_SAFE_INTEGER,
    state: 'available',
    deliveryCount: 0,
    wasAbandoned: false,
    dueMs: 0,
    lock: null,
    reason: null,
  }
}

export function rangeAt(ranges: readonly RecordRange[], offset: Offset): RecordRange | null {
  const range = ranges[indexAt(ranges, offset)]
  return range !== undefined && range.firstOffset <= offset ? range : null
}

function indexAt(ranges: readonly RecordRange[], offset: Offset): number {
  let low = 0
  let high = ranges.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (ranges[middle]!.lastOffset < offset) low = middle + 1
    else high = middle
  }
  return low
}

function withOffsets(range: RecordRange, firstOffset: Offset, lastOffset: Offset): RecordRange {
  return firstOffset === range.firstOffset && lastOffset === range.lastOffset
    ? range
    : { ...range, firstOffset, lastOffset }
}

/** Appends the range, or extends the last one if it continues that in the same state. */
export function appendMerged(ranges: RecordRange[], range: RecordRange): void {
  const last = ranges.at(-1)
  if (last !== undefined && last.lastOffset + 1 === range.firstOffset && isSameState(last, range))
    ranges[ranges.length - 1] = { ...last, lastOffset: range.lastOffset }
  else ranges.push(range)
}

function isSameState(a: RecordRange, b: RecordRange): boolean {
  return (
    a.state === b.state &&
    a.deliveryCount === b.deliveryCount &&
    a.wasAbandoned === b.wasAbandoned &&
    a.dueMs === b.dueMs &&
    a.lock?.lockId === b.lock?.lockId &&
    a.lock?.weight === b.lock?.weight &&
    a.lock?.isCancelled === b.lock?.isCancelled &&
    a.reason?.error === b.reason?.error &&
    a.reason?.cause === b.reason?.cause
  )
}
