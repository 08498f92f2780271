import { describe, expect, it } from 'vitest'
import { PermanentError } from '../../../src/index.ts'
import { queue, run } from './stage.ts'

type World = Parameters<Parameters<typeof run>[0]>[0]

const source = { topic: 'jobs', group: queue }

/** Leaves job `a` of the key `ada` with that many waiting replays, and no worker. */
async function replay({ client, jobs, job, handler, reaches, started }: World, count: number): Promise<void> {
  await jobs.send('reject', { id: 'a', key: 'ada' })
  await jobs.work(queue, handler, { limit: 1 }).done
  await reaches(job('a', 'ada'), 'failed')
  for (let i = 0; i < count; i++)
    await client.deadLetters.replay({ ...source, letter: { partition: 0, offset: 0 } })
  started.length = 0
}

async function expectOnlyLaterJobRuns({ jobs, handler, started, sim }: World): Promise<void> {
  await jobs.send('later')
  await jobs.work(queue, handler).ready()
  await sim.sleep(5_000)
  expect(started).toEqual(['later'])
}

describe('a job with several replays', () => {
  it('cancelled -> none of them runs', () =>
    run(async (world) => {
      await replay(world, 3)
      expect((await world.job('a', 'ada').cancel()).state).toBe('cancelled')
      await expectOnlyLaterJobRuns(world)
      expect((await world.job('a', 'ada').status()).state).toBe('cancelled')
    }))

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
  const ENDS: Record<string, (signal: AbortSignal) => unknown> = {
    returns: () => {},
    throws: () => Promise.reject(new Error('secret')),
    'throws for good': () => Promise.reject(new PermanentError('secret')),
    'waits for its signal': (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
  }

  it.each(Object.keys(ENDS))('it %s -> it is cancelled, and gets no result, retry or dead letter', (end) =>
    run(async (world) => {
      const { client, jobs, results, until, sim } = world
      await replay(world, 1)
      const signals: AbortSignal[] = []
      const errors: unknown[] = []
      jobs.work(
        queue,
        async ({ signal }) => {
          signals.push(signal)
          await jobs.erase('ada')
          await ENDS[end]!(signal)
          return 'secret'
        },
        { results, resultsByKey: true, onError: (error) => void errors.push(error) },
      )
      await until(() => signals[0]?.aborted)
      await sim.sleep(5_000)
      expect(signals.map(({ reason }) => reason.code)).toEqual(['JOB_CANCELLED'])
      expect(errors).toEqual([])
      const endOf = async (topic: string) => (await client.read({ topic, partition: 0, from: 0 })).nextOffset
      expect([await endOf('results'), await endOf('dlq.jobs.q')]).toEqual([0, 1])
      for (const state of ['waiting', 'active', 'backoff'] as const)
        expect((await client.admin.queues.jobs(queue, { state })).jobs).toEqual([])
    }),
  )
})
