// Spreads appends that decompress or compress batches over event loop iterations (SEC-14). A few hundred bytes can decompress to
// 8 MiB, so one socket read could otherwise block heartbeats and all other clients for seconds.
import type { Clock } from '../../base/clock.ts'
import { hasBatchNotIn } from '../../formats/record/batch-compression.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  COMPRESSION_THREADS_MAX,
  DECOMPRESSION_QUEUE_MAX,
  DECOMPRESSION_QUEUE_MAX_BYTES,
} from '../../model/limits.ts'

/** The time budget for appending compressed batches in one event loop iteration. */
const TIME_SLICE_MS = 10
/** A partition with nothing queued may exceed the queue's limits by this factor, so that another's backlog cannot lock it out. */
const FIRST_APPEND_LIMIT_FACTOR = 1.25

type SchedulerClock = Pick<Clock, 'monotonicMs' | 'afterPendingIo'>

export interface ScheduledAppend {
  readonly batches: Uint8Array
  /** Whether `run` may return a promise if it is called now. The topic's configs can change while the append is queued. */
  mayUseThread(): boolean
  /** Must not throw or reject. It returns a promise if it goes on in a thread; the partition's next append waits for that. */
  run(): Promise<void> | undefined
}

/** Keeps the order of appends within a partition, and serves partitions round-robin. */
export class DecompressionScheduler {
  readonly #clock: SchedulerClock
  /** The deferred appends by partition. Each partition here is in one of the two sets below, or has an append in a thread. */
  readonly #queuedAppends = new Map<string, ScheduledAppend[]>()
  /** The partitions that wait for a time slice, in the order of their turns. */
  readonly #awaitingTime = new Set<string>()
  /** The partitions whose turn came while all threads were busy. They get the next free ones. */
  readonly #awaitingThread = new Set<string>()
  #busyThreadCount = 0
  #queuedAppendCount = 0
  #queuedAppendBytes = 0
  /** While this is above 0, the next time slice is scheduled. */
  #timeSliceSpentMs = 0

  constructor(clock: SchedulerClock) {
    this.#clock = clock
  }

  /** Whether the batches may be appended as they are without `run`. Uncompressed ones wait only for their partition's queue. */
  isExempt(partition: string, batches: Uint8Array): boolean {
    return !this.#queuedAppends.has(partition) && !hasBatchNotIn(batches, 'none')
  }

  /** Runs the append now or in a later event loop iteration. Throws SERVER_BUSY if too many wait. */
  run(partition: string, append: ScheduledAppend): void {
    const queue = this.#queuedAppends.get(partition)
    if (queue === undefined && this.#timeSliceSpentMs < TIME_SLICE_MS && !this.#lacksThread(append)) {
      this.#start(partition, append)
      return
    }
    const factor = queue?.length ? 1 : FIRST_APPEND_LIMIT_FACTOR
    if (
      this.#queuedAppendCount >= factor * DECOMPRESSION_QUEUE_MAX ||
      this.#queuedAppendBytes >= factor * DECOMPRESSION_QUEUE_MAX_BYTES
    ) {
      throw new VltavaError(
        'SERVER_BUSY',
        'Batches arrive faster than this broker decompresses or compresses them. Send them again later.',
      )
    }
    this.#queuedAppendCount++
    this.#queuedAppendBytes += append.batches.length
    if (queue !== undefined) {
      queue.push(append)
      return
    }
    this.#queuedAppends.set(partition, [append])
    if (this.#lacksThread(append)) this.#awaitingThread.add(partition)
    else this.#awaitingTime.add(partition)
  }

  #lacksThread(append: ScheduledAppend): boolean {
    return this.#busyThreadCount >= COMPRESSION_THREADS_MAX && append.mayUseThread()
  }

  #start(partition: string, append: ScheduledAppend): void {
    const startMs = this.#clock.monotonicMs()
    const inThread = append.run()
    const tookMs = this.#clock.monotonicMs() - startMs
    if (this.#timeSliceSpentMs === 0 && tookMs > 0) this.#clock.afterPendingIo(() => this.#runNextTimeSlice())
    this.#timeSliceSpentMs += tookMs
    if (inThread === undefined) {
      this.#endTurn(partition)
      return
    }
    this.#busyThreadCount++
    if (!this.#queuedAppends.has(partition)) this.#queuedAppends.set(partition, [])
    const resume = (): void => {
      this.#busyThreadCount--
      this.#endTurn(partition)
      this.#runQueued()
    }
    inThread.then(resume, resume)
  }

  #endTurn(partition: string): void {
    if (this.#queuedAppends.get(partition)?.length) this.#awaitingTime.add(partition)
    else this.#queuedAppends.delete(partition)
  }

  #runNextTimeSlice(): void {
    this.#timeSliceSpentMs = 0
    this.#runQueued()
  }

  #runQueued(): void {
    while (this.#timeSliceSpentMs < TIME_SLICE_MS) {
      const hasFreeThread = this.#busyThreadCount < COMPRESSION_THREADS_MAX
      const waiting =
        hasFreeThread && this.#awaitingThread.size > 0 ? this.#awaitingThread : this.#awaitingTime
      const [partition] = waiting
      if (partition === undefined) return
      waiting.delete(partition)
      const queue = this.#queuedAppends.get(partition)!
      if (this.#lacksThread(queue[0]!)) {
        this.#awaitingThread.add(partition)
        continue
      }
      const append = queue.shift()!
      this.#queuedAppendCount--
      this.#queuedAppendBytes -= append.batches.length
      this.#start(partition, append)
    }
  }
}
