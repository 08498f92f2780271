// Unlinks renamed `.deleted` files after `file.delete.delay.ms`, so that reads in flight can finish and an operator can undo a
// mistake. A full disk cancels the delay, and startup removes any leftovers.
import type { Clock, Timer } from '../../../base/clock.ts'
import { CLOCK_DELAY_MAX_MS } from '../../../base/clock.ts'
import type { Log } from '../../../base/log.ts'

const RETRY_DELAY_MS = 60_000

interface Removal {
  readonly path: string
  /** Removes the files. Must be idempotent. */
  readonly run: () => Promise<void>
}

interface PendingRemoval {
  readonly removal: Removal
  readonly dueMs: number
  timer: Timer | null
}

export class DelayedRemovals {
  readonly #clock: Clock
  readonly #log: Log
  readonly #isDiskFull: () => boolean
  readonly #pendingRemovals = new Set<PendingRemoval>()
  readonly #runningRemovals = new Set<Promise<void>>()
  #isClosed = false

  constructor(clock: Clock, log: Log, isDiskFull: () => boolean) {
    this.#clock = clock
    this.#log = log
    this.#isDiskFull = isDiskFull
  }

  shouldRemoveNow(delayMs: number): boolean {
    return delayMs <= 0 || this.#isDiskFull()
  }

  add(removal: Removal, delayMs: number): void {
    if (this.#isClosed) return
    if (this.shouldRemoveNow(delayMs)) this.#start(removal)
    else this.#startLater(removal, delayMs)
  }

  removeAllNow(): void {
    if (this.#pendingRemovals.size > 0)
      this.#log.warn('removals-hurried', { count: this.#pendingRemovals.size })
    for (const { removal, timer } of this.#pendingRemovals) {
      timer?.cancel()
      this.#start(removal)
    }
    this.#pendingRemovals.clear()
  }

  /** Cancels pending removals, which the next startup redoes, and waits for running ones. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const { timer } of this.#pendingRemovals) timer?.cancel()
    this.#pendingRemovals.clear()
    await Promise.all(this.#runningRemovals)
  }

  #startLater(removal: Removal, delayMs: number): void {
    const pending: PendingRemoval = { removal, dueMs: this.#clock.monotonicMs() + delayMs, timer: null }
    this.#pendingRemovals.add(pending)
    this.#armTimer(pending)
  }

  /** Re-arms the timer until the removal is due: the delay may exceed the maximum timer delay. */
  #armTimer(pending: PendingRemoval): void {
    const leftMs = pending.dueMs - this.#clock.monotonicMs()
    pending.timer = this.#clock.setTimer(Math.min(leftMs, CLOCK_DELAY_MAX_MS), () => {
      if (this.#clock.monotonicMs() < pending.dueMs) {
        this.#armTimer(pending)
        return
      }
      this.#pendingRemovals.delete(pending)
      this.#start(pending.removal)
    })
  }

  #start(removal: Removal): void {
    const running = removal
      .run()
      .catch((error: unknown) => {
        this.#log.warn('removal-failed', { path: removal.path, error })
        // Back off even on a full disk, or the retries would spin.
        if (!this.#isClosed) this.#startLater(removal, RETRY_DELAY_MS)
      })
      .finally(() => this.#runningRemovals.delete(running))
    this.#runningRemovals.add(running)
  }
}
