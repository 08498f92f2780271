// The pending timers of one partition of the timer topic, derived from its batches (ADR 61). A record's key is its target topic and its
// timer id. A record with a value sets the timer, and a tombstone ends it.
//
// The index follows the rule of compaction, so that compaction does not change it: of the committed records of a key, the one with the
// highest offset counts. While an open transaction has a later record for a timer, the timer is held, and is not published.
//
// Clients can write timers in transactions. The broker uses transactions too: it publishes due timers together with their tombstones, under
// one of its numbered transactional ids, called publishers.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  baseOffsetOf,
  isControl,
  isTransactional,
  maxTimestampOf,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { readMarker } from '../../formats/record/special-batches.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import { TIMER_BATCH_BYTES } from '../../model/limits.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { TransactionMarker } from '../../model/transactions.ts'
import { halfSipHash, type KeySlice } from '../log/key-map.ts'
import type { ScheduleProgress } from './schedules.ts'
import {
  PUBLISHER_HEADER,
  storedDoneUntilMs,
  storedDueMs,
  storedJob,
  storedTargetKey,
  TOPIC_ID_BYTES,
} from './stored-timer.ts'
import { CANCELLED, HELD, type IdHash, type IndexedTimer, NO_KEY, TimerTable } from './timer-table.ts'

/**
 * Publishing a timer reads its whole batch. So a batch is worth rewriting if it exceeds this size, and its due times are further apart than
 * SCATTERED_SPREAD_MIN_MS: it would be read many times for a few timers each.
 */
const SCATTERED_BATCH_MIN_BYTES = 4 * TIMER_BATCH_BYTES
const SCATTERED_SPREAD_MIN_MS = 1_000

export type TimerKind = 'delayed' | 'schedule'

type Seed = readonly [number, number]

/** A record of the timer topic. */
interface Change extends IdHash {
  readonly topicId: TopicId
  readonly offset: Offset
  /** null ends the timer. */
  readonly dueMs: number | null
  /** For a *schedule*, a timer that repeats: the time up to which its runs are done. Otherwise null. */
  readonly doneUntilMs: number | null
  /** Whether the record is what remains of a cancelled delayed job. It is kept for a while, so that lookups report the cancellation. */
  readonly isCancelledJob: boolean
  /**
   * The hash of the key that the published record gets. A tombstone has NO_KEY, except that a publisher's tombstone has the hash of the
   * timer that it ends.
   */
  readonly keyHash: number
  /** null outside a transaction. */
  readonly producerId: number | null
}

interface OpenTransaction {
  readonly changes: Change[]
  /** The number of the broker's transactional id; null for a client's transaction. */
  readonly publisher: number | null
}

export class TimerIndex {
  /** The targets with pending timers. */
  readonly tables = new Map<TopicId, TimerTable>()
  /** The targets with schedules, which are in `tables` too. */
  readonly schedules = new Map<TopicId, ScheduleTable>()
  /** The base offsets of large batches with scattered due times, in log order. Whoever rewrites one removes it. */
  readonly scatteredBatches: Offset[] = []
  /** The offset after the last batch. */
  endOffset: Offset = 0
  newestTimestampMs = -1
  /** The records in open transactions of clients. */
  uncommittedCount = 0
  readonly #cpu: ChecksumsAndCodecs
  readonly #seeds: readonly [Seed, Seed, Seed]
  /** By producer id. */
  readonly #transactions = new Map<number, OpenTransaction>()
  /** The records of open transactions that no committed record has superseded, by the first word (`high`) of the id's hash. */
  readonly #uncommitted = new Map<number, Change[]>()
  #tablesBytes = 0
  #lastTopicId = ''

  /** @param seeds secret, so that clients cannot choose ids that collide. */
  constructor(cpu: ChecksumsAndCodecs, seeds: readonly [Seed, Seed, Seed]) {
    this.#cpu = cpu
    this.#seeds = seeds
  }

  get sizeBytes(): number {
    const { timerTarget, uncommittedTimer } = MEMORY_BYTES_PER_ITEM
    return this.#tablesBytes + timerTarget * this.tables.size + uncommittedTimer * this.uncommittedCount
  }

  /** The brokers' transactional ids that have an open transaction here. */
  get openPublishers(): number[] {
    return [...this.#transactions.values()].flatMap(({ publisher }) => publisher ?? [])
  }

  find(topicId: TopicId, id: Uint8Array): IndexedTimer | null {
    return this.tables.get(topicId)?.get(this.#hash({ bytes: id, position: 0, length: id.length })) ?? null
  }

  findSchedule(topicId: TopicId, id: Uint8Array): ScheduleProgress | null {
    return this.schedules.get(topicId)?.get(this.#hash({ bytes: id, position: 0, length: id.length })) ?? null
  }

  /**
   * The kinds of timer that the id may have once the open transactions have ended.
   * @param producerId the transaction that asks, if any. Its own record supersedes the earlier ones.
   */
  kindsOf(topicId: TopicId, id: Uint8Array, producerId: number | null): TimerKind[] {
    if (!this.tables.has(topicId) && this.#uncommitted.size === 0) return []
    const hash = { ...this.#hash({ bytes: id, position: 0, length: id.length }), topicId }
    const open = (this.#uncommitted.get(hash.high) ?? []).filter((change) => isSameTimer(change, hash))
    // Without a record of the asking transaction (-1), every open record and the committed timer count.
    const own = open.findIndex((change) => change.producerId === producerId)
    const kinds = open
      .slice(Math.max(0, own))
      .filter(({ dueMs }) => dueMs !== null)
      .map(({ doneUntilMs }): TimerKind => (doneUntilMs === null ? 'delayed' : 'schedule'))
    const stored = own < 0 && this.tables.get(topicId)?.get(hash)
    if (stored && (stored.flags & CANCELLED) === 0)
      kinds.push(this.schedules.get(topicId)?.timers.get(hash) ? 'schedule' : 'delayed')
    return kinds
  }

  /** Whether a broker's transaction has ended the timer, and may still commit or abort. */
  isBeingPublished(timer: IndexedTimer): boolean {
    return (this.#uncommitted.get(timer.high) ?? []).some(
      (change) =>
        isSameTimer(change, timer) && this.#transactions.get(change.producerId!)!.publisher !== null,
    )
  }

  hashOfKey(targetKey: Uint8Array): number {
    return this.#hashKey({ bytes: targetKey, position: 0, length: targetKey.length })
  }

  /** The timers of the target that a broker's open transaction publishes, also those that were cancelled or replaced since. */
  inPublishingTransactions(topicId: TopicId): Pick<IndexedTimer, 'keyHash'>[] {
    return [...this.#transactions.values()].flatMap(({ publisher, changes }) =>
      publisher === null ? [] : changes.filter((change) => change.topicId === topicId),
    )
  }

  /** Whether an open transaction replaces the timer by one with another target key. */
  mayGetAnotherKey(timer: IndexedTimer): boolean {
    return (this.#uncommitted.get(timer.high) ?? []).some(
      (change) => isSameTimer(change, timer) && change.dueMs !== null && change.keyHash !== timer.keyHash,
    )
  }

  /** Whether the log has no later record for the timer, so that a record appended now overrides nothing that a client wrote. */
  isLatest(timer: IndexedTimer): boolean {
    const found = this.tables.get(timer.topicId)?.get(timer)
    return found?.offset === timer.offset && (found.flags & HELD) === 0
  }

  /**
   * Call it for each batch, in log order.
   * @returns the earliest time at which a timer may have become ready; Infinity if none has.
   */
  addBatch(batch: Uint8Array): number {
    this.endOffset = nextOffsetOf(batch, 0)
    if (isControl(batch, 0)) {
      const marker = readMarker(batch, 0)
      return marker === null ? Number.POSITIVE_INFINITY : this.addMarker(marker)
    }
    this.newestTimestampMs = Math.max(this.newestTimestampMs, maxTimestampOf(batch, 0))
    const producerId = isTransactional(batch, 0) ? producerIdOf(batch, 0) : null
    let firstDueMs = Number.POSITIVE_INFINITY
    let lastDueMs = 0
    for (const cursor = new RecordCursor(batch); cursor.next(); ) {
      // A record whose key has no timer id is no timer. It only shows that the clock was right at its timestamp.
      if (cursor.keyBytes <= TOPIC_ID_BYTES) continue
      const change = this.#changeAt(cursor, producerId)
      if (producerId === null) this.#commit(change)
      else this.#hold(change, this.#transactions.get(producerId) ?? this.#begin(producerId, cursor))
      if (change.dueMs === null) continue
      firstDueMs = Math.min(firstDueMs, change.dueMs)
      lastDueMs = Math.max(lastDueMs, change.dueMs)
    }
    if (batch.length > SCATTERED_BATCH_MIN_BYTES && lastDueMs - firstDueMs > SCATTERED_SPREAD_MIN_MS)
      this.scatteredBatches.push(baseOffsetOf(batch, 0))
    return producerId === null ? firstDueMs : Number.POSITIVE_INFINITY
  }

  /**
   * Applies the commit or abort marker that ends a producer's transaction; a repeated marker changes nothing.
   * @returns 0 if a transaction has ended, because any of its timers may be ready now; otherwise Infinity
   */
  addMarker({ producerId, commit }: Pick<TransactionMarker, 'producerId' | 'commit'>): number {
    const transaction = this.#transactions.get(producerId)
    if (transaction === undefined) return Number.POSITIVE_INFINITY
    this.#transactions.delete(producerId)
    if (transaction.publisher === null) this.uncommittedCount -= transaction.changes.length
    for (const change of transaction.changes) {
      // Skip a record that a later one has superseded, either in this transaction or by a commit.
      if (!this.#uncommitted.get(change.high)?.includes(change)) continue
      if (commit) this.#commit(change)
      else {
        const isHeld = this.#forgetOpen(change, (other) => other === change)
        this.tables.get(change.topicId)?.flag(change, HELD, isHeld)
      }
    }
    return 0
  }

  #begin(producerId: number, first: RecordCursor): OpenTransaction {
    // A publisher's transaction begins with a tombstone that has its number in a header. A client cannot forge that, because the leader
    // stores no header of a client on a tombstone.
    const [header] = first.valueBytes < 0 ? first.headers(this.#cpu) : []
    const publisher = header?.key === PUBLISHER_HEADER ? Number(this.#cpu.decodeUtf8(header.value!)) : null
    const transaction = { changes: [], publisher }
    this.#transactions.set(producerId, transaction)
    return transaction
  }

  /** Keeps a record of an open transaction aside until its marker, and holds its timer meanwhile. */
  #hold(record: Change, transaction: OpenTransaction): void {
    const isPublishing = transaction.publisher !== null && record.dueMs === null
    const published = isPublishing && this.tables.get(record.topicId)?.get(record)
    const change = published ? { ...record, keyHash: published.keyHash } : record
    // Only the last record of an id in a transaction can count. Dropping the others keeps the lists short.
    this.#forgetOpen(change, (other) => other.producerId === change.producerId)
    this.#uncommitted.set(change.high, [...(this.#uncommitted.get(change.high) ?? []), change])
    transaction.changes.push(change)
    if (transaction.publisher === null) this.uncommittedCount++
    this.tables.get(change.topicId)?.flag(change, HELD, true)
  }

  /** Sets or ends the timer. It stays held if an open transaction has a later record for it. */
  #commit(change: Change): void {
    const { topicId, offset, dueMs } = change
    const isHeld = this.#uncommitted.size > 0 && this.#forgetOpen(change, (other) => other.offset <= offset)
    if (change.doneUntilMs !== null || this.schedules.has(topicId)) this.#commitSchedule(change)
    let table = this.tables.get(topicId)
    if (table === undefined) {
      if (dueMs === null) return
      table = new TimerTable(topicId)
      this.tables.set(topicId, table)
    }
    this.#tablesBytes -= table.sizeBytes
    if (dueMs === null) table.delete(change)
    else table.set(change, offset, dueMs, (isHeld ? HELD : 0) | (change.isCancelledJob ? CANCELLED : 0))
    if (table.size === 0) this.tables.delete(topicId)
    else this.#tablesBytes += table.sizeBytes
  }

  #commitSchedule(change: Change): void {
    const { topicId, offset, dueMs, doneUntilMs } = change
    const table = this.schedules.get(topicId) ?? new ScheduleTable(topicId)
    this.#tablesBytes -= table.sizeBytes
    if (dueMs === null || doneUntilMs === null) table.delete(change)
    else table.set(change, offset, { dueMs, doneUntilMs })
    this.#tablesBytes += table.sizeBytes
    if (table.timers.size === 0) this.schedules.delete(topicId)
    else this.schedules.set(topicId, table)
  }

  /** Forgets the matching uncommitted records of the timer, and returns whether it has others. */
  #forgetOpen(timer: Change, matches: (other: Change) => boolean): boolean {
    const kept = this.#uncommitted
      .get(timer.high)
      ?.filter((other) => !(isSameTimer(other, timer) && matches(other)))
    if (kept === undefined) return false
    if (kept.length === 0) this.#uncommitted.delete(timer.high)
    else this.#uncommitted.set(timer.high, kept)
    return kept.some((other) => isSameTimer(other, timer))
  }

  #changeAt(cursor: RecordCursor, producerId: number | null): Change {
    const { bytes, keyPosition, keyBytes, valueBytes, offset } = cursor
    const id = { bytes, position: keyPosition + TOPIC_ID_BYTES, length: keyBytes - TOPIC_ID_BYTES }
    const { high, middle, low } = this.#hash(id)
    const dueMs = valueBytes < 0 ? null : storedDueMs(cursor)
    const topicId = this.#topicIdAt(bytes, keyPosition)
    const targetKey = storedTargetKey(cursor)
    return {
      high,
      middle,
      low,
      topicId,
      offset,
      dueMs,
      doneUntilMs: storedDoneUntilMs(cursor),
      isCancelledJob: storedJob(cursor)?.state === 'cancelled',
      keyHash: targetKey === null ? NO_KEY : this.#hashKey(targetKey),
      producerId,
    }
  }

  /** Neighbouring records usually have the same target, and comparing is cheaper than decoding. */
  #topicIdAt(bytes: Uint8Array, position: number): TopicId {
    let length = 0
    while (length < TOPIC_ID_BYTES && bytes[position + length] === this.#lastTopicId.charCodeAt(length))
      length++
    if (length < TOPIC_ID_BYTES)
      this.#lastTopicId = this.#cpu.decodeUtf8(bytes.subarray(position, position + TOPIC_ID_BYTES))
    return this.#lastTopicId
  }

  #hashKey(key: KeySlice): number {
    const hash = halfSipHash(key, this.#seeds[0]) | 0
    return hash === NO_KEY ? NO_KEY + 1 : hash
  }

  #hash(id: KeySlice): IdHash {
    const seeds = this.#seeds
    return {
      high: halfSipHash(id, seeds[0]) | 0,
      middle: halfSipHash(id, seeds[1]) | 0,
      low: halfSipHash(id, seeds[2]) & 0xff,
    }
  }
}

/** It leaves out `high`, because callers take `a` from the list that `#uncommitted` has for it. */
function isSameTimer(a: Change, b: IdHash & { readonly topicId: TopicId }): boolean {
  return a.middle === b.middle && a.low === b.low && a.topicId === b.topicId
}

/**
 * The schedules among the timers of one target topic, in memory. With this table, replacing a schedule reads nothing from the log, and
 * listing the schedules does not pass over the other timers.
 */
class ScheduleTable {
  /** The next run of each schedule. The entries have no flags. */
  readonly timers: TimerTable
  /**
   * For each schedule, the time up to which its runs were published or skipped (`doneUntilMs`), in place of a due time. A second packed
   * table saves an object for each schedule.
   */
  readonly #done: TimerTable

  constructor(topicId: TopicId) {
    this.timers = new TimerTable(topicId)
    this.#done = new TimerTable(topicId)
  }

  get sizeBytes(): number {
    if (this.timers.size === 0) return 0
    return MEMORY_BYTES_PER_ITEM.timerTarget + this.timers.sizeBytes + this.#done.sizeBytes
  }

  get(id: IdHash): ScheduleProgress | null {
    const timer = this.timers.get(id)
    return timer && { dueMs: timer.dueMs, doneUntilMs: this.#done.get(id)!.dueMs }
  }

  set(id: IdHash, offset: Offset, { dueMs, doneUntilMs }: ScheduleProgress): void {
    this.timers.set(id, offset, dueMs, 0)
    this.#done.set(id, offset, doneUntilMs, 0)
  }

  delete(id: IdHash): void {
    this.timers.delete(id)
    this.#done.delete(id)
  }
}
