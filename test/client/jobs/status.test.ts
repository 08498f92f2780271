import { describe, expect, it } from 'vitest'
import { expectError } from '../../support/promises.ts'
import { queue, run } from './job-queue.ts'

describe('the status of a job', () => {
  it.each([
    ['ok', { state: 'succeeded', attempt: 1, lastError: null }],
    ['reject', { state: 'failed', attempt: 1, lastError: 'PermanentError: no good' }],
    ['throw', { state: 'backoff', attempt: 2, lastError: 'Error: busy', dueMs: expect.any(Number) }],
  ])('a job that does "%s" -> the same by id and receipt, also without a worker', (value, expected) =>
    run(async ({ sim, jobs, job, handler }) => {
      const receipt = JSON.parse(JSON.stringify(await jobs.send(value, { id: 'a', key: 'k' })))
      expect(await job('a', 'k').status()).toMatchObject({ state: 'waiting', attempt: 1 })
      await jobs.work(queue, handler, { limit: 1, deadLetter: false, retry: { backoff: '1h' } }).done
      expect(await job('a', 'k').status()).toMatchObject(expected)
      await sim.sleep(5_000)
      expect(await jobs.job({ queue, receipt }).status()).toMatchObject({ ...expected, id: 'a' })
    }),
  )
})

describe('cancelling a job', () => {
  it('the queue does not exist -> refused, with or without other queues, and none is created', () =>
    run(async ({ client, jobs, createQueue }) => {
      await jobs.send('a', { id: 'a' })
      const misspelt = jobs.job({ queue: 'typo', id: 'a' })
      await expectError(misspelt.cancel(), 'GROUP_ID_NOT_FOUND', 'no queue "typo"')
      await createQueue()
      await expectError(misspelt.cancel(), 'GROUP_ID_NOT_FOUND', 'no worker of typo')
      expect(await client.admin.queues.list()).toHaveLength(1)
    }))
})
