// The pending timers of one target topic, in memory, at 24 bytes each and without an object per timer. An entry has a timer's due time and
// the offset of its record in the timer topic, but not the record itself.
//
// Entries are sorted by the hash of their id, and kept in leaves: typed arrays that each cover one range of hashes. Each leaf knows its
// earliest due time, so finding the due timers reads only the leaves that have one. `at` is always the index of an entry's first word.
import type { Offset, TopicId } from '../../model/ids.ts'

/** 72 bits of a keyed hash of a timer id: two int32 values and a byte. */
export interface IdHash {
  readonly high: number
  readonly middle: number
  readonly low: number
}

/** Where a timer is in the order of publication. */
export interface TimerPosition {
  readonly dueMs: number
  /** The offset of its record in the timer topic. */
  readonly offset: Offset
}

export interface IndexedTimer extends IdHash, TimerPosition {
  /** The target. */
  readonly topicId: TopicId
  readonly flags: number
  /** A keyed hash of the key that the published record gets; NO_KEY if it has none. */
  readonly keyHash: number
}

export const NO_KEY = 0

/** The timer is held, and so is not published: an open transaction has a later record for its id, which may replace or cancel it. */
export const HELD = 1
/** The timer is due, but its target did not take it. */
export const BLOCKED = 2
/** What remains of a cancelled job. It is not listed or counted, and is removed when it is due. */
export const CANCELLED = 4
const NOT_READY = HELD | BLOCKED

// An entry is six words: the `high` and `middle` of the id's hash, the low 32 bits of the offset and of the due time, a packed word, and
// the key's hash. The packed word has the flags (bits 0-2), the hash's `low` byte (3-10), and the high bits of the offset (11-20) and of
// the due time (21-31). That is enough for 2^42 records, and until the year 2248.
const WORDS = 6
const MIDDLE = 1
const OFFSET = 2
const DUE = 3
const PACKED = 4
const KEY = 5
const FLAGS_MASK = 7
const LEAF_ENTRIES_MAX = 512
/** The objects of a leaf, besides its entries. */
const LEAF_BYTES = 320
const NEVER = Number.POSITIVE_INFINITY

interface Leaf {
  /** The leaf has the entries whose `high` is at least this, and below that of the next leaf. */
  readonly from: number
  words: Int32Array
  count: number
  /** Whether the two times below must be computed again. */
  isStale: boolean
  firstDueMs: number
  firstReadyMs: number
}

export class TimerTable {
  size = 0
  blockedCount = 0
  cancelledCount = 0
  sizeBytes = 0
  readonly #topicId: TopicId
  readonly #leaves: Leaf[] = []
  #isStale = false
  #firstDueMs = NEVER
  #firstReadyMs = NEVER

  constructor(topicId: TopicId) {
    this.#topicId = topicId
  }

  /** The earliest due time of a timer that is not cancelled; Infinity if there is none. */
  get firstDueMs(): number {
    this.#refresh()
    return this.#firstDueMs
  }

  /** The earliest due time of a timer that is neither held nor blocked; Infinity if there is none. */
  get firstReadyMs(): number {
    this.#refresh()
    return this.#firstReadyMs
  }

  get(id: IdHash): IndexedTimer | null {
    const leaf = this.#leaves[this.#leafIndexOf(id)]
    const at = leaf === undefined ? -1 : positionOf(leaf, id)
    return at < 0 ? null : entryAt(this.#topicId, leaf!.words, at)
  }

  /** Adds the timer, or replaces the one with its id. */
  set(id: IdHash & { readonly keyHash?: number }, offset: Offset, dueMs: number, flags: number): void {
    if (this.#leaves.length === 0) this.#addLeaf(0, -(2 ** 31), new Int32Array(0))
    const index = this.#leafIndexOf(id)
    const leaf = this.#leaves[index]!
    let at = positionOf(leaf, id)
    if (at >= 0) this.#forget(leaf, at)
    else {
      at = ~at
      if (leaf.count * WORDS === leaf.words.length) this.#resize(leaf)
      leaf.words.copyWithin(at + WORDS, at, leaf.count++ * WORDS)
      this.size++
    }
    const { words } = leaf
    words[at] = id.high
    words[at + MIDDLE] = id.middle
    words[at + OFFSET] = offset
    words[at + DUE] = dueMs
    words[at + PACKED] = flags | (id.low << 3) | ((offset / 2 ** 32) << 11) | ((dueMs / 2 ** 32) << 21)
    words[at + KEY] = id.keyHash ?? NO_KEY
    if (flags & BLOCKED) this.blockedCount++
    if (flags & CANCELLED) this.cancelledCount++
    else {
      leaf.firstDueMs = Math.min(leaf.firstDueMs, dueMs)
      this.#firstDueMs = Math.min(this.#firstDueMs, dueMs)
    }
    if ((flags & NOT_READY) === 0) {
      leaf.firstReadyMs = Math.min(leaf.firstReadyMs, dueMs)
      this.#firstReadyMs = Math.min(this.#firstReadyMs, dueMs)
    }
    if (leaf.count > LEAF_ENTRIES_MAX) this.#split(index)
  }

  delete(id: IdHash): void {
    const index = this.#leafIndexOf(id)
    const leaf = this.#leaves[index]
    const at = leaf === undefined ? -1 : positionOf(leaf, id)
    if (leaf === undefined || at < 0) return
    this.#forget(leaf, at)
    leaf.words.copyWithin(at, at + WORDS, leaf.count-- * WORDS)
    this.size--
    if (leaf.count === 0 && (index > 0 || this.#leaves.length === 1)) {
      this.#leaves.splice(index, 1)
      this.sizeBytes -= LEAF_BYTES + leaf.words.byteLength
    } else if (leaf.words.length > (leaf.count * 1.5 + 4) * WORDS) this.#resize(leaf)
  }

  /** Sets or clears a flag. Does nothing if no timer has the id. */
  flag(id: IdHash, flag: number, isOn: boolean): void {
    const found = this.get(id)
    if (found !== null)
      this.set(found, found.offset, found.dueMs, isOn ? found.flags | flag : found.flags & ~flag)
  }

  unblockAll(): void {
    if (this.blockedCount === 0) return
    for (const leaf of this.#leaves) {
      const { words, count } = leaf
      for (let at = 0; at < count * WORDS; at += WORDS) {
        if ((words[at + PACKED]! & BLOCKED) === 0) continue
        words[at + PACKED]! &= ~BLOCKED
        leaf.isStale = true
      }
    }
    this.blockedCount = 0
    this.#isStale = true
  }

  /** Offers the selection every timer that it may want. */
  select(selection: TimerSelection): void {
    const { isReadyOnly } = selection
    this.#refresh()
    for (const { words, count, firstDueMs, firstReadyMs } of this.#leaves) {
      if ((isReadyOnly ? firstReadyMs : firstDueMs) > selection.untilMs) continue
      for (let at = 0; at < count * WORDS; at += WORDS) {
        const dueMs = dueAt(words, at)
        if (dueMs > selection.untilMs || (words[at + PACKED]! & (isReadyOnly ? NOT_READY : CANCELLED)) !== 0)
          continue
        if (selection.wants(dueMs, offsetAt(words, at))) selection.add(entryAt(this.#topicId, words, at))
      }
    }
  }

  /**
   * Continues the search for about this many entries, and returns whether more follow. The table may change between two calls, but
   * not during one. An entry that it has throughout is visited exactly once.
   */
  search(search: KeySearch, entriesMax: number, visit: (timer: IndexedTimer) => void): boolean {
    let searchedCount = 0
    for (let index = this.#leafIndexOf({ high: search.fromHigh }); index < this.#leaves.length; index++) {
      const { from, words, count } = this.#leaves[index]!
      if (searchedCount >= entriesMax) {
        search.fromHigh = from
        return true
      }
      for (let at = 0; at < count * WORDS; at += WORDS)
        if (search.wants(words[at + KEY]!) && words[at]! >= search.fromHigh)
          visit(entryAt(this.#topicId, words, at))
      searchedCount += count
    }
    return false
  }

  #leafIndexOf({ high }: Pick<IdHash, 'high'>): number {
    let first = 0
    let last = this.#leaves.length - 1
    while (first < last) {
      const middle = (first + last + 1) >>> 1
      if (this.#leaves[middle]!.from <= high) first = middle
      else last = middle - 1
    }
    return first
  }

  /** Takes the entry out of the counts and earliest times, before it is overwritten. */
  #forget(leaf: Leaf, at: number): void {
    const flags = leaf.words[at + PACKED]! & FLAGS_MASK
    if (flags & BLOCKED) this.blockedCount--
    if (flags & CANCELLED) this.cancelledCount--
    const dueMs = dueAt(leaf.words, at)
    if (dueMs !== leaf.firstReadyMs && dueMs !== leaf.firstDueMs) return
    leaf.isStale = true
    this.#isStale = true
  }

  /** Reallocates the leaf with an eighth free. Doubling would leave all leaves half empty at once, since they fill at the same rate. */
  #resize(leaf: Leaf): void {
    const words = new Int32Array((leaf.count + Math.max(2, leaf.count >> 3)) * WORDS)
    words.set(leaf.words.subarray(0, leaf.count * WORDS))
    this.sizeBytes += words.byteLength - leaf.words.byteLength
    leaf.words = words
  }

  #split(index: number): void {
    const leaf = this.#leaves[index]!
    const { words } = leaf
    let at = (leaf.count >> 1) * WORDS
    // Entries with the same `high` must stay in one leaf.
    while (at > 0 && words[at - WORDS] === words[at]) at -= WORDS
    if (at === 0) return
    this.#addLeaf(index + 1, words[at]!, words.slice(at, leaf.count * WORDS))
    leaf.count = at / WORDS
    leaf.isStale = true
    this.#resize(leaf)
  }

  #addLeaf(index: number, from: number, words: Int32Array): void {
    const count = words.length / WORDS
    this.#leaves.splice(index, 0, {
      from,
      words,
      count,
      isStale: true,
      firstDueMs: NEVER,
      firstReadyMs: NEVER,
    })
    this.sizeBytes += LEAF_BYTES + words.byteLength
    this.#isStale = true
  }

  #refresh(): void {
    if (!this.#isStale) return
    this.#isStale = false
    this.#firstDueMs = NEVER
    this.#firstReadyMs = NEVER
    for (const leaf of this.#leaves) {
      if (leaf.isStale) refreshLeaf(leaf)
      this.#firstDueMs = Math.min(this.#firstDueMs, leaf.firstDueMs)
      this.#firstReadyMs = Math.min(this.#firstReadyMs, leaf.firstReadyMs)
    }
  }
}

/** The state of a search for the timers with certain target keys. */
export class KeySearch {
  /** The entries with a lower `high` have been searched. */
  fromHigh = -(2 ** 31)
  readonly #keyHashes: ReadonlySet<number>
  /** One bit for the low 16 bits of each hash. It rules out most entries much faster than the set. */
  readonly #bits = new Int32Array(2 ** 11)

  constructor(keyHashes: Iterable<number>) {
    this.#keyHashes = new Set(keyHashes)
    for (const hash of this.#keyHashes) this.#bits[(hash & 0xffff) >>> 5]! |= 1 << hash
  }

  wants(keyHash: number): boolean {
    return (this.#bits[(keyHash & 0xffff) >>> 5]! & (1 << keyHash)) !== 0 && this.#keyHashes.has(keyHash)
  }
}

interface SelectionOptions {
  readonly limit: number
  /** Only timers that are due by this time. */
  readonly untilMs?: number
  /** Only timers after this position. */
  readonly after?: TimerPosition | null
  /** Only timers that are neither held nor blocked. Otherwise all but the cancelled ones. */
  readonly isReadyOnly?: boolean
}

/** Collects the earliest timers of one or more tables. It holds at most twice its limit, however many it is offered. */
export class TimerSelection {
  readonly isReadyOnly: boolean
  /** No timer that is due later can be among the earliest. */
  untilMs: number
  #untilOffset = NEVER
  readonly #limit: number
  readonly #after: TimerPosition | null
  readonly #timers: IndexedTimer[] = []

  constructor({ limit, untilMs = NEVER, after = null, isReadyOnly = false }: SelectionOptions) {
    this.#limit = limit
    this.untilMs = untilMs
    this.#after = after
    this.isReadyOnly = isReadyOnly
  }

  wants(dueMs: number, offset: Offset): boolean {
    if (dueMs > this.untilMs || (dueMs === this.untilMs && offset > this.#untilOffset)) return false
    const after = this.#after
    return after === null || dueMs > after.dueMs || (dueMs === after.dueMs && offset > after.offset)
  }

  add(timer: IndexedTimer): void {
    if (this.#timers.push(timer) < 2 * this.#limit) return
    const last = this.earliest().at(-1)!
    this.untilMs = last.dueMs
    this.#untilOffset = last.offset
  }

  /** By due time, and then by offset. */
  earliest(): readonly IndexedTimer[] {
    this.#timers.sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset)
    this.#timers.length = Math.min(this.#timers.length, this.#limit)
    return this.#timers
  }
}

/** The position of the id's entry; without one, the complement of the position at which it belongs. */
function positionOf({ words, count }: Leaf, { high, middle, low }: IdHash): number {
  let first = 0
  let end = count
  while (first < end) {
    const index = (first + end) >>> 1
    if (words[index * WORDS]! < high) first = index + 1
    else end = index
  }
  let at = first * WORDS
  for (; at < count * WORDS && words[at] === high; at += WORDS)
    if (words[at + MIDDLE] === middle && ((words[at + PACKED]! >>> 3) & 0xff) === low) return at
  return ~at
}

function refreshLeaf(leaf: Leaf): void {
  const { words, count } = leaf
  let firstDueMs = NEVER
  let firstReadyMs = NEVER
  for (let at = 0; at < count * WORDS; at += WORDS) {
    const dueMs = dueAt(words, at)
    if (dueMs < firstDueMs && (words[at + PACKED]! & CANCELLED) === 0) firstDueMs = dueMs
    if (dueMs < firstReadyMs && (words[at + PACKED]! & NOT_READY) === 0) firstReadyMs = dueMs
  }
  leaf.firstDueMs = firstDueMs
  leaf.firstReadyMs = firstReadyMs
  leaf.isStale = false
}

function dueAt(words: Int32Array, at: number): number {
  return (words[at + PACKED]! >>> 21) * 2 ** 32 + (words[at + DUE]! >>> 0)
}

function offsetAt(words: Int32Array, at: number): Offset {
  return ((words[at + PACKED]! >>> 11) & 0x3ff) * 2 ** 32 + (words[at + OFFSET]! >>> 0)
}

function entryAt(topicId: TopicId, words: Int32Array, at: number): IndexedTimer {
  const packed = words[at + PACKED]!
  return {
    topicId,
    high: words[at]!,
    middle: words[at + MIDDLE]!,
    low: (packed >>> 3) & 0xff,
    offset: offsetAt(words, at),
    dueMs: dueAt(words, at),
    flags: packed & FLAGS_MASK,
    keyHash: words[at + KEY]!,
  }
}
