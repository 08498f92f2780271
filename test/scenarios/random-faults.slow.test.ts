// A sample of the whole-cluster simulation. `npm run sim -- --ci` runs several hundred other seeds.
import { describe, expect, it } from 'vitest'
import { runSimulation } from '../simulation/run/simulation-run.ts'
import { sweepSeeds } from '../support/sweeps.ts'

describe('a cluster under load and random faults', () => {
  it.each(sweepSeeds([1_001, 1_002]))('seed %i -> every invariant holds', async (seed) => {
    const { failure, acknowledged } = await runSimulation({ seed })
    expect(failure).toBeNull()
    expect(acknowledged).toBeGreaterThan(0)
  })
})
