import { expect, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { capture } from '../../cli/capture.ts'

it.each([{ authorizer: 'off' }, { authorizer: 'on', 'super.users': 'User:shop' }] as const)(
  'a creator to whom no ACLs apply, with %j -> the schedule names it',
  async (settings) => {
    await using cluster = await startCluster({ brokers: 1, settings: { ...settings, login: 'required' } })
    const auth = { user: 'shop', password: 'a long password' }
    await cluster.client().admin.users.create({ name: auth.user, password: auth.password })
    const topic = cluster.client({ auth }).topic('reports', { value: text() })
    await topic.create()
    await topic.schedule('s', 'v', { every: '1d' })
    expect((await topic.listTimers()).timers).toMatchObject([{ schedule: { principal: 'User:shop' } }])
  },
)

it('a weekday number of Quartz -> refused with the remedy', async () => {
  await using cluster = await startCluster({ brokers: 1, sockets: true })
  await cluster.client().admin.createTopic({ name: 'reports' })
  const args = ['timer', 'schedule', 'reports', 's', 'v', '--cron', '0 0 9 ? * 2', '-b', cluster.bootstrap]
  expect(await capture((terminal) => runCommand(args, terminal))).toMatchObject({
    code: 1,
    text: expect.stringContaining('Write weekdays as names'),
  })
})
