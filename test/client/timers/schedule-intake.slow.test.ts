import { expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'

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
