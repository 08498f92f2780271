// Fsyncs the active segment of one log. At most one fdatasync runs at a time; requests that come meanwhile share the next one,
// which is group commit. An fsync covers what was written before it started, and nothing written while it ran (STO-31).

import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Offset } from '../../model/ids.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { LogObserver } from './log-settings.ts'

interface FlusherOptions {
  /** Must be fully flushed when the Flusher is created. */
  readonly segments: LocalLog
  readonly failure: StorageFailure
  readonly clock: Clock
  readonly observer: LogObserver
}

/** `flushedOffset` never exceeds `writtenOffset`, the log end offset. A truncation holds the flusher before it lowers them. */
export class Flusher {
  readonly #options: FlusherOptions
  /** Calls of `flush`, by ascending offset. */
  readonly #waiters: { readonly offset: Offset; readonly done: Deferred<void> }[] = []
  #writtenOffset: Offset
  #flushedOffset: Offset
  /** A request came after the last fsync had started. */
  #isWanted = false
  #isHeld = false
  #isRunning = false
  #run: Promise<void> = Promise.resolve()
  /** Runs while written records wait for `flush.ms`. */
  #timer: Timer | null = null

  constructor(options: FlusherOptions) {
    const { endOffset } = options.segments.active
    this.#options = options
    this.#writtenOffset = endOffset
    this.#flushedOffset = endOffset
  }

  /** Exclusive. */
  get flushedOffset(): Offset {
    return this.#flushedOffset
  }

  /** To be called when a write has returned. */
  written(endOffset: Offset): void {
    this.#writtenOffset = endOffset
  }

  /** Asks for an fsync that covers everything written by now. Does nothing when all of it is flushed. */
  request(): void {
    this.#isWanted = true
    this.#start()
  }

  /** As `request`, at most `flush.ms` from now. An earlier call that still waits sets the time. */
  requestWithin(flushMs: number): void {
    this.#timer ??= this.#options.clock.setTimer(flushMs, () => {
      this.#timer = null
      this.request()
    })
  }

  /** Forgets the calls of `requestWithin`. */
  stopTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  /**
   * Resolves when everything written by now is flushed.
   * @throws VltavaError STORAGE_ERROR when the directory fails before.
   */
  flush(): Promise<void> {
    const { failure } = this.#options
    if (this.#flushedOffset === this.#writtenOffset) return Promise.resolve()
    if (failure.isTripped) return Promise.reject(failure.indefiniteError())
    const waiter = { offset: this.#writtenOffset, done: deferred<void>() }
    this.#waiters.push(waiter)
    this.request()
    return waiter.done.promise
  }

  /** Starts no more fsyncs and resolves when none runs: the files may be rolled or cut now. */
  async hold(): Promise<void> {
    this.#isHeld = true
    await this.#run
  }

  release(): void {
    this.#isHeld = false
    if (this.#isWanted) this.#start()
  }

  /** While held, before the log is cut at this offset. */
  lower(endOffset: Offset): void {
    this.#writtenOffset = Math.min(this.#writtenOffset, endOffset)
    this.#flushedOffset = Math.min(this.#flushedOffset, endOffset)
  }

  /** While held: takes `lower` back, because the log was not cut. */
  restore(before: { readonly writtenOffset: Offset; readonly flushedOffset: Offset }): void {
    this.#writtenOffset = before.writtenOffset
    this.#flushedOffset = before.flushedOffset
  }

  /** While held: the log was cut, durably, and ends here. */
  reset(endOffset: Offset): void {
    const isProgress = endOffset > this.#flushedOffset
    this.#writtenOffset = endOffset
    this.#flushedOffset = endOffset
    this.#isWanted = false
    if (isProgress) this.#options.observer.onFlushed?.(endOffset)
    this.#resolveWaiters(Number.POSITIVE_INFINITY)
  }

  /** Rejects all calls of `flush`; to be called when the directory has failed. */
  fail(): void {
    this.stopTimer()
    for (const { done } of this.#waiters.splice(0)) done.reject(this.#options.failure.indefiniteError())
  }

  #start(): void {
    if (this.#isRunning || !this.#mayFlush()) return
    this.#isRunning = true
    this.#run = this.#flushWhileWanted()
  }

  #mayFlush(): boolean {
    const isNeeded = this.#isWanted && this.#flushedOffset < this.#writtenOffset
    return isNeeded && !this.#isHeld && !this.#options.failure.isTripped
  }

  async #flushWhileWanted(): Promise<void> {
    const { failure, segments, observer } = this.#options
    try {
      while (this.#mayFlush()) {
        let coveredOffset = this.#flushedOffset
        await segments.sync(() => {
          this.#isWanted = false
          coveredOffset = this.#writtenOffset
        })
        if (failure.isTripped) return
        this.#flushedOffset = coveredOffset
        observer.onFlushed?.(coveredOffset)
        this.#resolveWaiters(coveredOffset)
      }
    } catch (error) {
      failure.trip(error)
    } finally {
      // In the same turn as the last check of `#mayFlush`, or a request in between would be lost.
      this.#isRunning = false
    }
  }

  #resolveWaiters(flushedOffset: Offset): void {
    while (this.#waiters.length > 0 && this.#waiters[0]!.offset <= flushedOffset)
      this.#waiters.shift()!.done.resolve()
  }
}
