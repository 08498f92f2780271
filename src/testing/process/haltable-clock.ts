import type { Clock, Timer } from '../../base/clock.ts'

/** Once halted, this clock fires no more callbacks, as if the process had been killed. */
export class HaltableClock implements Clock {
  readonly #clock: Clock
  /** Pending timers. `halt` cancels them, because they would keep Node's event loop alive. */
  readonly #timers = new Set<Timer>()
  #isHalted = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** After a clean shutdown this must be 0, or a real process would not exit (SIM-14). */
  get pendingTimers(): number {
    return this.#timers.size
  }

  get isHalted(): boolean {
    return this.#isHalted
  }

  halt(): void {
    this.#isHalted = true
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs()
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#trackTimer(callback, (fire) => this.#clock.setTimer(delayMs, fire))
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#trackTimer(callback, (fire) => this.#clock.afterPendingIo(fire))
  }

  #trackTimer(callback: () => void, start: (fire: () => void) => Timer): Timer {
    if (this.#isHalted) return { cancel() {} }
    const started = start(() => {
      this.#timers.delete(timer)
      callback()
    })
    const timer: Timer = {
      cancel: () => {
        this.#timers.delete(timer)
        started.cancel()
      },
    }
    this.#timers.add(timer)
    return timer
  }
}
