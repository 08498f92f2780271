// Spreads appends of compressed batches over event loop iterations (SEC-14). A few hundred bytes can decompress to 8 MiB, so one
// socket read could otherwise block heartbeats and all other clients for seconds.
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { DECOMPRESSION_QUEUE_MAX, DECOMPRESSION_QUEUE_MAX_BYTES } from '../../model/limits.ts'
import { hasCompressedBatch } from '../../record/batch-compression.ts'

/** The time budget for appending compressed batches in one event loop iteration. */
const TIME_SLICE_MS = 10

type SchedulerClock = Pick<Clock, 'monotonicMs' | 'afterPendingIo'>

/** Keeps the order of appends within a partition, and serves partitions round-robin. */
export class DecompressionScheduler {
  readonly #clock: SchedulerClock
  /** Appends deferred to a later event loop iteration, by partition. While any are queued, that iteration is scheduled. */
  readonly #queuedAppends = new Map<string, (() => void)[]>()
  #queuedAppendCount = 0
  #queuedAppendBytes = 0
  #timeSliceSpentMs = 0

  constructor(clock: SchedulerClock) {
    this.#clock = clock
  }

  /** Whether the batches may be appended without `run`. Uncompressed ones wait only for earlier batches of their partition. */
  isExempt(partition: string, batches: Uint8Array): boolean {
    return !this.#queuedAppends.has(partition) && !hasCompressedBatch(batches)
  }

  /** Calls `append`, which must not throw, now or in a later event loop iteration. Throws SERVER_BUSY if too many wait. */
  run(partition: string, batches: Uint8Array, append: () => void): void {
    const queue = this.#queuedAppends.get(partition)
    if (queue === undefined && this.#timeSliceSpentMs < TIME_SLICE_MS) {
      this.#runAndChargeTime(append)
      return
    }
    if (
      this.#queuedAppendCount >= DECOMPRESSION_QUEUE_MAX ||
      this.#queuedAppendBytes >= DECOMPRESSION_QUEUE_MAX_BYTES
    ) {
      throw new VltavaError(
        'SERVER_BUSY',
        'Compressed batches arrive faster than this broker expands them. Send them again later.',
      )
    }
    this.#queuedAppendCount++
    this.#queuedAppendBytes += batches.length
    const begin = (): void => {
      this.#queuedAppendCount--
      this.#queuedAppendBytes -= batches.length
      this.#runAndChargeTime(append)
    }
    if (queue === undefined) this.#queuedAppends.set(partition, [begin])
    else queue.push(begin)
  }

  #runAndChargeTime(append: () => void): void {
    const startMs = this.#clock.monotonicMs()
    append()
    const tookMs = this.#clock.monotonicMs() - startMs
    if (this.#timeSliceSpentMs === 0 && tookMs > 0) this.#clock.afterPendingIo(() => this.#runNextTimeSlice())
    this.#timeSliceSpentMs += tookMs
  }

  #runNextTimeSlice(): void {
    this.#timeSliceSpentMs = 0
    // A partition with more queued appends moves to the end of the map, where this loop reaches it again (round-robin).
    for (const [partition, queue] of this.#queuedAppends) {
      if (this.#timeSliceSpentMs >= TIME_SLICE_MS) return
      const begin = queue.shift()!
      this.#queuedAppends.delete(partition)
      if (queue.length > 0) this.#queuedAppends.set(partition, queue)
      begin()
    }
  }
}
