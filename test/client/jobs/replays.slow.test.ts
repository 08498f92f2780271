import { describe, expect, it } from 'vitest'
import { queue, run } from './job-queue.ts'
import { expectErasedWhileRunning, expectOnlyLaterJobRuns, replay, source } from './replay-checks.ts'

describe('a job with several replays', () => {
  it('the latest has succeeded while another is in backoff -> it is unfinished until that one is cancelled', () =>
    run(async (world) => {
      await replay(world, 2)
      const job = world.job('a', 'ada')
      const failFirst = () =>
        world.started.push('replay') === 1 ? Promise.reject(new Error('busy')) : undefined
      await world.jobs.work(queue, failFirst, { limit: 2, retry: { backoff: '1m' } }).done
      expect(await job.status()).toMatchObject({ state: 'backoff', lastError: 'Error: busy' })
      expect((await job.cancel()).state).toBe('succeeded')
      expect((await job.status()).state).toBe('succeeded')
    }))

  it('one has left a pending dead letter -> the other is cancelled, but the job is failed until that letter is skipped', () =>
    run(async (world) => {
      const { client, jobs, handler, until } = world
      await replay(world, 2)
      await jobs.work(queue, handler, { limit: 1, concurrency: 1 }).done
      await until(async () => (await client.deadLetters.describe(source)).total === 2)
      world.started.length = 0
      const job = world.job('a', 'ada')
      expect((await job.cancel()).state).toBe('failed')
      await expectOnlyLaterJobRuns(world)
      await client.deadLetters.skip(source)
      expect((await job.status()).state).toBe('cancelled')
    }))

  it('a reset delivers the job itself again -> a cancellation covers it and its replays', () =>
    run(async (world) => {
      await replay(world, 2)
      await world.client.admin.queues.reset({ queue, topics: ['jobs'], to: 'beginning' })
      expect((await world.job('a', 'ada').cancel()).state).toBe('cancelled')
      await expectOnlyLaterJobRuns(world)
    }))
})

describe('a replay whose key is erased while it runs', () => {
  it.each(['throws', 'waits for its signal'])(
    'it %s -> it is cancelled, and gets no result, retry or dead letter',
    expectErasedWhileRunning,
  )
})
