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
  #waitingCount = 0
  #waitingBytes = 0
  #spentMs = 0

  constructor(clock: SchedulerClock) {
    this.#clock = clock
  }

  /**
   * Calls `append` now or in a later event loop iteration, or throws SERVER_BUSY. Uncompressed batches wait only for earlier
   * batches of their own partition.
   */
  run<T>(partition: string, batches: Uint8Array, append: () => Promise<T>): Promise<T> {
    const queue = this.#queuedAppends.get(partition)
    if (queue === undefined) {
      if (!hasCompressedBatch(batches)) return append()
      if (this.#spentMs < TIME_SLICE_MS) return this.#timed(append)
    }
    if (
      this.#waitingCount >= DECOMPRESSION_QUEUE_MAX ||
      this.#waitingBytes >= DECOMPRESSION_QUEUE_MAX_BYTES
    ) {
      throw new VltavaError(
        'SERVER_BUSY',
        'Compressed batches arrive faster than this broker expands them. Send them again later.',
      )
    }
    this.#waitingCount++
    this.#waitingBytes += batches.length
    return new Promise((resolve) => {
      const begin = (): void => {
        this.#waitingCount--
        this.#waitingBytes -= batches.length
        resolve(this.#timed(append))
      }
      if (queue === undefined) this.#queuedAppends.set(partition, [begin])
      else queue.push(begin)
    })
  }

  /** Charges the synchronous part of `append` to the time budget. */
  #timed<T>(append: () => Promise<T>): Promise<T> {
    const startMs = this.#clock.monotonicMs()
    const result = append()
    const tookMs = this.#clock.monotonicMs() - startMs
    if (this.#spentMs === 0 && tookMs > 0) this.#clock.afterPendingIo(() => this.#nextSlice())
    this.#spentMs += tookMs
    return result
  }

  #nextSlice(): void {
    this.#spentMs = 0
    // A partition with more queued appends moves to the end of the map, where this loop reaches it again (round-robin).
    for (const [partition, queue] of this.#queuedAppends) {
      if (this.#spentMs >= TIME_SLICE_MS) return
      const begin = queue.shift()!
      this.#queuedAppends.delete(partition)
      if (queue.length > 0) this.#queuedAppends.set(partition, queue)
      begin()
    }
  }
}
