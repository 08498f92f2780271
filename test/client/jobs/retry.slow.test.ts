import { describe, expect, it } from 'vitest'
import { RetryLater } from '../../../src/index.ts'
import { never } from '../../support/promises.ts'
import { open, openWatched, queue, run } from './job-queue.ts'

describe('the retries of one job', () => {
  const busy = new Error('busy')
  it.each([
    ['fewer attempts', { retry: { attempts: 2 } }, busy, [1]],
    ['more than the queue allows', { retry: { attempts: 9, backoff: '3s' } }, busy, [3, 5, 5]],
    ['a fixed backoff', { retry: { backoff: '2s', maxBackoff: '2s' } }, busy, [2, 2, 2]],
    ["a backoff above the queue's maximum", { retry: { backoff: '8s' } }, busy, [8, 8, 8]],
    ["a maximum above the queue's", { retry: { backoff: '3s', maxBackoff: '10s' } }, busy, [3, 6, 10]],
    ['a malformed header', { headers: { 'vltava-retry': 'null' } }, busy, [1, 2, 4]],
    [
      "the handler's delay",
      { retry: { attempts: 3 } },
      new RetryLater('7s', { countsAttempt: true, cause: busy }),
      [7, 7],
    ],
  ] as const)('%s -> those waits, then a failure', (_, options, thrown, waits) =>
    run(async ({ sim, jobs, reaches }) => {
      const job = jobs.job({ queue, receipt: await jobs.send('', options) })
      const times: number[] = []
      const actions: string[] = []
      jobs.work(queue, () => times.push(sim.clock.monotonicMs()) && Promise.reject(thrown), {
        retry: { attempts: 4, maxBackoff: '5s' },
        onError: (_error, { action }) => actions.push(action),
      })
      await reaches(job, 'failed')
      expect(times.slice(1).map((time, i) => Math.floor((time - times[i]!) / 1_000))).toEqual(waits)
      expect(actions).toEqual([...waits.map(() => 'retry'), 'dead-letter'])
      expect(await job.status()).toMatchObject({ attempt: waits.length + 1, lastError: 'Error: busy' })
    }),
  )

  it('more attempts than a pinned policy allows -> the warning names the command that raises them', () =>
    run(async ({ sim, client, handler, reaches }) => {
      const { jobs, warnings } = openWatched(sim)
      await jobs.work(queue, handler, { retry: { attempts: 5 } }).ready()
      await client.admin.queues.pin(queue, { attempts: 2 })
      await sim.sleep(10_000)
      const job = jobs.job({ queue, receipt: await jobs.send('throw', { retry: { attempts: 5 } }) })
      await reaches(job, 'failed')
      expect(warnings('job-retry-limited')).toEqual([
        expect.stringMatching(/allows 2\..*vltava queue pin --attempts 5 q$/),
      ])
    }))

  it.each(['plain', 'delayed', 'with ids', 'in a transaction'])(
    'sendAll with `retry`, %s -> it applies to the records without their own',
    (kind) =>
      run(async ({ client, jobs, handler, started, until }) => {
        const records = [{ value: 'throw' }, { value: 'throw', retry: { attempts: 3 } }].map((record, i) =>
          kind === 'with ids' ? { ...record, id: String(i) } : record,
        )
        const options = { retry: { attempts: 1 }, ...(kind === 'delayed' && { delay: 1 }) }
        if (kind === 'in a transaction')
          await client.transaction((tx) => jobs.sendAll(records, { ...options, tx } as never))
        else await jobs.sendAll(records, options as never)
        await jobs.work(queue, handler).ready()
        await until(
          async () => (await client.deadLetters.describe({ topic: 'jobs', group: queue })).pending === 2,
        )
        expect(started).toHaveLength(4)
      }),
  )

  it('its only attempt ends in a crash -> it does not run again', () =>
    run(async ({ sim, jobs, job, handler, started, reaches }) => {
      await jobs.send('a', { id: 'a', retry: { attempts: 1 } })
      const worker = sim.process('worker', (process) => open(process.client()).jobs.work(queue, never).done)
      await reaches(job('a'), 'active')
      worker.crash()
      jobs.work(queue, handler)
      await reaches(job('a'), 'failed')
      expect(started).toEqual([])
    }))
})
