// One partition of the timer topic during one leadership: its log, together with the in-memory index of its pending timers, which are the
// records that wait there to be published to another topic. An index entry has little more than the hash of a timer's id, its offset and
// its due time, so the rest is read from the log. Every append goes through here, so the index always reflects the end of the log, and a
// check of the index followed by an append is atomic.

import type { DueTimer } from '../../core/timers/publication.ts'
import { readTimer, TOPIC_ID_BYTES } from '../../core/timers/stored-timer.ts'
import type { TimerIndex } from '../../core/timers/timer-index.ts'
import type { IndexedTimer } from '../../core/timers/timer-table.ts'
import { forEachBatch, RecordCursor } from '../../formats/record/batch-reader.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { type ShardLoader, whenOffsetCommitted } from '../coordinator-runtime/shard-loader.ts'
import type { LeaderRole } from '../partition/leader-role.ts'

/** Small batches that follow each other are read together. */
const READ_BYTES = 16 * 1024
/** A read takes several turns of a busy event loop, so many run at once, as far as the batches seen so far are small. */
const PARALLEL_READS = { first: 8, max: 128, bytes: 2 * 1024 * 1024 } as const
/** Timers that are closer than this are probably in the same read. */
const PARALLEL_READ_GAP_OFFSETS = 250
/** What one call of `readTimers` reads from the log, and what it keeps, before it stops. */
const SCANNED_MAX_BYTES = 32 * 1024 * 1024
const KEPT_MAX_BYTES = 4 * 1024 * 1024
const YIELD_AFTER_BYTES = 1024 * 1024

export interface ReadTimer extends DueTimer {
  /** The timestamp of the timer's record. */
  readonly timestampMs: number
}

export interface ReadTimers {
  readonly timers: readonly ReadTimer[]
  readonly unreadable: readonly { readonly entry: IndexedTimer; readonly error: VltavaError }[]
  /** How many of the entries were dealt with, from the first. At least one. */
  readonly count: number
}

/** @param readyMs the earliest time at which a timer may have become ready. */
type AppendListener = (written: Promise<void>, readyMs: number) => void

export class TimerLog {
  readonly index: TimerIndex
  readonly role: LeaderRole
  readonly #environment: BrokerEnvironment
  readonly #loader: ShardLoader
  readonly #onAppended: AppendListener
  /**
   * The timers that are about to be replaced, and so must not be published. Each is represented by `high`, 32 bits of the hash of its id. A
   * collision only makes another timer wait too.
   */
  readonly #reserved = new Set<number>()
  /**
   * The due timers that are being published as jobs of a queue. Other timers are published in a transaction, but a job has an id that makes
   * a repeated append harmless.
   */
  readonly #jobsInFlight = new Set<readonly DueTimer[]>()
  #copiedBelow: Offset
  #lastWrite: Promise<unknown> = Promise.resolve()

  constructor(
    environment: BrokerEnvironment,
    loader: ShardLoader,
    index: TimerIndex,
    onAppended: AppendListener,
  ) {
    this.#environment = environment
    this.#loader = loader
    this.role = loader.role
    this.index = index
    this.#onAppended = onAppended
    this.#copiedBelow = index.endOffset
  }

  get hasEnded(): boolean {
    return this.#loader.hasEnded
  }

  /**
   * A broker sometimes writes an existing timer again. From this offset on, no record is such a copy, so each timer there is new. Any
   * record of an earlier leader may be a copy.
   */
  get copiedBelow(): Offset {
    return this.#copiedBelow
  }

  /** The timers that this leader, or an open transaction of an earlier one, is publishing to the topic right now. */
  publishing(topicId: TopicId): Pick<IndexedTimer, 'keyHash'>[] {
    const jobs = [...this.#jobsInFlight].flat().filter(({ entry }) => entry.topicId === topicId)
    return [...this.index.inPublishingTransactions(topicId), ...jobs.map(({ entry }) => entry)]
  }

  async whilePublishingJobs(timers: readonly DueTimer[], task: () => Promise<void>): Promise<void> {
    this.#jobsInFlight.add(timers)
    try {
      await task()
    } finally {
      this.#jobsInFlight.delete(timers)
    }
  }

  /**
   * Whether the broker may publish the timer with an append in this turn of the event loop: no later record has replaced or cancelled it,
   * and it is not reserved.
   */
  mayPublish(entry: IndexedTimer): boolean {
    return this.index.isLatest(entry) && !this.#reserved.has(entry.high)
  }

  /** No publication of these timers begins during the task. Only one task may run at a time. */
  async whileReserved<T>(entries: readonly IndexedTimer[], task: () => Promise<T>): Promise<T> {
    for (const { high } of entries) this.#reserved.add(high)
    try {
      return await task()
    } finally {
      this.#reserved.clear()
    }
  }

  /**
   * Appends one batch whose records are already encoded as stored timers, and adds it to the index. `isPipelined` says that the producer
   * sent it while earlier batches were unacknowledged. `version` is Kafka's transaction version.
   */
  append(batch: Uint8Array, acks: -1 | 0 | 1, isPipelined: boolean, version?: 1 | 2): LeaderAppendResult {
    if (this.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER', undefined, { definite: true })
    const appended = this.role.appendValidated(batch, acks, isPipelined, version)
    if (appended.isDuplicate) return appended
    this.#lastWrite = appended.written.catch(() => {})
    this.#onAppended(appended.written, this.index.addBatch(batch))
    return appended
  }

  /** Appends the broker's own batches before it returns, and resolves once they are committed. */
  async commit(batches: readonly Uint8Array[]): Promise<void> {
    const appended = batches.map((batch) => this.append(batch, -1, false, 2))
    const last = appended.at(-1)
    if (last === undefined) return
    await Promise.all(appended.map(({ written }) => written))
    if (!(await whenOffsetCommitted(this.role, last.endOffset)) || this.hasEnded)
      throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  }

  /** Resolves once the records below the offset are committed. Throws NOT_COORDINATOR if the leadership ends first. */
  async whenCommitted(endOffset: Offset): Promise<void> {
    const { role } = this
    const isCommitted = endOffset <= role.highWatermark || (await whenOffsetCommitted(role, endOffset))
    if (!isCommitted || this.hasEnded) throw new VltavaError('NOT_COORDINATOR')
  }

  /** Like `commit`, for batches in which the broker writes existing timers again, or the next run of a schedule. It moves `copiedBelow`. */
  commitCopies(batches: readonly Uint8Array[]): Promise<void> {
    const committed = this.commit(batches)
    if (batches.length > 0) this.#copiedBelow = this.index.endOffset
    return committed
  }

  /**
   * Reads the records of the entries, as far as the limits allow. It leaves out those that were replaced and compacted away. Each read
   * begins at an unread entry, and also picks up the other wanted records that it passes.
   */
  async readTimers(entries: readonly IndexedTimer[]): Promise<ReadTimers> {
    const { cpu, clock } = this.#environment
    const unread = new Map(entries.map((each) => [each.offset, each]))
    const found = new Map<Offset, ReadTimer>()
    const unreadable: { readonly entry: IndexedTimer; readonly error: VltavaError }[] = []
    const bytes = { scanned: 0, kept: 0, yieldedAt: 0 }
    const visit = (cursor: RecordCursor): void => {
      const wanted = unread.get(cursor.offset)
      bytes.scanned += cursor.recordEnd - cursor.recordPosition
      if (wanted === undefined) return
      found.set(cursor.offset, {
        entry: wanted,
        timer: readTimer(cursor, cpu),
        timestampMs: cursor.timestampMs,
      })
      unread.delete(cursor.offset)
      bytes.kept += cursor.recordEnd - cursor.recordPosition
    }
    const read = async (entry: IndexedTimer): Promise<void> => {
      try {
        await this.#visitFrom(entry.offset, READ_BYTES, visit)
        if (unread.has(entry.offset) && this.index.isLatest(entry))
          throw new VltavaError('STORAGE_ERROR', `The log has no timer at offset ${entry.offset}.`)
      } catch (error) {
        if (!(error instanceof VltavaError) || this.hasEnded) throw error
        if (unread.has(entry.offset)) unreadable.push({ entry, error })
      }
      unread.delete(entry.offset)
    }
    if (entries.some((entry) => entry.offset >= this.role.log.logEndOffset)) await this.#lastWrite
    for (
      let readsCount = 0;
      unread.size > 0 && bytes.scanned < SCANNED_MAX_BYTES && bytes.kept < KEPT_MAX_BYTES;
    ) {
      // As many reads as fit into `PARALLEL_READS.bytes`, going by the average size of the reads so far.
      const fitting =
        readsCount === 0 ? PARALLEL_READS.first : (PARALLEL_READS.bytes * readsCount) / bytes.scanned
      const reads = nextReads(unread.values(), Math.min(fitting, PARALLEL_READS.max))
      readsCount += reads.length
      await Promise.all(reads.map(read))
      if (bytes.scanned - bytes.yieldedAt < YIELD_AFTER_BYTES) continue
      bytes.yieldedAt = bytes.scanned
      await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
    }
    const firstUnread = entries.findIndex((entry) => unread.has(entry.offset))
    const count = firstUnread < 0 ? entries.length : firstUnread
    return {
      timers: entries.slice(0, count).flatMap((entry) => found.get(entry.offset) ?? []),
      unreadable,
      count,
    }
  }

  /** The pending timers of the batch at this offset, with the timestamps of their records. */
  async readBatch(baseOffset: Offset): Promise<readonly ReadTimer[]> {
    const { cpu } = this.#environment
    const timers: ReadTimer[] = []
    await this.#visitFrom(baseOffset, 1, (cursor) => {
      // A null value ends a timer. The key is the id of the target topic, followed by the timer's id.
      if (cursor.valueBytes < 0) return
      const key = cursor.key()!
      const topicId = cpu.decodeUtf8(key.subarray(0, TOPIC_ID_BYTES))
      const entry = this.index.find(topicId, key.subarray(TOPIC_ID_BYTES))
      if (entry?.offset === cursor.offset)
        timers.push({ entry, timer: readTimer(cursor, cpu), timestampMs: cursor.timestampMs })
    })
    return timers
  }

  async #visitFrom(offset: Offset, maxBytes: number, visit: (record: RecordCursor) => void): Promise<void> {
    const { batches } = await this.role.read({
      offset,
      maxBytes,
      atLeastOneBatch: true,
      isolation: 'logEndOffset',
    })
    for (const bytes of batches)
      forEachBatch(bytes, (position, sizeBytes) => {
        for (const cursor = new RecordCursor(bytes.subarray(position, position + sizeBytes)); cursor.next(); )
          visit(cursor)
      })
  }
}

/** The first unread entry, and some of the next ones that are elsewhere in the log. */
function nextReads(unread: Iterable<IndexedTimer>, countMax: number): IndexedTimer[] {
  const reads: IndexedTimer[] = []
  let seenCount = 0
  for (const each of unread) {
    if (reads.every((entry) => Math.abs(entry.offset - each.offset) >= PARALLEL_READ_GAP_OFFSETS))
      reads.push(each)
    if (++seenCount >= countMax) break
  }
  return reads
}
