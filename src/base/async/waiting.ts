// Ways to wait for an event, but no longer than a timeout: a wake-up, a condition, a threshold or the end of other work.
import type { Clock, Timer } from '../clock.ts'
import { type Deferred, deferred } from './promises.ts'

/** Sleeps that `wake` and `stop` can end early. */
export class InterruptibleSleep {
  readonly #clock: Clock
  readonly #pendingSleeps = new Map<() => void, Timer>()
  #stopped = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isStopped(): boolean {
    return this.#stopped
  }

  get pendingSleepCount(): number {
    return this.#pendingSleeps.size
  }

  /** Resolves after the delay, or immediately once stopped. */
  sleep(delayMs: number): Promise<void> {
    if (this.#stopped) return Promise.resolve()
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(delayMs, () => {
        this.#pendingSleeps.delete(resolve)
        resolve()
      })
      this.#pendingSleeps.set(resolve, timer)
    })
  }

  /** Ends the current sleeps early. Later sleeps are not affected. */
  wake(): void {
    const sleeping = [...this.#pendingSleeps]
    this.#pendingSleeps.clear()
    for (const [resolve, timer] of sleeping) {
      timer.cancel()
      resolve()
    }
  }

  stop(): void {
    this.#stopped = true
    this.wake()
  }
}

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

/** Resolves when all promises have settled or the timeout expires. Never rejects. */
export function settledWithin(
  clock: Clock,
  promises: readonly Promise<unknown>[],
  timeoutMs: number,
): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(timeoutMs, () => resolve())
    const done = (): void => {
      timer.cancel()
      resolve()
    }
    Promise.allSettled(promises).then(done, done)
  })
}
