import { queueMicrotask } from './microtask.ts'

/** Runs a callback once after the current synchronous work, however often that work schedules it. */
export class CoalescedTask {
  readonly #callback: () => void
  #isScheduled = false

  /** `callback` must not throw. */
  constructor(callback: () => void) {
    this.#callback = callback
  }

  schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(this.#run)
  }

  readonly #run = (): void => {
    this.#isScheduled = false
    this.#callback()
  }
}
