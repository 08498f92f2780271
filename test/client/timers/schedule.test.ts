import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { toArray } from '../../support/promises.ts'
import { withShop } from '../shop.ts'

const settings = { 'transaction.state.log.num.partitions': 1, 'timer.topic.num.partitions': 2 }
const error = (code: string, part: string) => ({
  code,
  definite: true,
  message: expect.stringContaining(part),
})

describe('topic.schedule', () => {
  it('with a key and headers, replaced and cancelled -> listed, and published with them until then', () =>
    withShop({ settings, partitions: 3 }, async ({ client }, sim) => {
      const topic = client.topic('refunds', { value: text(), tombstones: true })
      const options = { every: '10s', skipIfLate: '1m', key: 'ada', headers: { source: 'web' } } as const
      await topic.send('plain', { delay: '1h', timerId: 'plain' })
      await topic.schedule('s', 'old', options)
      const { timers } = await topic.listTimers({ schedulesOnly: true })
      expect(timers).toMatchObject([
        { timerId: 's', schedule: { cron: null, everyMs: 10_000, skipIfLateMs: 60_000 } },
      ])
      expect(await client.admin.timers.count()).toMatchObject([{ pending: 2, schedules: 1 }])
      const { dueMs } = timers[0]!
      await sim.sleep(dueMs - sim.clock.wallMs() + 12_000)
      await topic.schedule('s', null, options)
      await sim.sleep(10_000)
      await topic.cancelTimer('s')
      await sim.sleep(10_000)
      const records = await toArray(topic.records({ follow: false }))
      expect(records.map(({ key, value, headers }) => [key, value, headers])).toEqual(
        ['old', 'old', null].map((value, i) => [
          'ada',
          value,
          { source: 'web', 'vltava-timer-id': 's', 'vltava-timer-due': String(dueMs + i * 10_000) },
        ]),
      )
    }))

  it('JOB-11: 29 February, in transactions -> stored only with the commit', () =>
    withShop({ settings }, async ({ client }) => {
      const topic = client.topic('refunds', { value: text() })
      const cron = '0 0 29 2 *'
      await client.transaction((tx) => topic.schedule('kept', 'v', { cron, tx }))
      const aborted = client.transaction(async (tx) => {
        await topic.schedule('aborted', 'v', { cron, tx })
        throw new Error('declined')
      })
      await expect(aborted).rejects.toThrow('declined')
      const { timers } = await topic.listTimers()
      expect(
        timers.map(({ timerId, dueMs }) => [timerId, new Date(dueMs).toISOString().slice(5, 10)]),
      ).toEqual([['kept', '02-29']])
    }))

  it('bad input beside a good schedule -> each gets its own error, and only the good one is stored', () =>
    withShop({ settings }, async ({ client }) => {
      const topic = client.topic('refunds', { value: text() })
      const cases = [
        [undefined, 'INVALID_ARGUMENT', 'schedule'],
        [{}, 'INVALID_ARGUMENT', 'either "cron"'],
        [{ cron: '@daily', every: '1h' }, 'INVALID_ARGUMENT', 'either "cron"'],
        [{ cron: 5 }, 'INVALID_ARGUMENT', 'must be text'],
        [{ cron: '@daily', tz: 'UTC' }, 'INVALID_ARGUMENT', 'no option "tz"'],
        [{ every: 999 }, 'INVALID_ARGUMENT', 'from 1 s'],
        [{ every: 'often' }, 'INVALID_ARGUMENT', 'from 1 s'],
        [{ every: '1h', skipIfLate: 0 }, 'INVALID_ARGUMENT', '"skipIfLate"'],
        [{ every: '1d', timeZone: 'Europe/Prague' }, 'INVALID_ARGUMENT', 'needs "cron"'],
        [{ cron: '' }, 'INVALID_RECORD', 'The schedule "s" has the invalid cron pattern ""'],
        [{ cron: '0 25 * * *' }, 'INVALID_RECORD', 'hour: 25'],
        [{ cron: '0 0 30 2 *' }, 'INVALID_RECORD', 'never matches'],
        [{ cron: '@daily', timeZone: 'Europe/Brno' }, 'INVALID_RECORD', 'does not know'],
      ] as const
      const good = topic.schedule('s', 'v', { cron: '@yearly' })
      const errors = await Promise.all(
        cases.map(([options]) =>
          topic.schedule('s', 'v', options as never).catch((thrown: unknown) => thrown),
        ),
      )
      await good
      expect(errors).toMatchObject(cases.map(([, code, part]) => error(code, part)))
      expect((await topic.listTimers()).timers).toMatchObject([
        { schedule: { cron: '@yearly', timeZone: 'UTC' } },
      ])
    }))

  it('JOB-14: its creator loses the ACL -> it runs on and names that principal, who can no longer change it', async () => {
    await using cluster = await startCluster({
      brokers: 1,
      settings: { ...settings, login: 'required', authorizer: 'on' },
    })
    const root = cluster.client()
    const topic = root.topic('reports', { value: text() })
    await topic.create()
    await root.admin.users.create({ name: 'shop', password: 'a long password' })
    const acl = { principal: 'User:shop', operation: 'write', resource: 'topic', name: 'reports' } as const
    await root.admin.acls.add([acl, { ...acl, name: 'other' }])
    const own = cluster
      .client({ auth: { user: 'shop', password: 'a long password' } })
      .topic('reports', { value: text() })
    await own.schedule('s', 'v', { every: '1d' })
    const forbidden = { code: 'TOPIC_AUTHORIZATION_FAILED' }
    await expect(own.listTimers()).rejects.toMatchObject(forbidden)
    await root.admin.acls.remove(acl)
    await cluster.advanceTime('2d')
    await expect(own.schedule('s', 'v', { every: '1s' })).rejects.toMatchObject(forbidden)
    expect((await toArray(topic.records({ follow: false }))).length).toBeGreaterThanOrEqual(2)
    expect((await topic.listTimers()).timers).toMatchObject([
      { schedule: { principal: 'User:shop', everyMs: 86_400_000 } },
    ])
  })
})
