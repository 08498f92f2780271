// Runs code after the current synchronous work. Jest's fake timers also replace queueMicrotask, so code that runs inside users' tests
// imports the real one from here.

/** Unwraps a fake of @sinonjs/fake-timers (Jest, Vitest), which keeps the original in `clock._<name>`. */
export function unwrapFakeTimer<F extends object>(current: F, name: string): F {
  const { clock } = current as { readonly clock?: Readonly<Record<string, unknown>> }
  return (clock?.[`_${name}`] as F | undefined) ?? current
}

const realQueueMicrotask: (callback: () => void) => void = unwrapFakeTimer(queueMicrotask, 'queueMicrotask')

export { realQueueMicrotask as queueMicrotask }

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
    realQueueMicrotask(this.#run)
  }

  readonly #run = (): void => {
    this.#isScheduled = false
    this.#callback()
  }
}
