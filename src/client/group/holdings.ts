// Hands out the records of the held partitions as work, and knows which partitions may give any.
import type { Timer } from '../../base/clock.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { ConsumerBatch } from '../consumer/consumer-batch.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import { type HeldPartition, keyOf, type TopicPartition, type Work } from './held-partition.ts'
import { TopicFeeds } from './topic-feeds.ts'

/**
 * How long records are handed out without a turn of the event loop. Code that never waits for I/O would otherwise work through
 * the whole buffer first, and the member would miss its heartbeats.
 */
const SLICE_MS = 20

export class Holdings {
  readonly feeds: TopicFeeds
  /** The work that the user has, the oldest first. It may outlast its partition. */
  readonly inHand = new Set<Work>()
  /** Whether the newest loop or `run` has several records of a partition in progress. Its handlers may outlast it. */
  isConcurrent = false
  /** Changes when a seek or a handover has dropped work. */
  revision = 0
  #sequence = 0
  readonly #parts: ConsumerParts
  readonly #onProgress: () => void
  #pausesAll = false
  /** The partitions for which `#pausesAll` does not hold, by name. A pause outlasts a rebalance. */
  readonly #exceptions = new Set<string>()
  #slice: { readonly endMs: number; readonly timer: Timer } | null = null

  /** @param onProgress called when a position may have moved. */
  constructor(parts: ConsumerParts, onProgress: () => void) {
    this.#parts = parts
    this.#onProgress = () => {
      onProgress()
      parts.changes.notify()
    }
    this.feeds = new TopicFeeds(parts, this.#onProgress)
  }

  /** False while the event loop is due a turn; a change follows then. */
  mayStart(nowMs: number): boolean {
    return this.#slice === null || nowMs < this.#slice.endMs
  }

  /** @throws VltavaError of a partition */
  takeRecord(): Work<ConsumerRecord> | null {
    for (let record = this.feeds.nextRecord(); record !== null; record = this.feeds.nextRecord()) {
      const held = this.feeds.find(record)!
      const seek = held.deferredSeek
      if (seek !== null && record.offset >= seek.fromOffset) {
        held.deferredSeek = null
        if (record.offset < seek.place.offset) {
          this.#move(held, seek.place, record.offset)
          continue
        }
      }
      return held.begin(record, record, this.#sequence++)
    }
    return null
  }

  /** @throws VltavaError of a partition */
  takeBatch(): Work<ConsumerBatch> | null {
    const batch = this.feeds.nextBatch()
    if (batch === null) return null
    const held = this.feeds.find(batch)!
    // A batch is handed out whole, so it cannot leave out the records that an earlier `run` wanted to skip.
    held.deferredSeek = null
    return held.begin(batch, ConsumerBatch.startOf(batch), this.#sequence++)
  }

  /** The user gets the work now. */
  start(work: Work, nowMs: number): void {
    const { context, changes } = this.#parts
    work.mark.startedAtMs = nowMs
    work.held.highestStarted = Math.max(work.held.highestStarted, work.mark.offset)
    this.inHand.add(work)
    if (this.#slice !== null) return
    const timer = context.environment.clock.afterPendingIo(() => {
      this.#slice = null
      changes.notify()
    })
    this.#slice = { endMs: nowMs + SLICE_MS, timer }
  }

  /** The user is done with the work. */
  settle(work: Work, isProcessed: boolean): void {
    this.inHand.delete(work)
    if (isProcessed) work.held.finish(work.mark)
    else work.held.giveUp(work.mark)
    this.#onProgress()
  }

  isBusy(partitions: ReadonlySet<HeldPartition>): boolean {
    for (const { held } of this.inHand) if (partitions.has(held)) return true
    return [...partitions].some((held) => held.hasOpenWork)
  }

  /** Goes back to the unfinished records, for the next loop or run. */
  rewind(): void {
    this.feeds.putBack()
    for (const held of this.feeds.all()) {
      if (held.oldestUnfinished !== null) this.#move(held, held.processed!, 0)
      if (held.isThrottled) this.throttle(held, false)
    }
  }

  /** Forgets the newest work of a partition, whose record is then fetched again. */
  unread({ held, mark }: Work): void {
    this.#move(held, mark, mark.offset)
  }

  /**
   * A handler that seeks cannot know which earlier records are unfinished, or which another handler has just asked for again.
   * So with concurrency, a seek skips nothing before the record of its caller. Unless the call names that record, any
   * handler in progress may be the caller.
   * @param recordOffset the offset of the record that the call names; null if it names only the partition.
   */
  seek(held: HeldPartition, place: EpochPosition, recordOffset: Offset | null): void {
    held.deferredSeek = null
    if (!this.isConcurrent || held.phase === 'starting') {
      this.#move(held, place, 0)
      return
    }
    // The results of `endOffsets` have an offset too.
    const named = recordOffset !== null && recordOffset <= held.highestStarted ? recordOffset : null
    const callerOffset = named ?? this.#highestInProgress(held)
    const keepBelow = Math.min(place.offset, Math.max(callerOffset, held.lastStartedOffset + 1))
    if (named !== null && named < place.offset) held.skip(named)
    const { position, failure } = held.state
    if (failure !== null || position.offset >= Math.min(callerOffset, place.offset))
      this.#move(held, place, keepBelow)
    else if (place.offset > callerOffset) held.deferredSeek = { fromOffset: callerOffset, place }
    // Otherwise an earlier seek went further back, and the reader passes the target on its way.
  }

  isPaused({ topic, partition }: TopicPartition): boolean {
    return this.#pausesAll !== this.#exceptions.has(`${topic}/${partition}`)
  }

  /** @param partitions null: all, and later ones too. */
  setPaused(partitions: readonly TopicPartition[] | null, isPaused: boolean): void {
    if (partitions === null) {
      this.#pausesAll = isPaused
      this.#exceptions.clear()
    }
    for (const { topic, partition } of partitions ?? []) {
      if (isPaused === this.#pausesAll) this.#exceptions.delete(`${topic}/${partition}`)
      else this.#exceptions.add(`${topic}/${partition}`)
    }
    for (const held of this.feeds.all()) this.#gate(held)
  }

  throttle(held: HeldPartition, isThrottled: boolean): void {
    held.isThrottled = isThrottled
    this.#gate(held)
  }

  open(held: HeldPartition): void {
    if (held.phase === 'starting') held.phase = 'reading'
    this.#gate(held)
  }

  leave(held: HeldPartition): void {
    held.leave()
    this.revision++
    this.#gate(held)
  }

  drop(held: HeldPartition): void {
    if (held.phase === 'gone') return
    this.feeds.remove(held)
    held.end()
    this.revision++
    for (const work of this.inHand) if (work.held === held) work.mark.abort?.abort()
    this.#parts.changes.notify()
  }

  close(): void {
    this.#slice?.timer.cancel()
    this.feeds.close()
  }

  /** Moves the reader, and forgets the work from `keepBelow` on. */
  #move(held: HeldPartition, place: EpochPosition, keepBelow: Offset): void {
    held.forgetFrom(keepBelow)
    this.feeds.seek(held, place)
    this.revision++
    this.#onProgress()
  }

  /** Also counts handlers from before the partition was lost and assigned again. */
  #highestInProgress(held: HeldPartition): Offset {
    const key = keyOf(held)
    let highest = held.failedOffset
    for (const work of this.inHand)
      if (keyOf(work.held) === key) highest = Math.max(highest, work.mark.offset)
    return highest
  }

  #gate(held: HeldPartition): void {
    if (held.phase === 'gone') return
    const { position, failure } = held.state
    const isStopped = held.phase !== 'reading' || this.isPaused(held)
    held.state.isThrottled = held.isThrottled && !isStopped
    this.feeds.setPaused(held, isStopped || held.isThrottled)
    // Its fetched records could fill the buffer and stop the others. While all are paused, none needs the room.
    const areAllPaused = this.#pausesAll && this.#exceptions.size === 0
    if (isStopped && !areAllPaused && position.hasBuffered && failure === null) this.feeds.dropFetched(held)
    this.#parts.changes.notify()
  }
}
