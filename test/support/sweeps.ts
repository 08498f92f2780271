// With SHORT_SWEEPS, which .ci/run sets, the longest sweeps run only their first third. Every other command runs them whole.
const DIVISOR = process.env['SHORT_SWEEPS'] === undefined ? 1 : 3

/** How many of a sweep's seeds or rounds to run. */
export function sweepCount(count: number): number {
  return Math.ceil(count / DIVISOR)
}

export function sweepSeeds(seeds: readonly number[]): readonly number[] {
  return seeds.slice(0, sweepCount(seeds.length))
}
