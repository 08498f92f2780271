export interface Backoff {
  /** The delay after the first failure. */
  readonly baseMs: number
  readonly maxMs: number
}

/** Doubles with each consecutive failure, counted from 1. */
export function backoffDelayMs({ baseMs, maxMs }: Backoff, failureCount: number): number {
  // Cap the exponent: otherwise the power overflows to Infinity, and 0 * Infinity is NaN.
  return Math.min(maxMs, baseMs * 2 ** Math.min(Math.max(0, failureCount - 1), 30))
}
