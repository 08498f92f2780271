// Hands out the fetched batches, record by record or as a whole, and moves the positions on.
import type { Cpu } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { expandRecords } from '../../record/batch-compression.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { CausalRuns } from './causal-runs.ts'
import { BatchRecords, type BatchSlice, ConsumerBatch } from './consumer-batch.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState, TakenBatch } from './subscription-state.ts'

/** The parts of the consumer and its fetcher that the reader needs. */
export interface ReaderSource {
  readonly cpu: Cpu
  readonly topic: string
  /** null until the topic is known. */
  subscription(): SubscriptionState | null
  /** The error that ended all reading; null while there is none. */
  fatal(): VltavaError | null
  isClosed(): boolean
  /** Absent in a consumer of one topic. */
  readonly readsOtherTopic?: () => boolean
  /** Resolves when there may be a batch or an error to hand out. */
  progressed(): Promise<void>
  /** Called when the buffer has room again. */
  onRoom(): void
  /** null without causal order. */
  readonly causal: CausalRuns | null
  /** Called after the position of the partition has moved. */
  readonly onHandedOut: ((state: PartitionState) => void) | null
}

/** The part of a batch that is being handed out. */
interface Current {
  readonly taken: TakenBatch
  /** null when it was handed out as a whole. */
  readonly records: Pick<BatchRecords, 'next'> | null
  readonly nextOffset: Offset
}

export class Reader {
  readonly #source: ReaderSource
  /** Its memory counts until the next one is taken. */
  #current: Current | null = null

  constructor(source: ReaderSource) {
    this.#source = source
  }

  /** The next record of the current batch; null when it has none left. */
  readyRecord(): ConsumerRecord | null {
    const current = this.#current
    if (current === null || current.records === null || !this.#isReadable(current.taken)) return null
    const { taken, records, nextOffset } = current
    try {
      const record = records.next()
      if (record === null) {
        // Compaction may have removed the last records of the batch; the position moves behind them all the same.
        if (taken.state.position.offset < nextOffset) this.#handedOut(taken, nextOffset)
        return null
      }
      this.#handedOut(taken, record.offset + 1)
      return record
    } catch (thrown) {
      this.#unreadable(taken, thrown)
      return null
    }
  }

  /** @returns null once the consumer is closed. @throws VltavaError of a partition, or what ended the consumer. */
  nextRecord(): Promise<ConsumerRecord | null> {
    return this.#awaited(() => this.pollRecord())
  }

  /** As `nextRecord`, for a batch. */
  nextBatch(): Promise<ConsumerBatch | null> {
    return this.#awaited(() => this.pollBatch())
  }

  /** @returns null while no record is there. @throws VltavaError as `nextRecord` does. */
  pollRecord(): ConsumerRecord | null {
    for (;;) {
      const ready = this.readyRecord()
      if (ready !== null) return ready
      const taken = this.#next()
      if (taken === null) return null
      try {
        const { slice, records } = this.#open(taken)
        const cursor = records === null ? new BatchRecords(slice, this.#source.cpu) : cursorOver(records)
        this.#current = { taken, records: cursor, nextOffset: slice.nextOffset }
      } catch (thrown) {
        this.#unreadable(taken, thrown)
      }
    }
  }

  /** As `pollRecord`, for a batch. */
  pollBatch(): ConsumerBatch | null {
    for (;;) {
      const taken = this.#next()
      if (taken === null) return null
      try {
        const { slice, records } = this.#open(taken)
        const { firstOffset, nextOffset } = slice
        this.#current = { taken, records: null, nextOffset }
        if (nextOffset > firstOffset) this.#handedOut(taken, nextOffset)
        if (records?.length !== 0) return new ConsumerBatch(slice, this.#source.cpu, records)
      } catch (thrown) {
        this.#unreadable(taken, thrown)
      }
    }
  }

  /** Returns the slice of the current batch, for the next loop or until the partition is resumed. */
  putBack(): void {
    const subscription = this.#source.subscription()
    if (this.#current === null || subscription === null) return
    const { taken } = this.#current
    this.#current = null
    const isDrained = this.#source.causal !== null && !taken.state.position.hasBuffered
    if (subscription.putBack(taken) || isDrained) this.#source.onRoom()
  }

  async #awaited<T>(poll: () => T | null): Promise<T | null> {
    for (;;) {
      const value = poll()
      if (value !== null || this.#source.isClosed()) return value
      await this.#source.progressed()
    }
  }

  /** Takes the next batch with records; null while none is there. */
  #next(): TakenBatch | null {
    this.putBack()
    for (;;) {
      if (this.#source.isClosed()) return null
      const subscription = this.#source.subscription()
      const taken = subscription && this.#take(subscription)
      if (subscription !== null && taken !== null) {
        if (!taken.batch.isSkipped) return taken
        subscription.advance(taken, taken.batch.nextOffset)
        if (subscription.putBack(taken)) this.#source.onRoom()
        continue
      }
      const failure = subscription?.takeFailure(this.#source.readsOtherTopic) ?? this.#source.fatal()
      if (failure !== null) throw failure
      return null
    }
  }

  #take(subscription: SubscriptionState): TakenBatch | null {
    const { causal } = this.#source
    if (causal === null) return subscription.take()
    const hasReleased = causal.checkWaits()
    const taken = subscription.take()
    if (taken === null) causal.evictBlocked(subscription)
    // A causal consumer fetches a partition only once its batches are used up.
    if (taken === null || hasReleased) this.#source.onRoom()
    return taken
  }

  /** `records` is null where they are not read yet. @throws VltavaError */
  #open(taken: TakenBatch): {
    readonly slice: BatchSlice
    readonly records: readonly ConsumerRecord[] | null
  } {
    return (
      this.#source.causal?.next(taken, () => this.#restOf(taken)) ?? {
        slice: this.#restOf(taken),
        records: null,
      }
    )
  }

  #handedOut(taken: TakenBatch, nextOffset: Offset): void {
    this.#source.subscription()!.advance(taken, nextOffset)
    this.#source.onHandedOut?.(taken.state)
  }

  #isReadable({ state, revision }: TakenBatch): boolean {
    return !this.#source.isClosed() && state.position.revision === revision && !state.isPaused
  }

  /** Fails the partition at its position, because skipping an unreadable record would leave a gap. */
  #unreadable(taken: TakenBatch, thrown: unknown): void {
    if (!(thrown instanceof VltavaError)) throw thrown
    const { state } = taken
    const subscription = this.#source.subscription()!
    this.#current = null
    subscription.putBack(taken)
    const { offset, leaderEpoch } = state.position
    subscription.seek(state, { offset, leaderEpoch })
    const { definite, retriable, code } = thrown
    const where = `Topic "${this.#source.topic}" partition ${state.partition}, at offset ${offset}`
    subscription.fail(
      state,
      new VltavaError(code, `${where}: ${thrown.message}`, { definite, retriable, cause: thrown }),
    )
    this.#source.onRoom()
  }

  /** Batches wait compressed and are expanded only here, one at a time (SEC-14). @throws VltavaError */
  #restOf({ state, batch }: TakenBatch): BatchSlice {
    const { bytes, firstOffset, nextOffset, leaderEpoch } = batch
    const highWatermark: Offset = state.fetch.highWatermark ?? nextOffset
    const { topic, cpu } = this.#source
    const expanded = expandRecords(bytes, cpu)
    if (expanded !== undefined) this.#source.subscription()!.retainDecompressed(expanded.length)
    return {
      topic,
      partition: state.partition,
      bytes,
      decompressed: expanded,
      firstOffset,
      nextOffset,
      leaderEpoch,
      highWatermark,
    }
  }
}

function cursorOver(records: readonly ConsumerRecord[]): Current['records'] {
  let index = 0
  return { next: () => records[index++] ?? null }
}

/** Where a loop over records or batches takes them from. */
export interface Reading<T> {
  /** The next value if it is available without waiting; null otherwise. */
  readonly ready: () => T | null
  /** Waits for the next value; null at the end. */
  readonly next: () => Promise<T | null>
  /** Called once, when the loop was left, has ended or has failed. */
  readonly onEnd: () => void
}

/** The iterator behind `for await`. Calls of `next` that overlap are served in their order. */
export class ReadingIterator<T> implements AsyncIterableIterator<T> {
  readonly #reading: Reading<T>
  /** The newest call of `next` that has not settled; null when there is none. */
  #pending: Promise<unknown> | null = null
  #hasEnded = false

  constructor(reading: Reading<T>) {
    this.#reading = reading
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<T>> {
    if (this.#pending === null && !this.#hasEnded) {
      const value = this.#reading.ready()
      if (value !== null) return Promise.resolve({ value, done: false })
    }
    const before = this.#pending ?? Promise.resolve()
    // An error of the earlier call goes to its own caller.
    const result = before.then(
      () => this.#next(),
      () => this.#next(),
    )
    this.#pending = result
    const clear = (): void => {
      if (this.#pending === result) this.#pending = null
    }
    result.then(clear, clear)
    return result
  }

  /** Waits for a pending call of `next`, as the iterator of an async generator does. */
  async return(): Promise<IteratorResult<T>> {
    await this.#pending?.catch(() => {})
    this.#end()
    return { value: undefined, done: true }
  }

  async #next(): Promise<IteratorResult<T>> {
    if (this.#hasEnded) return { value: undefined, done: true }
    let value: T | null
    try {
      value = await this.#reading.next()
    } catch (error) {
      this.#end()
      throw error
    }
    if (value !== null) return { value, done: false }
    this.#end()
    return { value: undefined, done: true }
  }

  #end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#reading.onEnd()
  }
}
