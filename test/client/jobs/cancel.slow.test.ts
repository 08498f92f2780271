import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { JobInspector } from '../../../src/broker/queues/job-inspector.ts'
import { ShareStateClient } from '../../../src/broker/queues/share-state-client.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { open, queue, run } from './job-queue.ts'

describe('cancelling a job', () => {
  it.each([false, true])(
    'before the first worker, ordered: %s -> only the others run, and another queue gets all',
    (orderByKey) =>
      run(async ({ client, jobs, job, createQueue, handler, started }) => {
        await createQueue()
        await jobs.sendAll(['a', 'b', 'c', 'd'].map((id) => ({ id, value: id, key: 'k' })))
        for (const id of ['c', 'a', 'c'])
          expect(await job(id, 'k').cancel()).toMatchObject({ state: 'cancelled', attempt: 0 })
        expect(await client.admin.queues.describe(queue)).toMatchObject({ waiting: 2 })
        await jobs.work(queue, handler, { limit: 2, orderByKey }).done
        await jobs.work('other', handler, { limit: 4 }).done
        expect(started.join('')).toBe('bdabcd')
        expect((await job('b', 'k').cancel()).state).toBe('succeeded')
      }),
  )

  it.each([false, true])(
    'a running one, with stored deliveries: %s -> aborted, not retried, and its key waits for its handler',
    (persists) =>
      run(
        async ({ sim, jobs, job, until, reaches }) => {
          const events: string[] = []
          await jobs.sendAll(
            [{ id: 'a', key: 'k' }, { id: 'neighbour' }, { id: 'next', key: 'k' }].map((one) => ({
              ...one,
              value: '',
            })),
          )
          jobs.work(
            queue,
            async ({ id, signal }) => {
              events.push(id!)
              signal.addEventListener('abort', () => events.push(signal.reason.code))
              await sim.sleep(4_000)
              if (signal.aborted) throw new Error(`stopped ${events.push('stopped')}`)
            },
            { concurrency: 5, orderByKey: true, lockDuration: '1h', onError: () => events.push('onError') },
          )
          await until(() => events.length === 2)
          expect(await job('a', 'k').cancel()).toMatchObject({ state: 'cancelled', attempt: 1 })
          await reaches(job('next', 'k'), 'succeeded')
          expect(events).toEqual(['a', 'neighbour', 'JOB_CANCELLED', 'stopped', 'next'])
          expect((await job('a', 'k').status()).state).toBe('cancelled')
        },
        { settings: { 'group.share.persist.deliveries': persists } },
      ),
  )

  it('behind an open transaction -> waiting, and it stays cancelled after the commit', () =>
    run(async ({ client, jobs, job, handler, started }) => {
      const worker = jobs.work(queue, handler, { limit: 2 })
      await worker.ready()
      await client.transaction(async (tx) => {
        await jobs.send('first', { tx })
        await jobs.send('a', { id: 'a' })
        expect((await job('a').status()).state).toBe('waiting')
        expect((await job('a').cancel()).state).toBe('cancelled')
        expect(started).toEqual([])
      })
      await jobs.send('last')
      await worker.done
      expect(started).toEqual(['first', 'last'])
    }))

  it.each([0, 10, 25, 40, 60, 100])(
    'a delayed one, %i ms around its due time -> it never starts',
    (aheadMs) =>
      run(
        async ({ sim, jobs, job, createQueue, handler, started }) => {
          await createQueue()
          await jobs.send('a', { id: 'a', delay: 3_000 })
          await sim.sleep(3_020 - aheadMs)
          expect((await job('a').cancel()).state).toBe('cancelled')
          await jobs.send('last', { delay: '2s' })
          await jobs.work(queue, handler, { limit: 1 }).done
          expect([started, (await job('a').status()).state]).toEqual([['last'], 'cancelled'])
        },
        { brokers: 3 },
      ),
  )

  it('hundreds at once -> the broker refuses none of their lookups', () =>
    run(async ({ jobs, job, createQueue }) => {
      await createQueue()
      const admit = vi.spyOn(JobInspector.prototype, 'admit')
      onTestFinished(() => admit.mockRestore())
      const ids = Array.from({ length: 300 }, (_, i) => String(i))
      await jobs.sendAll(ids.map((id) => ({ id, value: '' })))
      await job('0').cancel()
      admit.mockClear()
      const statuses = await Promise.all(ids.map((id) => job(id).cancel()))
      expect(new Set(statuses.map(({ state }) => state))).toEqual(new Set(['cancelled']))
      expect(admit).toHaveBeenCalledTimes(2 * ids.length)
    }))

  it('many inside a backlog -> stored as patches, which a restarted broker applies', () =>
    run(async ({ sim, jobs, job, createQueue, handler, started }) => {
      await createQueue()
      const write = vi.spyOn(ShareStateClient.prototype, 'write')
      onTestFinished(() => write.mockRestore())
      const ids = Array.from({ length: 301 }, (_, i) => String(i))
      await jobs.sendAll(ids.map((id) => ({ id, value: id })))
      for (let i = 1; i < ids.length; i += 2) await job(String(i)).cancel()
      expect(write.mock.lastCall![0].state!.snapshot.length).toBeLessThan(60)
      sim.cluster.kill(1)
      sim.cluster.restart(1)
      await jobs.work(queue, handler, { limit: 151 }).done
      expect(started).toEqual(ids.filter((_, i) => i % 2 === 0))
    }))

  it('a day after a delayed one -> it is forgotten, and was never published', async () => {
    await using cluster = await startCluster({ brokers: 1 })
    const { jobs, job } = open(cluster.client())
    await jobs.create({ queue: true, keyIndex: true })
    await jobs.send('a', { id: 'a', delay: '1h' })
    await job('a').cancel()
    for (const state of ['cancelled', 'unknown']) {
      await cluster.advanceTime('13h')
      expect((await job('a').status()).state).toBe(state)
    }
  })

  it('a purge while a worker runs -> only the waiting jobs go, and those in backoff on request', () =>
    run(async ({ client, jobs, job, handler, started, reaches }) => {
      const ids = ['throw', 'hang', 'a', 'b']
      await jobs.sendAll(ids.map((id) => ({ id, value: id })))
      jobs.work(queue, handler, { retry: { backoff: '1h' } })
      await reaches(job('hang'), 'active')
      await client.transaction((tx) => jobs.send('with a marker', { tx }))
      expect(await client.admin.queues.purge(queue)).toEqual({ purged: 3, warnings: [] })
      expect(await Promise.all(ids.map(async (id) => (await job(id).status()).state))).toEqual([
        'backoff',
        'active',
        'cancelled',
        'cancelled',
      ])
      expect((await client.admin.queues.purge(queue, { includeBackoff: true })).purged).toBe(1)
      await job('hang').cancel()
      await jobs.send('later', { id: 'later' })
      await reaches(job('later'), 'succeeded')
      expect(started).toEqual(['throw', 'hang', 'later'])
    }))
})
