// Decides which records of a share partition may be delivered in a queue that is ordered by key: only the oldest unfinished record of each
// key (docs/adr/0086-leaders-keep-the-order-of-keys.md). Such a record is ready if it is also available, that is, neither locked nor in
// backoff. None of this is stored; a new leader reads the keys again.
//
// The leader has read the keys up to `scanOffset`, and every unfinished record below that has an entry. A finished record keeps its entry,
// and so blocks its key, until the coordinator has stored that it is finished. Otherwise the next leader could deliver it again after the
// key's next record (JOB-17).
//
// Ready records normally go out by offset. In a turn, the one that has waited longest goes first, so that a busy key starves no other.
import type { Offset } from '../../model/ids.ts'
import type { RecordRange } from './record-ranges.ts'

/** In place of the hash of a record without a key. Such a record waits for no other. */
export const NO_KEY = -1

interface Entry {
  readonly offset: Offset
  readonly keyHash: number
  isAvailable: boolean
  /** The record's place in the line for turns, from when it became the first of its key. A retry keeps that place. */
  turn: number
  /** The neighbours with the same hash. A collision only makes the records of two keys wait for each other. */
  previous: Entry | null
  next: Entry | null
}

interface UnstoredChanges {
  readonly finished: Entry[]
  /** No record from this offset on may be delivered yet, because it may follow one that was finished without its key being read. */
  heldFromOffset: Offset
}

export class KeyOrder {
  readonly turns = new KeyTurns()
  #scanOffset: Offset = 0
  #turnCount = 0
  readonly #entries = new Map<Offset, Entry>()
  readonly #lastByKey = new Map<number, Entry>()
  /** Ascending: the available records that wait for no other. */
  readonly #ready: Offset[] = []
  /** The changes that no write of the state to the coordinator has included yet. `#inFlight` has those of the write in progress. */
  #unsent = noChanges()
  #inFlight = noChanges()

  get scanOffset(): Offset {
    return this.#scanOffset
  }

  get size(): number {
    return this.#entries.size
  }

  get readyCount(): number {
    return this.#indexAt(this.#heldFromOffset)
  }

  /** The first record at or after the offset that may be delivered. */
  nextReady(offset: Offset): Offset | null {
    const next = this.#ready[this.#indexAt(offset)]
    return next !== undefined && next < this.#heldFromOffset ? next : null
  }

  /** The ready record that has waited longest, if an acquisition should begin with it now; otherwise null. */
  beginTurn(nowMs: number): Offset | null {
    const { readyCount } = this
    if (readyCount === 0 || !this.turns.begin(nowMs)) return null
    let first = this.#entries.get(this.#ready[0]!)!
    for (let i = 1; i < readyCount; i++) {
      const entry = this.#entries.get(this.#ready[i]!)!
      if (entry.turn < first.turn) first = entry
    }
    return first.offset
  }

  /** The last of the consecutive ready records that begin at `firstOffset`. */
  lastReadyInRun(firstOffset: Offset, maxOffset: Offset): Offset {
    const endOffset = Math.min(maxOffset + 1, this.#heldFromOffset)
    let offset = firstOffset
    for (let i = this.#indexAt(firstOffset); offset < endOffset && this.#ready[i] === offset; i++) offset++
    return offset - 1
  }

  /** Adds the next unfinished records, which are consecutive. */
  add(firstOffset: Offset, keyHashes: Int32Array, isAvailable: boolean): void {
    let offset = firstOffset
    for (const keyHash of keyHashes) {
      const previous = this.#lastByKey.get(keyHash) ?? null
      const entry: Entry = { offset, keyHash, isAvailable, turn: this.#turnCount, previous, next: null }
      this.#entries.set(offset, entry)
      if (keyHash !== NO_KEY) this.#lastByKey.set(keyHash, entry)
      if (previous !== null) previous.next = entry
      else if (isAvailable) this.#ready.push(offset)
      offset++
    }
    this.#scanOffset = offset
  }

  /**
   * Call when offsets are finished whose keys were never read, as when compaction has removed their records. A replica that is compacted
   * less may still have those records. If it became the leader before the change is stored, it would deliver them, possibly after later
   * records of their keys. So the records from `scanOffset` on wait until the change is stored.
   */
  holdUnscanned(): void {
    this.#unsent.heldFromOffset = Math.min(this.#unsent.heldFromOffset, this.#scanOffset)
  }

  /** @param after null if the records are finished */
  onRangeChange({ firstOffset, lastOffset, state }: RecordRange, after: RecordRange | null): void {
    const isAvailable = after?.state === 'available'
    const wasAvailable = state === 'available'
    if (after !== null && isAvailable === wasAvailable) return
    if (after === null && lastOffset >= this.#scanOffset) this.holdUnscanned()
    if (wasAvailable) {
      const index = this.#indexAt(firstOffset)
      this.#ready.splice(index, this.#indexAt(lastOffset + 1) - index)
    }
    for (let offset = firstOffset; offset <= lastOffset && offset < this.#scanOffset; offset++) {
      const entry = this.#entries.get(offset)!
      entry.isAvailable = isAvailable
      if (after === null) this.#unsent.finished.push(entry)
      else this.#addIfReady(entry)
    }
  }

  /** Call when a write of the state begins. It also stores the changes of earlier writes that failed. */
  onWriteStarted(): void {
    const finished = this.#inFlight.finished.concat(this.#unsent.finished)
    this.#inFlight = { finished, heldFromOffset: this.#heldFromOffset }
    this.#unsent = noChanges()
  }

  /** Frees the keys of the finished records that the write has stored. */
  onWriteConfirmed(): void {
    for (const { offset, keyHash, previous, next } of this.#inFlight.finished) {
      this.#entries.delete(offset)
      if (previous !== null) previous.next = next
      if (next !== null) {
        next.previous = previous
        next.turn = ++this.#turnCount
        this.#addIfReady(next)
      } else if (previous === null) this.#lastByKey.delete(keyHash)
      else this.#lastByKey.set(keyHash, previous)
    }
    this.#inFlight = noChanges()
  }

  /** The record that the most others wait for; null if none waits. */
  longestWait(): { readonly blockingOffset: Offset; readonly blockedCount: number } | null {
    let longest = { blockingOffset: -1, blockedCount: 0 }
    for (let entry of this.#lastByKey.values()) {
      let blockedCount = 0
      for (; entry.previous !== null; entry = entry.previous) blockedCount++
      if (blockedCount > longest.blockedCount) longest = { blockingOffset: entry.offset, blockedCount }
    }
    return longest.blockedCount === 0 ? null : longest
  }

  get #heldFromOffset(): Offset {
    return Math.min(this.#unsent.heldFromOffset, this.#inFlight.heldFromOffset)
  }

  #addIfReady({ offset, isAvailable, previous }: Entry): void {
    if (isAvailable && previous === null) this.#ready.splice(this.#indexAt(offset), 0, offset)
  }

  #indexAt(offset: Offset): number {
    let low = 0
    let high = this.#ready.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#ready[middle]! < offset) low = middle + 1
      else high = middle
    }
    return low
  }
}

function noChanges(): UnstoredChanges {
  return { finished: [], heldFromOffset: Number.POSITIVE_INFINITY }
}

/** The shortest time from the start of one turn to the start of the next. */
const TURN_INTERVAL_MS = 100
/** If the record of a turn cannot be read, the records at lower offsets wait for it at most this long. */
const TURN_TIMEOUT_MS = 1_000
/** Deliveries are counted in periods of this length, to tell a slow partition from a fast one. */
const WINDOW_MS = 1_000
/** A partition is fast if it delivers at least this number of records within `WINDOW_MS`. */
const FAST_COUNT = 1_000

/**
 * Decides when a turn is due. Without turns, a key with a long backlog would be served again and again, because it has the lowest offsets.
 * Turns have a cost: they scatter the reads over the log, and split the ranges of offsets that the queue stores. So they are spaced out,
 * and only a slow partition takes them. A fast partition reaches every key within seconds anyway.
 */
class KeyTurns {
  #isSlow = false
  #window: { readonly startMs: number; count: number } | null = null
  #nextTurnAtMs = 0
  /** When the current turn began; null if no turn is in progress. The next delivery ends the turn. */
  #beganAtMs: number | null = null
  #skippedMs = 0

  /** Whether the partition delivers so few records that it takes turns. */
  get isSlow(): boolean {
    return this.#isSlow
  }

  /** Call before records are acquired for a worker. Returns true if that acquisition is a turn. */
  begin(monotonicMs: number): boolean {
    const nowMs = monotonicMs + this.#skippedMs
    if (this.#window === null || nowMs >= this.#window.startMs + WINDOW_MS) {
      this.#isSlow = this.#window !== null && this.#window.count < FAST_COUNT
      this.#window = { startMs: nowMs, count: 0 }
    }
    if (!this.#isSlow || nowMs < this.#nextTurnAtMs) return false
    this.#beganAtMs ??= nowMs
    return nowMs < this.#beganAtMs + TURN_TIMEOUT_MS
  }

  onDelivered(count: number): void {
    if (this.#window === null) return
    this.#window.count += count
    if (this.#window.count >= FAST_COUNT) this.#isSlow = false
    if (this.#beganAtMs !== null) this.#nextTurnAtMs = this.#beganAtMs + TURN_INTERVAL_MS
    this.#beganAtMs = null
  }

  /** Stops the turns until the next period of counting begins. */
  suspend(): void {
    this.#isSlow = false
  }

  /** Adds the time that a test cluster has skipped. */
  skipTime(skippedMs: number): void {
    this.#skippedMs += skippedMs
  }
}
