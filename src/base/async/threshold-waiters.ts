import type { Clock, Timer } from '../clock.ts'

interface Waiter {
  readonly threshold: number
  readonly timer: Timer
  resolve(): void
}

/** Waits until a growing number, such as an offset or epoch, reaches a threshold. */
export class ThresholdWaiters {
  readonly #clock: Clock
  readonly #waiters = new Set<Waiter>()
  #currentValue: number
  #isClosed = false

  constructor(clock: Clock, currentValue = 0) {
    this.#clock = clock
    this.#currentValue = currentValue
  }

  /** Resolves when the value reaches the threshold or the timeout expires. Waiters resolve in call order. */
  waitUntilReached(threshold: number, timeoutMs: number): Promise<void> {
    if (threshold <= this.#currentValue || this.#isClosed) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(timeoutMs, () => this.#resolveWaiter(waiter))
      const waiter: Waiter = { threshold, timer, resolve }
      this.#waiters.add(waiter)
    })
  }

  advanceTo(value: number): void {
    this.#currentValue = value
    for (const waiter of this.#waiters) if (waiter.threshold <= value) this.#resolveWaiter(waiter)
  }

  /** Resolves all waits. Later ones resolve at once: a request can arrive during a shutdown, and its timer would keep the process alive. */
  close(): void {
    this.#isClosed = true
    this.wakeAll()
  }

  wakeAll(): void {
    for (const waiter of this.#waiters) this.#resolveWaiter(waiter)
  }

  #resolveWaiter(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.resolve()
  }
}
