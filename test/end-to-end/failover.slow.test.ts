import { describe, it } from 'vitest'
import { expectFailovers } from './failover-rounds.ts'

describe('kill -9 while producing', () => {
  it.each(['leader', 'controller'] as const)(
    '%s: ten rounds -> nothing acknowledged is lost, nothing is out of order, the replicas agree',
    (victim) => expectFailovers(victim, 10),
    600_000,
  )
})
