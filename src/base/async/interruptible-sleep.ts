import type { Clock, Timer } from '../clock.ts'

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
