import { describe, it } from 'vitest'
import { sweepCount } from '../support/sweeps.ts'
import { expectFailovers } from './failover-rounds.ts'

describe('kill -9 while producing', () => {
  it.each(['leader', 'controller'] as const)(
    '%s: round after round -> nothing acknowledged is lost, nothing is out of order, the replicas agree',
    (victim) => expectFailovers(victim, sweepCount(10)),
    600_000,
  )
})
