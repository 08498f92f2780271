import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { LeaderRole } from '../../../src/broker/partition/leader-role.ts'
import { PermanentError } from '../../../src/index.ts'
import { expectError } from '../../support/promises.ts'
import { queue, run } from './job-queue.ts'

const source = { topic: 'jobs', group: queue }
const OTHER_JOBS = 600
const PADDING = 'x'.repeat(10_000)

/** Returns a function that tells how many bytes the leaders have read from their logs since its last call. */
function countReads(): () => number {
  const read = Reflect.get(LeaderRole.prototype, 'read')
  let bytes = 0
  const spy = vi.spyOn(LeaderRole.prototype, 'read').mockImplementation(async function (
    this: LeaderRole,
    ...args
  ) {
    const result = await read.apply(this, args)
    for (const { length } of result.batches) bytes += length
    return result
  })
  onTestFinished(() => spy.mockRestore())
  return () => {
    const counted = bytes
    bytes = 0
    return counted
  }
}

describe('the dead letter and the replays of one job', () => {
  it('among those of many others -> they are found', () =>
    run(async ({ client, jobs, results, job, until, reaches }) => {
      const readBytes = countReads()
      let runs = 0
      const worker = jobs.work(
        queue,
        ({ id, isReplay }) => {
          runs++
          if (id === 'replayed' && isReplay) return 'done'
          throw new PermanentError(isReplay ? 'again' : 'first')
        },
        { results, concurrency: 20 },
      )
      const sendOthers = () =>
        jobs.sendAll(Array.from({ length: OTHER_JOBS / 2 }, () => ({ value: PADDING })))
      await sendOthers()
      const replayed = await jobs.send('', { id: 'replayed' })
      const failing = await jobs.send('', { id: 'failing' })
      await sendOthers()
      const hasLetters = async (count: number) =>
        (await client.deadLetters.describe(source)).pending === count
      await until(() => hasLetters(OTHER_JOBS + 2))
      await expectError(jobs.result(replayed, { queue, results }), 'JOB_FAILED', 'first')
      await client.deadLetters.replay(source)
      await until(async () => runs === 2 * (OTHER_JOBS + 2) && (await hasLetters(OTHER_JOBS + 1)))
      await jobs.send('', { id: 'late' })
      await reaches(job('late'), 'failed')
      await worker.close()
      const calls = [
        async () => expect((await job('late').status()).state).toBe('failed'),
        async () => expect((await job('replayed').cancel()).state).toBe('succeeded'),
        async () => expect(await job('replayed').result({ results })).toBe('done'),
        async () => expect((await job('failing').status()).lastError).toBe('PermanentError: again'),
        () => expectError(jobs.result(failing, { queue, results }), 'JOB_FAILED', 'again'),
      ]
      for (const call of calls) {
        await call()
        readBytes()
        await call()
        expect(readBytes()).toBeLessThan((OTHER_JOBS * PADDING.length) / 2)
      }
    }))

  it('a replay is aborted, and one of another queue succeeds -> the job stays failed', () =>
    run(async ({ client, jobs, job, handler, reaches }) => {
      await jobs.send('reject', { id: 'a' })
      await jobs.work(queue, handler, { limit: 1 }).done
      await jobs.work('other', handler, { limit: 1 }).done
      await reaches(job('a'), 'failed')
      await client.deadLetters.replay({ ...source, group: 'other' })
      const { value, headers } = (await client.deadLetters.list(source)).letters[0]!
      const aborted = client.transaction(async (tx) => {
        await tx.send({ topic: 'retry.jobs.q', value, headers })
        throw new Error('no')
      })
      await expect(aborted).rejects.toThrow('no')
      expect((await job('a').status()).state).toBe('failed')
      await client.deadLetters.replay(source)
      expect((await job('a').status()).state).toBe('waiting')
    }))
})
