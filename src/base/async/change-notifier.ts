import type { Clock } from '../clock.ts'
import { type Deferred, deferred } from './deferred.ts'

/** A condition variable: `notify` wakes all waiters, and each rechecks its own condition. */
export class ChangeNotifier {
  readonly #clock: Clock
  #nextNotification: Deferred<void> | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  notify(): void {
    const next = this.#nextNotification
    this.#nextNotification = null
    next?.resolve()
  }

  next(): Promise<void> {
    this.#nextNotification ??= deferred<void>()
    return this.#nextNotification.promise
  }

  /** Resolves to the result of `work`, or to null once `isCancelled` is true. That is checked again after each `notify`. */
  async awaitUnlessCancelled<T>(isCancelled: () => boolean, work: Promise<T>): Promise<T | null> {
    let isDone = false
    const done = (): void => {
      isDone = true
      this.notify()
    }
    work.then(done, done)
    while (!isCancelled()) {
      if (isDone) return await work
      await this.next()
    }
    return null
  }

  /** Waits for the condition, and rethrows its errors. Returns false on timeout. */
  async until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    if (condition()) return true
    let isLate = false
    const timer = this.#clock.setTimer(timeoutMs, () => {
      isLate = true
      this.notify()
    })
    try {
      for (;;) {
        await this.next()
        if (condition()) return true
        if (isLate) return false
      }
    } finally {
      timer.cancel()
    }
  }
}
