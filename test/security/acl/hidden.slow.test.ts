// What ACLs hide is reported as a figure, as unknown or with a refusal, but never as "none".
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { type Admin, createClient, text, type VltavaError } from '../../../src/index.ts'
import { retryTopicName } from '../../../src/model/queues/dead-letter-format.ts'
import { capture } from '../../cli/capture.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { PASSWORD, RuledCluster } from './ruled-cluster.ts'

const REFUSED = 'TOPIC_AUTHORIZATION_FAILED'
const cluster = new RuledCluster()
let commit: () => Promise<string>

beforeAll(async () => {
  await cluster.start({ settings: { 'timer.topic.num.partitions': 1 } })
  const { root } = cluster
  const topics = ['shop.orders', 'secret']
  await cluster.user('nobody', [])
  await cluster.user('auditor', [])
  await cluster.user('groups', ['read group'])
  await cluster.user('shop', ['read topic', 'read group', 'delete group', 'describe transactional-id'])
  await root.admin.acls.add([
    {
      principal: 'User:shop',
      operation: 'all',
      resource: 'topic',
      name: '__',
      pattern: 'prefixed',
      permission: 'deny',
    },
    ...(['topic', 'group', 'transactional-id'] as const).map(
      (resource) => ({ principal: 'User:auditor', operation: 'describe', resource, name: '*' }) as const,
    ),
  ])
  for (const topic of topics) await root.topic(topic, { value: text() }).send('later', { delay: '1d' })
  for (const queue of ['shop.jobs', 'secret.jobs'])
    await root.admin.queues.reset({ queue, topics, to: 'beginning' })
  commit = await holdTransaction(
    root,
    'shop.tx',
    topics.map((topic) => ({ topic, value: 'v' })),
  )
})
afterAll(async () => {
  await commit()
  await cluster.stop()
})

it.each<[string, string, (admin: Admin) => Promise<unknown>, unknown]>([
  ['nobody', 'timers.list', ({ timers }) => timers.list(), REFUSED],
  ['nobody', 'timers.count', ({ timers }) => timers.count(), REFUSED],
  ['shop', 'timers.count of another topic', ({ timers }) => timers.count({ topic: 'secret' }), REFUSED],
  ['shop', 'timers.count', ({ timers }) => timers.count({ topic: 'shop.orders' }), [{ pending: 1 }]],
  ['shop', 'timers.list', ({ timers }) => timers.list({ topic: 'shop.orders' }), { timers: [{}] }],
  [
    'shop',
    'groups.describe',
    ({ groups }) => groups.describe('shop.billing'),
    { lag: null, hidesTopics: true },
  ],
  [
    'groups',
    'groups.describe',
    ({ groups }) => groups.describe('shop.billing'),
    { lag: null, lagSeconds: null },
  ],
  ['auditor', 'groups.describe', ({ groups }) => groups.describe('shop.billing'), { lag: 2 }],
  ['groups', 'groups.reset', ({ groups }) => groups.reset({ group: 'shop.billing', to: 'end' }), REFUSED],
  ['groups', 'queues.reset', ({ queues }) => queues.reset({ queue: 'shop.jobs', to: 'end' }), REFUSED],
  ['shop', 'queues.delete', ({ queues }) => queues.delete('shop.jobs', { topics: ['secret'] }), REFUSED],
  [
    'shop',
    'queues.describe',
    ({ queues }) => queues.describe('shop.jobs'),
    { waiting: null, delayed: null, dead: null, topics: [{ delayed: 1 }] },
  ],
  [
    'shop',
    'surveys.lags',
    ({ surveys }) => surveys.lags({ withQueues: true }),
    [
      {
        answer: { groups: [{ hidesTopics: true }], queues: [{ groupId: 'shop.jobs', topic: 'shop.orders' }] },
      },
    ],
  ],
])('hidden by ACLs: %s calls %s -> a figure, unknown or a refusal', async (user, _name, call, expected) => {
  const client = createClient({ bootstrap: cluster.broker.url, auth: { user, password: PASSWORD } })
  onTestFinished(() => client.close())
  const result = await call(client.admin).catch((error: unknown) => (error as VltavaError).code)
  expect({ result }).toMatchObject({ result: expected })
})

it.each([
  ['nobody', 'topic list'],
  ['nobody', 'group list'],
  ['nobody', 'queue list'],
  ['nobody', 'transaction list'],
  ['nobody', 'transaction list --hanging'],
  ['shop', 'topic list --json'],
  ['shop', 'timer list'],
  ['shop', 'group describe shop.billing'],
  ['shop', 'queue describe shop.jobs'],
  ['shop', 'transaction describe shop.tx'],
])(
  'hidden by ACLs: %s runs "%s" -> it says so, but not to a user who sees everything',
  async (user, command) => {
    const run = (name: string): ReturnType<typeof capture> =>
      capture((terminal) => runCommand([...command.split(' '), '-b', cluster.broker.url], terminal), {
        env: { VLTAVA_USER: name, VLTAVA_PASSWORD: PASSWORD },
      })
    const restricted = await run(user)
    expect(restricted).toEqual({ code: 0, text: expect.stringMatching(/ACLs (may )?hide/) })
    expect(restricted.text).not.toMatch(/There is no|secret/)
    expect(await run('auditor')).toEqual({ code: 0, text: expect.not.stringContaining('ACLs') })
  },
)

it("hidden by ACLs: only the group's retry topic -> the lag is unknown only while replays wait", async () => {
  const { root } = cluster
  const [group, topic] = ['shop.mail', 'shop.emails']
  const retryTopic = retryTopicName(topic, group)
  const topics = [topic, retryTopic]
  for (const name of topics) await root.admin.createTopic({ name })
  await root.topic(topic, { value: text() }).send('a')
  await root.admin.groups.reset({ group, topics, to: 'beginning' })
  await using monitor = createClient({
    bootstrap: cluster.broker.url,
    auth: { user: 'shop', password: PASSWORD },
  })
  const observe = async (): Promise<unknown[]> => {
    const [survey] = await monitor.admin.surveys.lags()
    const { hidesTopics } = survey!.answer!.groups.find(({ groupId }) => groupId === group)!
    return [(await monitor.admin.groups.describe(group)).lag, hidesTopics]
  }
  expect(await observe()).toEqual([1, undefined])
  await root.transaction((tx) => tx.send({ topic: retryTopic, value: 'a' }))
  expect(await observe()).toEqual([null, true])
  await root.transaction((tx) => tx.commitOffsets(group, [{ topic: retryTopic, partition: 0, offset: 1 }]))
  expect(await observe()).toEqual([1, undefined])
})
