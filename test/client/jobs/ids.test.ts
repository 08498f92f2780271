import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { AppendApi } from '../../../src/client/keys/append-api.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { expectFreeAfter, expectTakenWithDelay } from './id-checks.ts'
import { queue, run, unique } from './job-queue.ts'

describe('the id of a job', () => {
  it('a job that does "ok" -> its id is free for one more once it has succeeded', () =>
    expectFreeAfter('ok', 'succeeded'))

  it('a job in backoff -> still taken', () =>
    run(async ({ jobs, handler }) => {
      await jobs.send('throw', { id: 'a', unique })
      await jobs.work(queue, handler, { limit: 1 }).done
      expect((await jobs.send('again', { id: 'a', unique })).duplicate).toBe(true)
    }))

  it.each([undefined, 100])(
    'the response is lost, with the delay %s, and the job ends before the retry -> it is stored once',
    (delay) =>
      run(async ({ jobs, job, handler }) => {
        const spy = vi.spyOn(AppendApi.prototype, 'send').mockImplementationOnce(async function (
          this: AppendApi,
          ...args
        ) {
          await this.send(...args)
          await jobs.work(queue, handler, { limit: 1 }).done
          throw new VltavaError('CONNECTION_LOST')
        })
        onTestFinished(() => spy.mockRestore())
        expect(await jobs.send('ok', { id: 'a', unique, delay })).toMatchObject({
          offset: 0,
          duplicate: false,
        })
        expect((await job('a').status()).state).toBe('succeeded')
      }),
  )

  it('with a delay -> taken while delayed and once published', () => expectTakenWithDelay({ id: 'a' }))

  it('a delayed job is cancelled -> it is not listed, and its id is free', () =>
    run(async ({ client, jobs, job }) => {
      await jobs.sendAll(
        ['a', 'b'].map((id) => ({ id, value: '' })),
        { delay: '1h' },
      )
      expect((await jobs.listTimers()).timers.map(({ timerId }) => timerId).toSorted()).toEqual([
        'vltava-job/a',
        'vltava-job/b',
      ])
      for (const id of ['a', 'b']) await job(id).cancel()
      expect([(await jobs.listTimers()).timers, await client.admin.timers.count()]).toEqual([[], []])
      await jobs.sendAll([
        { id: 'a', value: '', delay: '2h' },
        { id: 'b', value: '' },
      ])
      expect([await job('a').status(), await job('b').status()]).toMatchObject([
        { state: 'delayed' },
        { state: 'waiting' },
      ])
    }))

  it('a schedule with skipIfUnfinished -> no run while the last one waits or runs', () =>
    run(async ({ sim, jobs, job, handler, started, until }) => {
      await jobs.schedule('sync', 'hang', { every: '1s', skipIfUnfinished: true })
      await sim.sleep(5_000)
      jobs.work(queue, handler, { concurrency: 10 })
      await sim.sleep(5_000)
      expect(started).toHaveLength(1)
      await job('sync').cancel()
      await until(() => started.length === 2)
      expect((await jobs.listTimers()).timers).toMatchObject([{ schedule: { skipIfUnfinished: true } }])
    }))
})
