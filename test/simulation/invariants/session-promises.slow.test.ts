import { expect, it } from 'vitest'
import { SessionPromises } from './session-promises.ts'

/** Two writes were acknowledged at the same offset in different leader epochs, and no read reports a loss. */
function readBoth(logStart: number): void {
  const promises = new SessionPromises()
  for (const [leaderEpoch, user] of ['hasty', 'careful'].entries()) {
    promises.wrote(user, { partition: 0, offset: 12, leaderEpoch, value: user })
    promises.read(user, { partition: 0, logStart, end: 20, records: [] })
  }
}

it('reads succeed for two writes at one offset -> a violation, unless the log starts after it', () => {
  expect(() => readBoth(12)).toThrow('OWN-WRITES: reads have vouched for both hasty and careful at 0@12')
  expect(() => readBoth(13)).not.toThrow()
})
