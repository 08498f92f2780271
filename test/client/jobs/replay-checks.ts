// What the quick and the slow tests of replayed jobs share.

import { expect } from 'vitest'
import { PermanentError } from '../../../src/index.ts'
import { queue, run } from './job-queue.ts'

type World = Parameters<Parameters<typeof run>[0]>[0]

export const source = { topic: 'jobs', group: queue }

/** Leaves job `a` of the key `ada` with that many waiting replays, and no worker. */
export async function replay(
  { client, jobs, job, handler, reaches, started }: World,
  count: number,
): Promise<void> {
  await jobs.send('reject', { id: 'a', key: 'ada' })
  await jobs.work(queue, handler, { limit: 1 }).done
  await reaches(job('a', 'ada'), 'failed')
  for (let i = 0; i < count; i++)
    await client.deadLetters.replay({ ...source, letter: { partition: 0, offset: 0 }, again: true })
  started.length = 0
}

export async function expectOnlyLaterJobRuns({ jobs, handler, started, sim }: World): Promise<void> {
  await jobs.send('later')
  await jobs.work(queue, handler).ready()
  await sim.sleep(5_000)
  expect(started).toEqual(['later'])
}

const ENDS: Record<string, (signal: AbortSignal) => unknown> = {
  returns: () => {},
  throws: () => Promise.reject(new Error('secret')),
  'throws for good': () => Promise.reject(new PermanentError('secret')),
  'waits for its signal': (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve)),
}

export const expectErasedWhileRunning = (end: string): Promise<void> =>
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
  })
