import { describe, expect, it } from 'vitest'
import { expectError } from '../../support/promises.ts'
import { queue, run, unique } from './job-queue.ts'

describe('a queue without workers', () => {
  it('it alone has not finished the earlier job -> the send is refused until the queue is deleted', () =>
    run(async ({ client, jobs, createQueue, handler }) => {
      const send = () => jobs.send('ok', { id: 'a', unique })
      for (const name of ['former', queue]) await createQueue(name)
      await send()
      // No queue has finished the job, so it still stands for this send in all of them.
      expect((await send()).duplicate).toBe(true)
      await jobs.work(queue, handler, { limit: 1 }).done
      await expectError(send(), 'POLICY_VIOLATION', 'vltava queue delete --topic jobs former')
      expect((await jobs.send('ok', { id: 'a' })).duplicate).toBe(true)
      await client.admin.queues.delete('former')
      expect(await send()).toMatchObject({ duplicate: false, offset: 1 })
    }))
})
