import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/index.ts'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { type open, openWatched, queue, run, unique } from './stage.ts'

const CODE = 'queue-holding-ids'
const REMEDY = 'vltava queue delete --topic jobs former'

async function abandonQueue({ jobs }: Pick<ReturnType<typeof open>, 'jobs'>): Promise<void> {
  const worker = jobs.work('former', () => {})
  await worker.ready()
  await worker.close()
}

async function problemsOf(client: Client) {
  return (await client.admin.cluster.health()).problems.filter(({ code }) => code === CODE)
}

describe('a queue without workers', () => {
  it('it keeps an id taken -> the sender is warned once, with its name and the remedy', () =>
    run(async ({ sim, client, handler, reaches }) => {
      const { jobs, job, warnings } = openWatched(sim)
      await jobs.work(queue, handler, { concurrency: 2 }).ready()
      for (let i = 0; i < 2; i++) await jobs.send('hang', { id: 'busy', unique })
      await abandonQueue({ jobs })
      for (let i = 0; i < 2; i++) await jobs.send('ok', { id: 'a' })
      await reaches(job('a'), 'succeeded')
      expect([warnings(CODE), await problemsOf(client)]).toEqual([[], []])
      for (let i = 0; i < 2; i++) expect((await jobs.send('ok', { id: 'a', unique })).duplicate).toBe(true)
      expect(warnings(CODE)).toEqual([expect.stringContaining(REMEDY)])
    }))

  it.each(['deleted', 'started', 'purged'])('it stops a schedule -> a problem until it is %s', (remedy) =>
    run(
      async ({ sim, client, jobs, handler, started, until }) => {
        await abandonQueue({ jobs })
        await jobs.work(queue, handler).ready()
        await jobs.schedule('sync', 'ok', { every: '1m', skipIfUnfinished: true })
        await until(() => started.length === 1)
        await sim.sleep(65_000)
        expect(await problemsOf(client)).toMatchObject([
          { message: expect.stringContaining('"former"'), advice: expect.stringContaining(REMEDY) },
        ])
        if (remedy === 'deleted') await client.admin.queues.delete('former')
        else if (remedy === 'purged') await client.admin.queues.purge('former')
        else await jobs.work('former', () => {}).ready()
        await sim.sleep(10_000)
        expect([started.length, await problemsOf(client)]).toEqual([1, []])
        await until(() => started.length === 2)
      },
      { brokers: 3, settings: { 'offsets.topic.num.partitions': 3 } },
    ),
  )

  it('the sender may not describe it -> a warning without its name', () =>
    run(
      async ({ sim, client, jobs }) => {
        await abandonQueue({ jobs })
        await client.admin.users.create({ name: 'web', password: PASSWORD })
        await client.admin.acls.add({
          principal: 'User:web',
          operation: 'write',
          resource: 'topic',
          name: 'jobs',
        })
        const web = openWatched(sim, { auth: { user: 'web', password: PASSWORD } })
        for (let i = 0; i < 2; i++) await web.jobs.send('ok', { id: 'a', unique })
        expect(web.warnings(CODE)).toEqual([expect.stringContaining('cluster health')])
        expect(web.warnings(CODE)[0]).not.toContain('former')
      },
      { settings: { authorizer: 'on', 'super.users': 'User:root', login: 'required' } },
    ))
})
