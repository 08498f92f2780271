// The one test on real processes that `npm test` runs.
import { it } from 'vitest'
import { expectFailovers } from './failover-rounds.ts'

it('kill -9 of the leader while producing -> nothing acknowledged is lost, the replicas agree', () =>
  expectFailovers('leader', 1))
