import { describe, expect, it } from 'vitest'
import { expectFreeAfter, expectTakenWithDelay } from './id-checks.ts'
import { queue, run, unique } from './job-queue.ts'

describe('the id of a job', () => {
  it.each([
    ['reject', 'failed'],
    ['hang', 'cancelled'],
  ])('a job that does "%s" -> its id is free for one more once it has %s', expectFreeAfter)

  it.each([
    [{ id: 'a/b', key: 'ž', unique }],
    [{ id: 'x'.repeat(1_024), key: 'k'.repeat(4_096), unique }],
  ] as const)('with a delay (%#) -> taken while delayed and once published', expectTakenWithDelay)

  it('two queues -> taken until both have finished', () =>
    run(async ({ client, jobs, handler, until }) => {
      const duplicates = [(await jobs.send('a', { id: 'a', unique })).duplicate]
      const paused = jobs.work('slow', handler)
      paused.pause()
      await until(async () => (await client.admin.queues.list()).length === 1)
      for (const name of [queue, 'slow']) {
        await jobs.work(name, handler, { limit: 1 }).done
        duplicates.push((await jobs.send('a', { id: 'a', unique })).duplicate)
      }
      expect(duplicates).toEqual([false, true, false])
    }))
})
