import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ResultWriter } from '../../../src/client/typed/workers/job-result-writer.ts'
import { findJobs } from '../../../src/formats/protocol/queue-jobs.ts'
import { type AppendReceipt, VltavaError } from '../../../src/index.ts'
import { expectError, never } from '../../support/promises.ts'
import { tap } from '../keys/scene.ts'
import { open, openWatched, queue, run, unique } from './job-queue.ts'

const throughJson = (receipt: AppendReceipt): AppendReceipt => JSON.parse(JSON.stringify(receipt))

const FORMS = [
  ['as returned', (receipt: AppendReceipt) => receipt],
  ['after JSON', throughJson],
  [
    'of 0.5.0',
    (receipt: AppendReceipt) => {
      const { sendId: _, ...delayed } = receipt.delayed!
      return { ...throughJson(receipt), delayed }
    },
  ],
] as const

describe.each(FORMS)('the receipt of a delayed job, %s', (_, copy) => {
  const name = { id: 'a', key: 'ž', unique } as const

  it.each([
    ['is delayed', '1h', 'delayed'],
    ['is waiting', undefined, 'waiting'],
    ['was cancelled', '1h', 'cancelled'],
  ] as const)(
    'a later job with its id %s -> it reports its own job, and cancels no other',
    (_, delay, state) =>
      run(async ({ jobs, results, job, handler }) => {
        const first = jobs.job({ queue, receipt: copy(await jobs.send('first', { ...name, delay: '1s' })) })
        await jobs.work(queue, handler, { results, limit: 1 }).done
        await jobs.send('second', { ...name, delay })
        if (state === 'cancelled') await job('a', 'ž').cancel()
        expect(await first.cancel()).toMatchObject({ state: 'succeeded', id: 'a', receipt: { offset: 0 } })
        expect(await first.result({ results })).toBe('first')
        expect((await job('a', 'ž').status()).state).toBe(state)
      }),
  )

  it.each([
    ['2h', 'unknown', 'delayed'],
    [undefined, 'cancelled', 'waiting'],
  ] as const)('it was cancelled, and its id is sent with the delay %s -> it is %s', (delay, own, other) =>
    run(async ({ jobs, job }) => {
      const first = jobs.job({ queue, receipt: copy(await jobs.send('first', { ...name, delay: '1h' })) })
      expect([(await first.cancel()).state, (await first.status()).state]).toEqual(['cancelled', 'cancelled'])
      await jobs.send('second', { ...name, delay })
      expect([(await first.cancel()).state, (await job('a', 'ž').status()).state]).toEqual([own, other])
    }),
  )

  it('resultKey -> waits for the job, and still names its result after its id was used again', () =>
    run(async ({ jobs, results, handler }) => {
      const receipt = copy(await jobs.send('first', { ...name, delay: '1s' }))
      const early = jobs.resultKey(receipt, { queue })
      await jobs.work(queue, handler, { results, limit: 1 }).done
      await jobs.send('second', name)
      expect(await jobs.resultKey(receipt, { queue })).toBe(await early)
      expect((await results.get(await early))?.value).toBe('first')
    }))

  it('resultKey of a job that is not due, or was cancelled before -> an error that says so', () =>
    run(async ({ jobs, results }) => {
      const receipt = copy(await jobs.send('first', { ...name, delay: '1h' }))
      await expect(jobs.resultKey(receipt, { queue, timeout: '1s' })).rejects.toThrow('state is "delayed"')
      await expect(results.resultKey(receipt, { queue })).rejects.toThrow('the receipt is of topic "jobs"')
      await jobs.job({ queue, receipt }).cancel()
      await expectError(jobs.resultKey(receipt, { queue }), 'JOB_CANCELLED')
    }))

  it('it is a duplicate -> it names the original', () =>
    run(async ({ jobs, job }) => {
      await jobs.send('first', { ...name, delay: '1h' })
      await jobs.job({ queue, receipt: copy(await jobs.send('second', name)) }).cancel()
      expect((await job('a', 'ž').status()).state).toBe('cancelled')
    }))
})

describe('a job whose id is used again', () => {
  it('both have the same due time -> their receipts differ', () =>
    run(async ({ sim, jobs }) => {
      const options = { id: 'a', at: sim.clock.wallMs() + 3_600_000 }
      const first = jobs.job({ queue, receipt: throughJson(await jobs.send('first', options)) })
      await first.cancel()
      const second = jobs.job({ queue, receipt: throughJson(await jobs.send('second', options)) })
      expect([(await first.cancel()).state, (await second.status()).state]).toEqual(['unknown', 'delayed'])
    }))

  it('result() by its id waits while it is delayed -> the result of that job, and not of the next', () =>
    run(async ({ sim, jobs, results, job, handler }) => {
      await jobs.send('first', { id: 'a', unique, delay: '20s' })
      const waiting = job('a').result({ results, timeout: '1m' })
      await jobs.work(queue, handler, { results, limit: 1 }).done
      await jobs.send('second', { id: 'a', unique })
      jobs.work(queue, handler, { results })
      await sim.sleep(5_000)
      expect(await waiting).toBe('first')
    }))

  it('a malformed receipt -> INVALID_ARGUMENT', () =>
    run(async ({ jobs }) => {
      const receipt = await jobs.send('a', { id: 'a', delay: '1h' })
      for (const wrong of [{ dueMs: 'soon' }, { sendId: 7 }, { sendId: 'x'.repeat(65) }])
        expect(() =>
          jobs.job({ queue, receipt: { ...receipt, delayed: { ...receipt.delayed, ...wrong } } as never }),
        ).toThrow(/^job: option "receipt"/)
    }))
})

describe('topic.result() and the id of its job', () => {
  /** Makes the workers wait between storing a result and acknowledging its job. */
  function holdAcknowledgements(hold: () => Promise<unknown>): void {
    const wrap = Reflect.get(ResultWriter.prototype, 'wrap')
    const spy = vi.spyOn(ResultWriter.prototype, 'wrap').mockImplementation(function (
      this: ResultWriter,
      ...args
    ) {
      const handler = wrap.apply(this, args)
      return async (record) => {
        await handler(record)
        await hold()
      }
    })
    onTestFinished(() => spy.mockRestore())
  }

  it.each([
    [{ unique }, 10_000],
    [{}, 500],
  ] as const)('a job with %j is acknowledged %i ms after its result -> the id is free', (first, lateMs) =>
    run(async ({ sim, jobs, results, handler }) => {
      holdAcknowledgements(() => sim.sleep(lateMs))
      jobs.work(queue, handler, { results })
      const { topic, partition, offset } = await jobs.send('one', { id: 'a', ...first })
      expect(await jobs.result({ topic, partition, offset }, { queue, results })).toBe('one')
      expect((await jobs.send('two', { id: 'a', unique })).duplicate).toBe(false)
    }),
  )

  it('the worker dies after the result -> only a job with `unique` waits, until its queue is deleted', () =>
    run(async ({ sim, client, jobs, results, handler, until }) => {
      let heldCount = 0
      holdAcknowledgements(() => {
        heldCount++
        return never()
      })
      const receipts = [
        await jobs.send('none'),
        await jobs.send('plain', { id: 'a' }),
        await jobs.send('unique', { id: 'b', unique }),
      ] as const
      const worker = sim.process('worker', (process) => {
        const own = open(process.client())
        return own.jobs.work(queue, handler, { results: own.results, concurrency: 3 }).done
      })
      await until(() => heldCount === 3)
      worker.crash()
      const result = (i: 0 | 1 | 2) => jobs.result(receipts[i], { queue, results })
      expect([await result(0), await result(1)]).toEqual(['none', 'plain'])
      await expectError(result(2), 'REQUEST_TIMED_OUT')
      await sim.sleep(60_000)
      await client.admin.queues.delete(queue)
      expect(await result(2)).toBe('unique')
      await client.admin.deleteTopic('jobs')
      expect(await result(2)).toBe('unique')
    }))
})

describe('cancel() by an id', () => {
  it('the key is left out -> unknown, and a warning that says so', () =>
    run(async ({ sim }) => {
      const { jobs, job, createQueue, warnings } = openWatched(sim)
      await createQueue()
      await jobs.send('a', { id: 'a', key: 'k' })
      await jobs.send('b', { id: 'b' })
      await job('b').cancel()
      expect(warnings('job-not-found')).toEqual([])
      expect((await job('a').cancel()).state).toBe('unknown')
      expect(warnings('job-not-found')).toEqual([expect.stringMatching(/"a" and no key.*scoped to its key/)])
    }))
})

it("ACLs hide the state of a unique job -> result() returns its result, and warns that the job's id may be taken", () =>
  run(async ({ sim, handler }) => {
    const { jobs, results, warnings } = openWatched(sim)
    jobs.work(queue, handler, { results })
    const receipt = await jobs.send('done', { id: 'a', unique })
    await jobs.result(receipt, { queue, results })
    expect(warnings('job-state-hidden')).toEqual([])
    tap(findJobs).next.push(() => Promise.reject(new VltavaError('GROUP_AUTHORIZATION_FAILED')))
    expect(await jobs.result(receipt, { queue, results })).toBe('done')
    expect(warnings('job-state-hidden')).toEqual([expect.stringContaining('describe on group "q"')])
  }))
