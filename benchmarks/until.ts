// The one wait in real time, for benchmarks and tests. A test that waits on a cluster's clock uses test/support/cluster-wait.ts.
import { setTimeout as delay } from 'node:timers/promises'

export interface WaitLimits {
  /** The deadline only turns a hang into a failure. */
  readonly timeoutMs: number
  readonly pollMs: number
  /** Ends the wait with an AbortError. */
  readonly signal?: AbortSignal
}

/**
 * Calls `check` until it returns something other than false or null, and resolves to that. An error of `check` ends the wait.
 * @param what names the awaited state in the error after the deadline. A function is called only then, so it can quote logs.
 */
export async function until<T extends NonNullable<unknown>>(
  what: string | (() => string),
  check: () => T | false | null | Promise<T | false | null>,
  { timeoutMs, pollMs, signal }: WaitLimits,
): Promise<T> {
  const deadlineMs = performance.now() + timeoutMs
  for (;;) {
    const result = await check()
    if (result !== false && result !== null) return result
    if (performance.now() > deadlineMs)
      throw new Error(`Not within ${timeoutMs} ms: ${typeof what === 'string' ? what : what()}`)
    await delay(pollMs, null, { signal })
  }
}
