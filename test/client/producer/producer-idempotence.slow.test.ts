import { describe, it } from 'vitest'
import { sweepCount } from '../../support/sweeps.ts'
import { runFaults } from './random-faults.ts'

describe('producer: idempotence', () => {
  it('TXN-01: random lost answers, late requests, refusals and new leaders -> once, in order, as told', async () => {
    for (let seed = 31; seed <= sweepCount(1_000); seed++) await runFaults(seed)
  }, 600_000)
})
