// The one wait on a cluster's clock, which may be virtual. A test that waits in real time uses benchmarks/until.ts.
import type { Clock } from '../../src/base/clock.ts'

export type Until = (what: string, condition: () => boolean | Promise<boolean>) => Promise<void>

interface ClusterWaitOptions {
  /** A condition that throws does not hold yet. By default, its error ends the wait. */
  readonly despiteErrors?: boolean
  readonly pollMs?: number
  readonly attemptsMax?: number
}

/** Returns a function that polls until a condition holds. `cluster` is a function, because a test may replace its cluster. */
export function waitingOn(
  cluster: () => { readonly clock: Pick<Clock, 'setTimer'> },
  { despiteErrors = false, pollMs = 5, attemptsMax = 4_000 }: ClusterWaitOptions = {},
): Until {
  return async (what, condition) => {
    for (let i = 0; i < attemptsMax; i++) {
      try {
        if (await condition()) return
      } catch (error) {
        if (!despiteErrors) throw error
      }
      await new Promise<void>((resolve) => cluster().clock.setTimer(pollMs, resolve))
    }
    throw new Error(`never: ${what}`)
  }
}
