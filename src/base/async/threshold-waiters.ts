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
  #reached: number

  constructor(clock: Clock, reached = 0) {
    this.#clock = clock
    this.#reached = reached
  }

  /** Resolves when the value reaches the threshold or the timeout expires. Waiters resolve in call order. */
  when(threshold: number, timeoutMs: number): Promise<void> {
    if (threshold <= this.#reached) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(timeoutMs, () => this.#settle(waiter))
      const waiter: Waiter = { threshold, timer, resolve }
      this.#waiters.add(waiter)
    })
  }

  reached(value: number): void {
    this.#reached = value
    for (const waiter of this.#waiters) if (waiter.threshold <= value) this.#settle(waiter)
  }

  close(): void {
    for (const waiter of this.#waiters) this.#settle(waiter)
  }

  #settle(waiter: Waiter): void {
    this.#waiters.delete(waiter)
    waiter.timer.cancel()
    waiter.resolve()
  }
}
