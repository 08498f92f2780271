// Removes deleted files after `file.delete.delay.ms`; until then they stay on disk under another name. So reads that have just
// begun still find them, and an operator can undo a mistake. A full disk ends the delay, and the next start removes leftovers.
import type { Clock, Timer } from '../../base/clock.ts'
import { TIMER_DELAY_MAX_MS } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'

/** The pause before a failed removal is tried again. */
const RETRY_MS = 60_000

interface Removal {
  /** For the log. */
  readonly path: string
  /** Removes the files; does nothing when they are gone already. */
  readonly run: () => Promise<void>
}

interface Pending {
  readonly removal: Removal
  readonly dueMs: number
  timer: Timer | null
}

interface DelayedRemovalsOptions {
  readonly clock: Clock
  readonly log: Log
  /** Whether the disk is too full to wait. */
  readonly isDiskFull: () => boolean
}

export class DelayedRemovals {
  readonly #clock: Clock
  readonly #log: Log
  readonly #isDiskFull: () => boolean
  readonly #pending = new Set<Pending>()
  readonly #running = new Set<Promise<void>>()
  #isClosed = false

  constructor(options: DelayedRemovalsOptions) {
    this.#clock = options.clock
    this.#log = options.log
    this.#isDiskFull = options.isDiskFull
  }

  /** Whether a removal with this delay begins at once. */
  isDue(delayMs: number): boolean {
    return delayMs <= 0 || this.#isDiskFull()
  }

  /** @param delayMs 0: the removal begins at once. */
  add(removal: Removal, delayMs: number): void {
    if (this.#isClosed) return
    if (this.isDue(delayMs)) this.#start(removal)
    else this.#startLater(removal, delayMs)
  }

  /** Begins all waiting removals, because the disk has become full. */
  hurry(): void {
    if (this.#pending.size > 0) this.#log.warn('removals-hurried', { count: this.#pending.size })
    for (const { removal, timer } of this.#pending) {
      timer?.cancel()
      this.#start(removal)
    }
    this.#pending.clear()
  }

  #startLater(removal: Removal, delayMs: number): void {
    const pending: Pending = { removal, dueMs: this.#clock.monotonicMs() + delayMs, timer: null }
    this.#pending.add(pending)
    this.#wait(pending)
  }

  /** Begins no more removals and resolves when none runs. The next start does the waiting ones. */
  async close(): Promise<void> {
    this.#isClosed = true
    for (const { timer } of this.#pending) timer?.cancel()
    this.#pending.clear()
    await Promise.all(this.#running)
  }

  /** Sets timers until the time has come: a delay may exceed the longest timer. */
  #wait(pending: Pending): void {
    const leftMs = pending.dueMs - this.#clock.monotonicMs()
    pending.timer = this.#clock.setTimer(Math.min(leftMs, TIMER_DELAY_MAX_MS), () => {
      if (this.#clock.monotonicMs() < pending.dueMs) {
        this.#wait(pending)
        return
      }
      this.#pending.delete(pending)
      this.#start(pending.removal)
    })
  }

  #start(removal: Removal): void {
    const running = removal
      .run()
      .catch((error: unknown) => {
        this.#log.warn('removal-failed', { path: removal.path, error })
        // Even on a full disk not at once, or it would fail again and again.
        if (!this.#isClosed) this.#startLater(removal, RETRY_MS)
      })
      .finally(() => this.#running.delete(running))
    this.#running.add(running)
  }
}
