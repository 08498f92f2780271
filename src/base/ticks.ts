// Waking an idle process costs more than a periodic check does. So periodic work runs at the multiples of its interval on the
// monotonic clock, where checks with related intervals (250, 500 and 1,000 ms) share one wake-up.

/** Keeps a rounding error in `nowMs` from choosing the same tick twice. */
const ROUNDING_MARGIN = 1e-4

/** The time until the next multiple of `intervalMs`. */
export function untilNextTickMs(nowMs: number, intervalMs: number): number {
  return (Math.floor(nowMs / intervalMs + ROUNDING_MARGIN) + 1) * intervalMs - nowMs
}
