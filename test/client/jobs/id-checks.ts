import { expect, expectTypeOf } from 'vitest'
import { queue, run, unique } from './job-queue.ts'

export const expectFreeAfter = (value: string, state: string): Promise<void> =>
  run(async ({ jobs, job, handler, reaches }) => {
    const send = () => jobs.send(value, { id: 'a', unique })
    expect([await send(), await send()]).toMatchObject([{ duplicate: false }, { duplicate: true, offset: 0 }])
    jobs.work(queue, handler, { limit: 1 })
    if (state === 'cancelled') await reaches(job('a'), 'active').then(() => job('a').cancel())
    await reaches(job('a'), state)
    expect((await jobs.send(value, { id: 'a' })).duplicate).toBe(true)
    expect(await Promise.all([send(), send()])).toMatchObject([
      { duplicate: false, offset: 1 },
      { duplicate: true, offset: 1 },
    ])
    expect((await job('a').status()).state).toBe('waiting')
  })

export const expectTakenWithDelay = (name: {
  id: string
  key?: string
  unique?: typeof unique
}): Promise<void> =>
  run(async ({ jobs, handler, started, reaches }) => {
    const repeat = () =>
      Promise.all(
        [1_000, undefined].map(async (delay) => (await jobs.send('repeat', { ...name, delay })).duplicate),
      )
    const [receipt, concurrent] = await Promise.all([jobs.send('first', { ...name, delay: '5s' }), repeat()])
    expectTypeOf(receipt.duplicate).toEqualTypeOf<boolean>()
    const job = jobs.job({ queue, receipt })
    expect([receipt.duplicate, ...concurrent, ...(await repeat())]).toEqual([false, true, true, true, true])
    expect(await job.status()).toMatchObject({ state: 'delayed', dueMs: receipt.delayed!.dueMs })
    await reaches(job, 'waiting')
    expect((await job.status()).receipt!.timestampMs).toBeGreaterThanOrEqual(receipt.delayed!.dueMs)
    expect(await repeat()).toEqual([true, true])
    await jobs.work(queue, handler, { limit: 1 }).done
    expect([started, (await jobs.listTimers()).timers]).toEqual([['first'], []])
  })
