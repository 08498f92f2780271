// Fsyncs the active segment of one log with group commit: at most one fdatasync runs at a time, and requests that arrive
// meanwhile share the next one. An fsync covers only what was written before it started (STO-31).
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Offset } from '../../model/ids.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { LogObserver } from './log-settings.ts'

interface FlusherOptions {
  /** The log to fsync. It must be fully flushed when the Flusher is created. */
  readonly localLog: LocalLog
  readonly failure: StorageFailure
  readonly clock: Clock
  readonly observer: LogObserver
}

/** Invariant: flushed offset <= written offset. A truncation must `pause` the flusher before it lowers them. */
export class Flusher {
  readonly #options: FlusherOptions
  /** The pending `flush()` calls, sorted by ascending offset. */
  readonly #waiters: { readonly offset: Offset; readonly done: Deferred<void> }[] = []
  #writtenOffset: Offset
  #flushedOffset: Offset
  /** An fsync was requested after the last one started. */
  #isFlushRequested = false
  #isPaused = false
  #isFlushLoopRunning = false
  #flushLoopPromise: Promise<void> = Promise.resolve()
  #flushTimer: Timer | null = null

  constructor(options: FlusherOptions) {
    const { endOffset } = options.localLog.active
    this.#options = options
    this.#writtenOffset = endOffset
    this.#flushedOffset = endOffset
  }

  get flushedOffset(): Offset {
    return this.#flushedOffset
  }

  onWritten(endOffset: Offset): void {
    this.#writtenOffset = endOffset
  }

  /** Requests an fsync of everything written so far. */
  requestFlush(): void {
    this.#isFlushRequested = true
    this.#startFlushLoop()
  }

  requestFlushWithin(flushMs: number): void {
    this.#flushTimer ??= this.#options.clock.setTimer(flushMs, () => {
      this.#flushTimer = null
      this.requestFlush()
    })
  }

  stopTimer(): void {
    this.#flushTimer?.cancel()
    this.#flushTimer = null
  }

  /** Resolves when everything written so far is flushed; rejects with STORAGE_ERROR if the directory fails first. */
  flush(): Promise<void> {
    const { failure } = this.#options
    if (this.#flushedOffset === this.#writtenOffset) return Promise.resolve()
    if (failure.hasFailed) return Promise.reject(failure.unknownOutcomeError())
    const waiter = { offset: this.#writtenOffset, done: deferred<void>() }
    this.#waiters.push(waiter)
    this.requestFlush()
    return waiter.done.promise
  }

  /** Starts no more fsyncs and waits for the running one, so that segments can be rolled or truncated. */
  async pause(): Promise<void> {
    this.#isPaused = true
    await this.#flushLoopPromise
  }

  resume(): void {
    this.#isPaused = false
    if (this.#isFlushRequested) this.#startFlushLoop()
  }

  /** Lowers the written and flushed offsets before a truncation. Call while paused. */
  lowerOffsets(endOffset: Offset): void {
    this.#writtenOffset = Math.min(this.#writtenOffset, endOffset)
    this.#flushedOffset = Math.min(this.#flushedOffset, endOffset)
  }

  /** Undoes `lowerOffsets` if the truncation was abandoned. Call while paused. */
  restoreOffsets(before: { readonly writtenOffset: Offset; readonly flushedOffset: Offset }): void {
    this.#writtenOffset = before.writtenOffset
    this.#flushedOffset = before.flushedOffset
  }

  /** Sets the written and flushed offsets after a durable truncation. Call while paused. */
  reset(endOffset: Offset): void {
    const isProgress = endOffset > this.#flushedOffset
    this.#writtenOffset = endOffset
    this.#flushedOffset = endOffset
    this.#isFlushRequested = false
    if (isProgress) this.#options.observer.onFlushed?.(endOffset)
    this.#resolveWaiters(Number.POSITIVE_INFINITY)
  }

  /** Rejects all pending `flush()` calls. Call when the data directory has failed. */
  fail(): void {
    this.stopTimer()
    for (const { done } of this.#waiters.splice(0)) done.reject(this.#options.failure.unknownOutcomeError())
  }

  #startFlushLoop(): void {
    if (this.#isFlushLoopRunning || !this.#shouldFlush()) return
    this.#isFlushLoopRunning = true
    this.#flushLoopPromise = this.#flushLoop()
  }

  #shouldFlush(): boolean {
    const isNeeded = this.#isFlushRequested && this.#flushedOffset < this.#writtenOffset
    return isNeeded && !this.#isPaused && !this.#options.failure.hasFailed
  }

  async #flushLoop(): Promise<void> {
    const { failure, localLog, observer } = this.#options
    try {
      while (this.#shouldFlush()) {
        let coveredOffset = this.#flushedOffset
        await localLog.sync(() => {
          this.#isFlushRequested = false
          coveredOffset = this.#writtenOffset
        })
        if (failure.hasFailed) return
        this.#flushedOffset = coveredOffset
        observer.onFlushed?.(coveredOffset)
        this.#resolveWaiters(coveredOffset)
      }
    } catch (error) {
      failure.markFailed(error)
    } finally {
      // Clear the flag synchronously after the last `#shouldFlush` check, or a flush requested in between would be lost.
      this.#isFlushLoopRunning = false
    }
  }

  #resolveWaiters(flushedOffset: Offset): void {
    while (this.#waiters.length > 0 && this.#waiters[0]!.offset <= flushedOffset)
      this.#waiters.shift()!.done.resolve()
  }
}
