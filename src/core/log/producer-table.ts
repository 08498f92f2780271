// What a log remembers of each idempotent or transactional producer, to detect retries and gaps (Kafka: ProducerStateEntry). An *entry* has
// the producer's epoch, its next sequence number and its last five batches. Entries are immutable, so a batch or a truncation makes a new
// one, and `ProducerTable` stores them compactly. A marker is the control batch that commits or aborts a transaction.
import {
  baseOffsetOf,
  baseSequenceOf,
  baseTimestampOf,
  isLogAppendTime,
  lastOffsetDeltaOf,
  leaderEpochOf,
  logAppendTimeOf,
  maxTimestampOf,
  NO_SEQUENCE,
  producerEpochOf,
  readVarlong,
  sequenceAfter,
  type VarintCursor,
  varlongBytes,
  writeVarlong,
} from '../../formats/record/batch-format.ts'
import { readMarker } from '../../formats/record/special-batches.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { BATCHES_IN_FLIGHT_MAX } from '../../model/limits.ts'

/** The sequence range of a producer's batch and its location in the log (Kafka: BatchMetadata). */
export interface BatchMetadata {
  readonly baseSequence: number
  readonly count: number
  readonly baseOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  /** Only for a batch with LogAppendTime, whose retry must get the same time. */
  readonly logAppendTimeMs?: number | undefined
}

export interface ProducerEntry {
  readonly epoch: number
  /** The expected base sequence of the next batch in this epoch; NO_SEQUENCE if the log has seen no sequence of the producer. */
  readonly nextSequence: number
  /** The last batches of the epoch, in offset order. Empty if a truncation removed them all. */
  readonly batches: readonly BatchMetadata[]
  /** When this replica applied the last batch, in whole monotonic milliseconds. Record timestamps are not trusted for expiry. */
  readonly seenAtMs: number
  readonly maxTimestampMs: number
  /**
   * The highest coordinator epoch of the producer's markers, or -1. Like `markerOffset`, it is absent until a coordinator has written a
   * batch for the producer: a marker, or the offsets of a group.
   */
  readonly coordinatorEpoch?: number | undefined
  /** The offset of the producer's last marker, or -1. After that marker is truncated, an upper bound. */
  readonly markerOffset?: Offset | undefined
}

export interface AppliedBatch {
  readonly bytes: Uint8Array
  /** The position of the batch in `bytes`. */
  readonly at: number
  readonly nowMs: number
  /** The fallback timestamp for a batch that compaction has emptied. */
  readonly wallMs: number
}

/**
 * Returns the entry after a batch of the producer. Batches arrive in offset order, except when a repair puts back a batch that was corrupt.
 * Such an older batch does not move the next sequence. If it also has another producer epoch than the entry, it changes only the two times,
 * `seenAtMs` and `maxTimestampMs`.
 */
export function entryWithBatch(entry: ProducerEntry | undefined, applied: AppliedBatch): ProducerEntry {
  const { bytes, at } = applied
  const baseSequence = baseSequenceOf(bytes, at)
  if (baseSequence === NO_SEQUENCE) return entryWithUnsequencedBatch(entry, applied)
  const batch = {
    baseSequence,
    count: lastOffsetDeltaOf(bytes, at) + 1,
    baseOffset: baseOffsetOf(bytes, at),
    leaderEpoch: leaderEpochOf(bytes, at),
    logAppendTimeMs: logAppendTimeOf(bytes, at),
  }
  const epoch = producerEpochOf(bytes, at)
  const seenAtMs = Math.floor(applied.nowMs)
  const timestampMs = producerTimestampOf(bytes, at)
  const maxTimestampMs = Math.max(entry?.maxTimestampMs ?? 0, timestampMs < 0 ? applied.wallMs : timestampMs)
  if (entry !== undefined && entry.epoch !== epoch && batch.baseOffset <= lastOffsetOf(entry))
    return { ...entry, seenAtMs, maxTimestampMs }
  const known = entry?.epoch === epoch ? entry.batches : []
  const isLatest = entry === undefined || batch.baseOffset > (known.at(-1)?.baseOffset ?? -1)
  return {
    epoch,
    nextSequence: isLatest ? sequenceAfter(baseSequence, batch.count) : entry.nextSequence,
    batches: lastBatchesWith(known, batch),
    seenAtMs,
    maxTimestampMs,
    coordinatorEpoch: entry?.coordinatorEpoch,
    markerOffset: entry?.markerOffset,
  }
}

/** For a producer of which only the epoch is known. */
export function entryWithoutSequence(epoch: number, nowMs: number): ProducerEntry {
  return {
    epoch,
    nextSequence: NO_SEQUENCE,
    batches: [],
    seenAtMs: Math.floor(nowMs),
    maxTimestampMs: 0,
    coordinatorEpoch: -1,
    markerOffset: -1,
  }
}

/**
 * Applies a batch that a coordinator wrote for the producer, such as a transaction marker, which has no sequence number. It counts as
 * activity of the producer (TX-23), and changes the next sequence only if it raises the epoch.
 */
function entryWithUnsequencedBatch(
  known: ProducerEntry | undefined,
  { bytes, at, nowMs }: AppliedBatch,
): ProducerEntry {
  const epoch = producerEpochOf(bytes, at)
  const marker = readMarker(bytes, at)
  const entry = known ?? entryWithoutSequence(epoch, nowMs)
  const isNewEpoch = epoch > entry.epoch
  return {
    epoch: isNewEpoch ? epoch : entry.epoch,
    nextSequence: isNewEpoch ? 0 : entry.nextSequence,
    batches: isNewEpoch ? [] : entry.batches,
    seenAtMs: Math.floor(nowMs),
    maxTimestampMs: entry.maxTimestampMs,
    coordinatorEpoch: Math.max(entry.coordinatorEpoch ?? -1, marker?.coordinatorEpoch ?? -1),
    markerOffset: Math.max(entry.markerOffset ?? -1, marker === null ? -1 : baseOffsetOf(bytes, at)),
  }
}

/**
 * Undoes the batches from `endOffset` on. The producer continues at its first truncated sequence. Older batches need not be read again,
 * because a producer never retries a batch that five others have followed. The producer epoch and the coordinator epoch stay, because
 * whoever they fenced is still fenced at the coordinator.
 */
export function entryTruncatedTo(entry: ProducerEntry, endOffset: Offset): ProducerEntry {
  if (lastOffsetOf(entry) < endOffset) return entry
  const { markerOffset } = entry
  const batches = entry.batches.filter(({ baseOffset }) => baseOffset < endOffset)
  return {
    ...entry,
    nextSequence: entry.batches[batches.length]?.baseSequence ?? entry.nextSequence,
    batches,
    markerOffset: markerOffset === undefined ? undefined : Math.min(markerOffset, endOffset - 1),
  }
}

/** The base offset of the producer's last batch or marker; -1 if none is known. */
function lastOffsetOf({ batches, markerOffset = -1 }: ProducerEntry): Offset {
  return Math.max(batches.at(-1)?.baseOffset ?? -1, markerOffset)
}

/**
 * The largest timestamp in the batch's header that is by the producer's clock. Once a producer's entry has been evicted from memory, a
 * retry is recognised by this timestamp. So it must not be the append time, which is new for each attempt.
 */
export function producerTimestampOf(bytes: Uint8Array, position: number): number {
  return isLogAppendTime(bytes, position) ? baseTimestampOf(bytes, position) : maxTimestampOf(bytes, position)
}

function lastBatchesWith(known: readonly BatchMetadata[], batch: BatchMetadata): readonly BatchMetadata[] {
  const { baseOffset } = batch
  if (known.length === 0 || known[known.length - 1]!.baseOffset < baseOffset) {
    // Shifting frees the slot for the push, which would otherwise grow the array to four times its size.
    const batches = known.slice(-BATCHES_IN_FLIGHT_MAX)
    if (batches.length === BATCHES_IN_FLIGHT_MAX) batches.shift()
    batches.push(batch)
    return batches
  }
  const before = known.filter((other) => other.baseOffset < baseOffset)
  const after = known.filter((other) => other.baseOffset > baseOffset)
  return [...before, batch, ...after].slice(-BATCHES_IN_FLIGHT_MAX)
}

/** Producer ids with their entries, the least recently seen first. */
export interface ProducerEntries extends Iterable<readonly [number, ProducerEntry]> {
  readonly size: number
}

/** Row layout: length (1 byte), live flag (1 byte), then the producer id and the entry's fields as varints. */
const ROW_LIVE_FLAG_POSITION = 1
const ROW_PRODUCER_ID_POSITION = 2
/** A rebuild leaves a quarter more buffer than needed, and half of the index slots free. */
const BUFFER_GROWTH_FACTOR = 1.25
const HASH_SLOTS_PER_ROW = 2
const HASH_LOAD_FACTOR_MAX = 0.75
/** Without a minimum size, a log with one producer would rebuild its table for every batch. */
const BUFFER_MIN_BYTES = 256
const HASH_SLOTS_MIN = 4

const NO_ROWS = new Uint8Array(0)
const NO_HASH_SLOTS = new Uint32Array(0)

/**
 * The producer entries of one log, packed as varints into one buffer. A producer with one batch takes about 40 bytes here, where a Map of
 * objects takes 300, and the garbage collector has nothing to trace.
 *
 * Rows are only appended: a changed entry gets a new row at the end and its old row is marked dead, so the buffer lists the least recently
 * seen producer first. When the buffer is full, the live rows are moved together.
 */
export class ProducerTable implements ProducerEntries {
  #rows: Uint8Array = NO_ROWS
  /** A hash index with linear probing. A slot holds the position of a live row plus one, or 0 while it is free. */
  #hashSlots: Uint32Array = NO_HASH_SLOTS
  #rowsEndPosition = 0
  #liveRowBytes = 0
  #producerCount = 0
  /** Caches the decoded last row. An entry is read three times per batch, and decoding it would double the cost. */
  #lastRowCache: { readonly producerId: number; readonly entry: ProducerEntry } | null = null
  /** Whether the cached entry is newer than its row. A producer that keeps appending is encoded only when the rows are needed. */
  #isLastRowStale = false
  readonly #cursor: VarintCursor = { position: 0, value: 0 }

  constructor(entries: Iterable<readonly [number, ProducerEntry]> = []) {
    for (const [producerId, entry] of entries) this.set(producerId, entry)
  }

  get size(): number {
    return this.#producerCount
  }

  get sizeBytes(): number {
    return this.#rows.byteLength + this.#hashSlots.byteLength
  }

  get(producerId: number): ProducerEntry | undefined {
    if (this.#producerCount === 0) return undefined
    if (this.#lastRowCache?.producerId === producerId) return this.#lastRowCache.entry
    const slot = this.#hashSlots[this.#findHashSlot(producerId)]!
    return slot === 0 ? undefined : this.#readEntry(slot - 1)
  }

  /** The producer becomes the most recently seen one. */
  set(producerId: number, entry: ProducerEntry): void {
    // With as many batches as before, the row hardly changes its size, so `sizeBytes` stays accurate.
    if (
      this.#lastRowCache?.producerId === producerId &&
      entry.batches.length === this.#lastRowCache.entry.batches.length
    ) {
      this.#lastRowCache = { producerId, entry }
      this.#isLastRowStale = true
      return
    }
    this.#encodeLastRow()
    this.#appendRow(producerId, entry)
  }

  #encodeLastRow(): void {
    if (!this.#isLastRowStale) return
    this.#isLastRowStale = false
    this.#appendRow(this.#lastRowCache!.producerId, this.#lastRowCache!.entry)
  }

  #appendRow(producerId: number, entry: ProducerEntry): void {
    const values = valuesToEncodeInRow(producerId, entry)
    let rowBytes = ROW_PRODUCER_ID_POSITION
    for (const value of values) rowBytes += varlongBytes(value)
    const isFull = this.#rowsEndPosition + rowBytes > this.#rows.length
    if (isFull || this.#producerCount + 1 > this.#hashSlots.length * HASH_LOAD_FACTOR_MAX)
      this.#rebuild(rowBytes)
    const index = this.#findHashSlot(producerId)
    if (this.#hashSlots[index] !== 0) this.#markRowDeleted(this.#hashSlots[index]! - 1)
    const rows = this.#rows
    const start = this.#rowsEndPosition
    rows[start] = rowBytes
    rows[start + ROW_LIVE_FLAG_POSITION] = 1
    let position = start + ROW_PRODUCER_ID_POSITION
    for (const value of values) position = writeVarlong(rows, position, value)
    this.#hashSlots[index] = start + 1
    this.#rowsEndPosition = position
    this.#liveRowBytes += rowBytes
    this.#producerCount++
    this.#lastRowCache = { producerId, entry }
  }

  /** Removes the least recently seen entries while the predicate returns true, and frees their memory. Skips pinned ones. */
  removeOldest(
    removes: (producerId: number, entry: ProducerEntry) => boolean,
    pinned?: { has(producerId: number): boolean },
  ): void {
    this.#encodeLastRow()
    const sizeBefore = this.#producerCount
    for (
      let at = this.#nextLiveRowPosition(0);
      at < this.#rowsEndPosition;
      at = this.#nextLiveRowPosition(at + this.#rows[at]!)
    ) {
      const producerId = this.#readProducerId(at)
      if (pinned?.has(producerId)) continue
      if (!removes(producerId, this.#readEntry(at))) break
      if (this.#lastRowCache?.producerId === producerId) this.#lastRowCache = null
      this.#markRowDeleted(at)
    }
    if (this.#producerCount < sizeBefore) this.#rebuild(0)
  }

  /** The table must not be modified during iteration. */
  *[Symbol.iterator](): Iterator<readonly [number, ProducerEntry]> {
    this.#encodeLastRow()
    for (
      let at = this.#nextLiveRowPosition(0);
      at < this.#rowsEndPosition;
      at = this.#nextLiveRowPosition(at + this.#rows[at]!)
    )
      yield [this.#readProducerId(at), this.#readEntry(at)]
  }

  copy(): ProducerTable {
    this.#encodeLastRow()
    const copy = new ProducerTable()
    copy.#rows = this.#rows.slice(0, this.#rowsEndPosition)
    copy.#hashSlots = this.#hashSlots.slice()
    copy.#rowsEndPosition = this.#rowsEndPosition
    copy.#liveRowBytes = this.#liveRowBytes
    copy.#producerCount = this.#producerCount
    return copy
  }

  /** The hash slot of this producer, or the free slot where it belongs. */
  #findHashSlot(producerId: number): number {
    const slots = this.#hashSlots
    let index = hashProducerId(producerId) % slots.length
    while (slots[index] !== 0 && this.#readProducerId(slots[index]! - 1) !== producerId)
      index = index + 1 === slots.length ? 0 : index + 1
    return index
  }

  #nextLiveRowPosition(start: number): number {
    let at = start
    while (at < this.#rowsEndPosition && this.#rows[at + ROW_LIVE_FLAG_POSITION] === 0) at += this.#rows[at]!
    return at
  }

  #markRowDeleted(at: number): void {
    this.#rows[at + ROW_LIVE_FLAG_POSITION] = 0
    this.#liveRowBytes -= this.#rows[at]!
    this.#producerCount--
  }

  /** Drops the deleted rows, and resizes the buffer and the hash index for the live rows plus a new row of `extraBytes`. */
  #rebuild(extraBytes: number): void {
    const old = this.#rows
    const neededBytes = this.#liveRowBytes + extraBytes
    const bufferBytes =
      neededBytes === 0 ? 0 : Math.max(BUFFER_MIN_BYTES, Math.ceil(neededBytes * BUFFER_GROWTH_FACTOR))
    const slotsCount =
      neededBytes === 0 ? 0 : Math.max(HASH_SLOTS_MIN, (this.#producerCount + 1) * HASH_SLOTS_PER_ROW)
    let end = 0
    for (let at = this.#nextLiveRowPosition(0); at < this.#rowsEndPosition; ) {
      const rowBytes = old[at]!
      if (at !== end) old.copyWithin(end, at, at + rowBytes)
      end += rowBytes
      at = this.#nextLiveRowPosition(at + rowBytes)
    }
    this.#rowsEndPosition = end
    if (bufferBytes !== old.length) {
      this.#rows = new Uint8Array(bufferBytes)
      this.#rows.set(old.subarray(0, end))
    }
    this.#hashSlots =
      slotsCount === this.#hashSlots.length ? this.#hashSlots.fill(0) : new Uint32Array(slotsCount)
    for (let at = 0; at < end; at += this.#rows[at]!)
      this.#hashSlots[this.#findHashSlot(this.#readProducerId(at))] = at + 1
  }

  #readProducerId(at: number): number {
    this.#cursor.position = at + ROW_PRODUCER_ID_POSITION
    return this.#readNextVarlong()
  }

  #readEntry(at: number): ProducerEntry {
    this.#readProducerId(at)
    const signedEpoch = this.#readNextVarlong()
    const epoch = signedEpoch < 0 ? ~signedEpoch : signedEpoch
    const nextSequence = this.#readNextVarlong()
    const seenAtMs = this.#readNextVarlong()
    const maxTimestampMs = this.#readNextVarlong()
    const coordinatorEpoch = signedEpoch < 0 ? this.#readNextVarlong() : undefined
    const markerOffset = signedEpoch < 0 ? this.#readNextVarlong() : undefined
    const batches: BatchMetadata[] = []
    while (this.#cursor.position < at + this.#rows[at]!) {
      const baseSequence = this.#readNextVarlong()
      const signedCount = this.#readNextVarlong()
      batches.push({
        baseSequence,
        count: Math.abs(signedCount),
        baseOffset: this.#readNextVarlong(),
        leaderEpoch: this.#readNextVarlong(),
        logAppendTimeMs: signedCount < 0 ? this.#readNextVarlong() : undefined,
      })
    }
    return { epoch, nextSequence, batches, seenAtMs, maxTimestampMs, coordinatorEpoch, markerOffset }
  }

  #readNextVarlong(): number {
    readVarlong(this.#rows, this.#cursor, this.#rowsEndPosition)
    return this.#cursor.value
  }
}

/**
 * The numbers of one row. With five batches, the maximum, a row has 14 varints of at most 8 bytes and 18 of at most 5, so its length fits
 * one byte.
 * Optional fields cost nothing where they are absent. A negated count says that the batch has an append time, and an inverted epoch says
 * that the coordinator epoch and the marker offset follow.
 */
function valuesToEncodeInRow(producerId: number, entry: ProducerEntry): readonly number[] {
  const values = [producerId, entry.epoch, entry.nextSequence, entry.seenAtMs, entry.maxTimestampMs]
  if (entry.markerOffset !== undefined) {
    values[1] = ~entry.epoch
    values.push(entry.coordinatorEpoch ?? -1, entry.markerOffset)
  }
  for (const { baseSequence, count, baseOffset, leaderEpoch, logAppendTimeMs } of entry.batches) {
    if (logAppendTimeMs === undefined) values.push(baseSequence, count, baseOffset, leaderEpoch)
    else values.push(baseSequence, -count, baseOffset, leaderEpoch, logAppendTimeMs)
  }
  return values
}

/** Brokers allocate producer ids in consecutive blocks, so the hash must mix both the low and the high bits. */
function hashProducerId(producerId: number): number {
  const mixed = Math.imul((producerId | 0) ^ Math.imul(producerId / 2 ** 32, 0x85ebca6b), 0x9e3779b1)
  return (mixed ^ (mixed >>> 15)) >>> 1
}
