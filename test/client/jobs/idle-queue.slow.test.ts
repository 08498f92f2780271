import { describe, expect, it } from 'vitest'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { errorOf } from '../../support/promises.ts'
import { open, queue, run, unique } from './job-queue.ts'

describe('a queue without workers', () => {
  it.each(['deleted', 'started', 'purged'])(
    'it keeps the id of a schedule taken -> only that timer is blocked, until the queue is %s',
    (remedy) =>
      run(
        async ({ sim, client, jobs, createQueue, handler, started, until }) => {
          await createQueue('former')
          await jobs.work(queue, handler).ready()
          await jobs.schedule('sync', 'run', { every: '1m', skipIfUnfinished: true })
          await until(() => started.length === 1)
          await sim.sleep(150_000)
          expect((await client.admin.cluster.health()).problems).toContainEqual(
            expect.objectContaining({ code: 'timers-blocked', message: expect.stringContaining('"former"') }),
          )
          await jobs.send('delayed', { delay: '1s' })
          await sim.sleep(2_000)
          expect(started).toEqual(['run', 'delayed'])
          if (remedy === 'deleted') await client.admin.queues.delete('former')
          else if (remedy === 'purged') await client.admin.queues.purge('former')
          else await jobs.work('former', () => {}).ready()
          await until(() => started.length === 3)
        },
        { brokers: 3, settings: { 'offsets.topic.num.partitions': 3 } },
      ),
  )

  it('the sender may not describe it -> a refusal without its name', () =>
    run(
      async ({ sim, client, jobs, createQueue, handler }) => {
        await createQueue('former')
        await client.admin.users.create({ name: 'web', password: PASSWORD })
        await client.admin.acls.add({
          principal: 'User:web',
          operation: 'write',
          resource: 'topic',
          name: 'jobs',
        })
        const web = open(sim.client({ auth: { user: 'web', password: PASSWORD } }))
        await web.jobs.send('ok', { id: 'a', unique })
        await jobs.work(queue, handler, { limit: 1 }).done
        expect(await errorOf(web.jobs.send('ok', { id: 'a', unique }))).toMatchObject({
          code: 'POLICY_VIOLATION',
          message: expect.not.stringContaining('former'),
        })
      },
      { settings: { authorizer: 'on', 'super.users': 'User:root', login: 'required' } },
    ))
})
