import { describe, expect, it } from 'vitest'
import { run } from './job-queue.ts'
import { expectErasedWhileRunning, expectOnlyLaterJobRuns, replay } from './replay-checks.ts'

describe('a job with several replays', () => {
  it('cancelled -> none of them runs', () =>
    run(async (world) => {
      await replay(world, 3)
      expect((await world.job('a', 'ada').cancel()).state).toBe('cancelled')
      await expectOnlyLaterJobRuns(world)
      expect((await world.job('a', 'ada').status()).state).toBe('cancelled')
    }))
})

describe('a replay whose key is erased while it runs', () => {
  it.each(['returns', 'throws for good'])(
    'it %s -> it is cancelled, and gets no result, retry or dead letter',
    expectErasedWhileRunning,
  )
})
