import { describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { AppendApi } from '../../../src/client/keys/append-api.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { queue, run, unique } from './stage.ts'

describe('the id of a job', () => {
  it.each([
    ['ok', 'succeeded'],
    ['reject', 'failed'],
    ['hang', 'cancelled'],
  ])('a job that does "%s" -> its id is free for one more once it has %s', (value, state) =>
    run(async ({ jobs, job, handler, reaches }) => {
      const send = () => jobs.send(value, { id: 'a', unique })
      expect([await send(), await send()]).toMatchObject([
        { duplicate: false },
        { duplicate: true, offset: 0 },
      ])
      jobs.work(queue, handler, { limit: 1 })
      if (state === 'cancelled') await reaches(job('a'), 'active').then(() => job('a').cancel())
      await reaches(job('a'), state)
      expect((await jobs.send(value, { id: 'a' })).duplicate).toBe(true)
      expect(await Promise.all([send(), send()])).toMatchObject([
        { duplicate: false, offset: 1 },
        { duplicate: true, offset: 1 },
      ])
      expect((await job('a').status()).state).toBe('waiting')
    }),
  )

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

  it('two queues -> taken until both have finished', () =>
    run(async ({ jobs, handler }) => {
      const slow = jobs.work('slow', handler)
      await slow.ready().then(() => slow.close())
      const duplicates = [(await jobs.send('a', { id: 'a', unique })).duplicate]
      for (const name of [queue, 'slow']) {
        await jobs.work(name, handler, { limit: 1 }).done
        duplicates.push((await jobs.send('a', { id: 'a', unique })).duplicate)
      }
      expect(duplicates).toEqual([false, true, false])
    }))

  it.each([
    [{ id: 'a' }],
    [{ id: 'a/b', key: 'ž', unique }],
    [{ id: 'x'.repeat(1_024), key: 'k'.repeat(4_096), unique }],
  ] as const)('with a delay (%#) -> taken while delayed and once published', (name) =>
    run(async ({ jobs, handler, started, reaches }) => {
      const repeat = () =>
        Promise.all(
          [1_000, undefined].map(async (delay) => (await jobs.send('repeat', { ...name, delay })).duplicate),
        )
      const [receipt, concurrent] = await Promise.all([
        jobs.send('first', { ...name, delay: '5s' }),
        repeat(),
      ])
      expectTypeOf(receipt.duplicate).toEqualTypeOf<boolean>()
      const job = jobs.job({ queue, receipt })
      expect([receipt.duplicate, ...concurrent, ...(await repeat())]).toEqual([false, true, true, true, true])
      expect(await job.status()).toMatchObject({ state: 'delayed', dueMs: receipt.delayed!.dueMs })
      await reaches(job, 'waiting')
      expect((await job.status()).receipt!.timestampMs).toBeGreaterThanOrEqual(receipt.delayed!.dueMs)
      expect(await repeat()).toEqual([true, true])
      await jobs.work(queue, handler, { limit: 1 }).done
      expect([started, (await jobs.listTimers()).timers]).toEqual([['first'], []])
    }),
  )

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
