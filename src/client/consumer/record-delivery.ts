// The part of a consumer that hands records to the application. It decompresses the batches that the Fetcher has buffered, and delivers
// them round-robin over the topics: record by record (`pollRecord`), whole (`pollBatch`), or several as one list (`pollRecords`). Each of
// these advances each partition's position. With the consumer option `causal`, the CausalOrder decides how much of a batch may be
// delivered.
//
// With `causal`, a record can name records of other partitions on which it depends. Its batch is split before it, and its partition is
// *blocked* until those are delivered. A topic's `subscription` has the buffered batches and the positions of its partitions. Its
// `endBatch` puts the undelivered rest of a batch back at the front, and returns whether memory was freed.
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { isEmptyBatch, recordsCountOf } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { CausalOrder } from './causal-order.ts'
import {
  BatchCursor,
  type BatchSlice,
  ConsumerBatch,
  nextRecord,
  type RecordSource,
} from './consumer-batch.ts'
import type { ConsumerContext } from './consumer-context.ts'
import { withPartitionContext } from './fetch-rules.ts'
import type { Fetcher } from './fetcher.ts'
import type { DequeuedBatch, PartitionState } from './subscription-state.ts'
import type { TopicFetch } from './topic-fetch.ts'

export interface BatchLimits {
  readonly maxRecords: number
  readonly maxBytes: number
}

export interface PolledRecords {
  readonly records: readonly ConsumerRecord[]
  /** The uncompressed size of the stored batches that they are from. */
  readonly sizeBytes: number
}

/** Bounds the objects that `pollRecords` creates for a stored batch, which may hold millions of tiny records. */
const POLL_MAX_RECORDS = 10_000

type PartitionFilter = (topic: string, state: PartitionState) => boolean

interface CurrentBatch {
  readonly topic: TopicFetch
  readonly dequeued: DequeuedBatch
  /** Iterates over the batch's records; null before decoding starts, and if the batch is delivered whole. */
  recordCursor: RecordSource | null
  nextOffset: Offset
}

export class RecordDelivery {
  readonly #fetcher: Fetcher
  readonly #context: ConsumerContext
  readonly #causalOrder: CausalOrder | null
  /** The batch being delivered. It counts as buffered until delivery moves on to the next. */
  #currentBatch: CurrentBatch | null = null
  /** Whether the application may still use a record after the next is read, as the handlers of `run` do. */
  readsAhead = false

  constructor(context: ConsumerContext, fetcher: Fetcher) {
    this.#context = context
    this.#fetcher = fetcher
    this.#causalOrder = context.options.causal ? new CausalOrder(context, fetcher) : null
  }

  get unmetDependencyCount(): number {
    return this.#causalOrder?.unmetDependencyCount ?? 0
  }

  get hasRecords(): boolean {
    return [...this.#fetcher.topics].some(({ subscription }) => subscription.hasDeliverableBatch)
  }

  /** The next record of the current batch; null at its end, after a seek (which changes the position's `revision`), or while paused. */
  nextRecordInBatch(): ConsumerRecord | null {
    const current = this.#currentBatch
    if (current === null || current.recordCursor === null) return null
    const { state, positionRevision } = current.dequeued
    if (state.position.revision !== positionRevision || state.isPaused) return null
    try {
      const record = nextRecord(current.recordCursor)
      // Compaction may have removed the batch's last records; the position still moves past them.
      if (record !== null) this.#advancePosition(current, record.offset + 1)
      else if (state.position.offset < current.nextOffset) this.#advancePosition(current, current.nextOffset)
      return record
    } catch (thrown) {
      this.#failPartition(current, thrown)
      return null
    }
  }

  /** Returns null if no record is available. Throws the error of a failed partition. */
  pollRecord(): ConsumerRecord | null {
    for (;;) {
      const ready = this.nextRecordInBatch()
      if (ready !== null) return ready
      const current = this.#nextBatch()
      if (current === null) return null
      try {
        const { slice, records } = this.#openBatch(current)
        const { cpu } = this.#context.client.environment
        current.recordCursor = records === null ? new BatchCursor(slice, cpu) : cursorOver(records)
        current.nextOffset = slice.nextOffset
      } catch (thrown) {
        this.#failPartition(current, thrown)
      }
    }
  }

  pollBatch(): ConsumerBatch | null {
    for (;;) {
      const current = this.#nextBatch()
      if (current === null) return null
      try {
        const { slice, records } = this.#openBatch(current)
        if (slice.nextOffset > slice.firstOffset) this.#advancePosition(current, slice.nextOffset)
        // With `causal`, a slice can have no records. It is skipped, unless it reaches the end of the partition, for which the
        // application's loop may be waiting.
        if (records?.length !== 0 || slice.nextOffset === slice.highWatermark)
          return new ConsumerBatch(slice, this.#context.client.environment.cpu, records)
      } catch (thrown) {
        this.#failPartition(current, thrown)
      }
    }
  }

  /**
   * Returns the records of the next stored batch, and of its partition's following ones while they fit the limits. The first may
   * exceed them, because stopping inside it means decompressing it again. Needs `readsAhead`, and ignores causal order.
   */
  pollRecords(limits: BatchLimits, accepts: PartitionFilter): PolledRecords | null {
    const records: ConsumerRecord[] = []
    const maxCount = Math.max(limits.maxRecords, POLL_MAX_RECORDS)
    for (;;) {
      let current = this.#nextBatch(accepts)
      if (current === null) return null
      let sizeBytes = 0
      while (current !== null) {
        sizeBytes += this.#readRecords(current, records, maxCount)
        current = this.#followingBatch(limits.maxRecords - records.length, limits.maxBytes - sizeBytes)
      }
      if (records.length > 0) return { records, sizeBytes }
    }
  }

  endBatch(): void {
    if (this.#currentBatch === null) return
    const { topic, dequeued } = this.#currentBatch
    this.#currentBatch = null
    // Wake the fetcher if memory was freed. With `causal`, it fetches a partition only once that has no buffered records, so wake it then
    // too.
    const isDrained = this.#causalOrder !== null && !dequeued.state.position.hasBufferedRecords
    if (topic.subscription.endBatch(dequeued) || isDrained) this.#fetcher.wake()
  }

  forgetCausalState(state: PartitionState): void {
    this.#causalOrder?.forget(state)
  }

  close(): void {
    this.endBatch()
    this.#causalOrder?.close()
  }

  /** Appends the batch's records, and moves the position past them. Returns its uncompressed size. */
  #readRecords(current: CurrentBatch, records: ConsumerRecord[], maxCount: number): number {
    const { batch } = current.dequeued
    if (batch.isControlOrEmpty) {
      current.topic.subscription.advance(current.dequeued, batch.nextOffset)
      return 0
    }
    const countBefore = records.length
    try {
      const slice = this.#decompress(current)
      const cursor = new BatchCursor(slice, this.#context.client.environment.cpu)
      appendRecords(cursor, records, maxCount)
      this.#advancePosition(current, records.length < maxCount ? batch.nextOffset : cursor.offset + 1)
      return cursor.bytes.length
    } catch (thrown) {
      if (records.length > countBefore) this.#advancePosition(current, records.at(-1)!.offset + 1)
      this.#failPartition(current, thrown)
      return 0
    }
  }

  /** Moves on to the next buffered batch of the same partition, if it fits. */
  #followingBatch(freeRecords: number, freeBytes: number): CurrentBatch | null {
    if (this.#currentBatch === null || freeRecords <= 0) return null
    const { topic, dequeued } = this.#currentBatch
    const bytes = dequeued.state.batches[0]?.bytes
    if (bytes === undefined || bytes.length > freeBytes || recordsCountOf(bytes, 0) > freeRecords) return null
    this.endBatch()
    return this.#beginBatch(topic, topic.subscription.takeFrom(dequeued.state))
  }

  #beginBatch(topic: TopicFetch, dequeued: DequeuedBatch): CurrentBatch {
    if (this.readsAhead) dequeued.batch.responseBuffer.preventRecycling()
    this.#currentBatch = { topic, dequeued, recordCursor: null, nextOffset: dequeued.batch.nextOffset }
    return this.#currentBatch
  }

  #nextBatch(accepts?: PartitionFilter): CurrentBatch | null {
    const previous = this.#currentBatch?.dequeued.batch.responseBuffer
    this.endBatch()
    // Let the previous batch's receive buffer be reused. Only here is the application known to be done with that batch: after a seek, a
    // close or a `break` it may still use it.
    previous?.recycleIfReleased()
    const { topics } = this.#fetcher
    do {
      for (const topic of topics) {
        const dequeued = this.#dequeueBatch(topic, accepts)
        if (dequeued !== null) {
          this.#fetcher.moveTopicToBackOfQueue(topic)
          return this.#beginBatch(topic, dequeued)
        }
        // A partition's failure is thrown once, after its buffered records. It is thrown again only if no other partition can be read.
        const failure = topic.subscription.takeFailure(() =>
          [...topics].some((one) => one.subscription.hasReadablePartition),
        )
        if (failure !== null) throw failure
      }
      // Repeat, because checking one topic's causal dependencies may have unblocked a topic that was already checked.
    } while (this.#causalOrder !== null && this.hasRecords)
    return null
  }

  /**
   * Takes the topic's next deliverable batch. It moves the position past control batches and empty ones, except an empty one at the end.
   */
  #dequeueBatch({ name, subscription }: TopicFetch, accepts?: PartitionFilter): DequeuedBatch | null {
    const causal = this.#causalOrder
    for (;;) {
      const hasUnblocked = causal?.recheckBlockedPartitions()
      const taken = subscription.take(accepts && ((state) => accepts(name, state)))
      if (taken === null) causal?.evictBlockedBatches(subscription)
      // Wake the fetcher: with causal ordering it skips partitions that wait for a dependency or still have buffered batches.
      if (causal !== null && (taken === null || hasUnblocked)) this.#fetcher.wake()
      if (taken === null || !taken.batch.isControlOrEmpty || isEmptyBatchAtEnd(taken)) return taken
      subscription.advance(taken, taken.batch.nextOffset)
      if (subscription.endBatch(taken)) this.#fetcher.wake()
    }
  }

  /** Decompresses the batch. The returned `records` is null unless the `causal` option has already required decoding them. */
  #openBatch(current: CurrentBatch): {
    readonly slice: BatchSlice
    readonly records: readonly ConsumerRecord[] | null
  } {
    if (this.#causalOrder === null) return { slice: this.#decompress(current), records: null }
    return this.#causalOrder.next(current.dequeued, () => this.#decompress(current))
  }

  /** Batches are buffered compressed and decompressed only here, one at a time (SEC-14). */
  #decompress({ topic, dequeued: { state, batch } }: CurrentBatch): BatchSlice {
    const { bytes, firstOffset, nextOffset, leaderEpoch } = batch
    const { partition } = state
    // A follower that took over since the batch was fetched may have reported a lower high watermark.
    const highWatermark = Math.max(state.fetch.highWatermark ?? 0, nextOffset)
    const decompressed = decompressRecords(bytes, this.#context.client.environment.cpu)
    if (decompressed !== undefined) topic.subscription.retainDecompressed(decompressed.length)
    return {
      topic: topic.name,
      partition,
      bytes,
      decompressed,
      firstOffset,
      nextOffset,
      leaderEpoch,
      highWatermark,
    }
  }

  #advancePosition({ topic, dequeued }: CurrentBatch, offset: Offset): void {
    topic.subscription.advance(dequeued, offset)
    const { partition, position } = dequeued.state
    // If a read-your-writes session has created the consumer, each delivery advances the session's positions too.
    this.#context.sessionPositions?.add({
      topic: topic.identity!,
      partition,
      offset,
      leaderEpoch: position.leaderEpoch,
    })
  }

  /** Fails the partition at its position, because skipping an undecodable record would leave a gap. */
  #failPartition({ topic: { name, subscription }, dequeued }: CurrentBatch, thrown: unknown): void {
    if (!(thrown instanceof VltavaError)) throw thrown
    const { state } = dequeued
    this.#currentBatch = null
    subscription.endBatch(dequeued)
    // A seek to the same position discards the partition's buffered batches and its fetch in flight.
    subscription.seek(state, state.position)
    subscription.fail(state, withPartitionContext(name, state, thrown))
    this.#fetcher.wake()
  }
}

/** An empty batch at the end of a partition is delivered, because the application's loop may be waiting to reach that end. */
function isEmptyBatchAtEnd({ state, batch }: DequeuedBatch): boolean {
  return isEmptyBatch(batch.bytes, 0) && batch.nextOffset >= (state.fetch.highWatermark ?? 0)
}

/** A function of its own, so that V8 spends its whole inlining budget on this loop. */
function appendRecords(cursor: BatchCursor, records: ConsumerRecord[], maxCount: number): void {
  while (records.length < maxCount && cursor.next()) records.push(cursor.record())
}

function cursorOver(records: readonly ConsumerRecord[]): RecordSource {
  let index = -1
  return { next: () => ++index < records.length, record: () => records[index]! }
}

export interface IteratorSource<T> {
  /** The next value if it is available without waiting; null otherwise. */
  readonly nextIfReady: () => T | null
  readonly next: () => Promise<T | null>
  /** Called once, when the loop exits for any reason. */
  readonly onEnd: () => void
}

/** The async iterator for `for await`. Overlapping calls of `next` are served in order. */
export class ConsumerIterator<T> implements AsyncIterableIterator<T> {
  readonly #source: IteratorSource<T>
  #pendingNext: Promise<unknown> | null = null
  #hasEnded = false

  constructor(source: IteratorSource<T>) {
    this.#source = source
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  next(): Promise<IteratorResult<T>> {
    if (this.#pendingNext === null && !this.#hasEnded) {
      const value = this.#source.nextIfReady()
      if (value !== null) return Promise.resolve({ value, done: false })
    }
    return this.#enqueueNext()
  }

  /** Separate from `next`, which would otherwise allocate the context of these closures for every record. */
  #enqueueNext(): Promise<IteratorResult<T>> {
    const before = this.#pendingNext ?? Promise.resolve()
    // Wait for the previous `next` call, but ignore its error, which its own caller gets.
    const result = before.then(
      () => this.#next(),
      () => this.#next(),
    )
    this.#pendingNext = result
    const clear = (): void => {
      if (this.#pendingNext === result) this.#pendingNext = null
    }
    result.then(clear, clear)
    return result
  }

  /** Waits for a pending call of `next`, as an async generator does. */
  async return(): Promise<IteratorResult<T>> {
    await this.#pendingNext?.catch(() => {})
    this.#end()
    return { value: undefined, done: true }
  }

  async #next(): Promise<IteratorResult<T>> {
    if (this.#hasEnded) return { value: undefined, done: true }
    let value: T | null
    try {
      value = await this.#source.next()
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
    this.#source.onEnd()
  }
}
