import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { LeaderRetryState } from '../../../src/client/cluster/retry.ts'

it('failures at one leader, then one at its successor -> the pause starts from the shortest again', () => {
  const retry = new LeaderRetryState()
  const failAt = (leaderEpoch: number): number => {
    retry.recordAttempt(leaderEpoch)
    return retry.nextBackoffMs({ retryBackoffMs: 50, retryBackoffMaxMs: 1_000 }, seededRandom(1))
  }
  expect([0, 0, 0, 0, 0, 0].map(failAt).at(-1)).toBeGreaterThanOrEqual(500)
  expect(failAt(1)).toBeLessThanOrEqual(50)
  expect(retry.failures).toBe(7)
})
