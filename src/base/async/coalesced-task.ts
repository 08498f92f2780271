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
    // A promise reaction is cheaper than Node's queueMicrotask, which creates an async resource for each call.
    void Promise.resolve().then(this.#run)
  }

  readonly #run = (): void => {
    this.#isScheduled = false
    this.#callback()
  }
}
