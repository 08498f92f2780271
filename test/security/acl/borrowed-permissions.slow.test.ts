// A broker or an administrator acts on a destination that a lesser user chose. That must not widen the user's permissions.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { WITHOUT_POLICY } from '../../../src/client/admin/queues/stored-options.ts'
import { type Client, type NewAcl, type ReplayDeadLettersOptions, text } from '../../../src/index.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import {
  deadLetterTopicName,
  retryTopicName,
  topicProgressGroup,
} from '../../../src/model/queues/dead-letter-format.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { DLQ, letter, recordsOf, sendAll } from '../../client/dead-letters/letters.ts'
import { withTransactions } from '../../client/shop.ts'

const PASSWORD = 'a long password'
const LONG = 'x'.repeat(249)
let cluster: TestCluster
let root: Client
let shop: Client
let granted: NewAcl[] = []

beforeAll(async () => {
  const settings = {
    login: 'required',
    authorizer: 'on',
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
  }
  cluster = await startCluster({ brokers: 1, settings })
  root = cluster.client({ log: null })
  await root.admin.users.create({ name: 'shop', password: PASSWORD })
  shop = cluster.client({ auth: { user: 'shop', password: PASSWORD }, log: null })
})
afterAll(() => cluster.stop())

/** Replaces the ACLs of the user. @param rights such as `read topic orders`, with a final * for a prefix, and perhaps a host */
async function grant(rights: readonly string[]): Promise<void> {
  if (granted.length > 0) await root.admin.acls.remove({ principal: 'User:shop' })
  granted = rights.map((right) => {
    const [operation, resource, name = '', host = '*'] = right.split(' ')
    const target = /.\*$/.test(name) ? { name: name.slice(0, -1), pattern: 'prefixed' } : { name }
    return { principal: 'User:shop', operation, resource, host, ...target } as NewAcl
  })
  await root.admin.acls.add(granted)
}

async function create(...names: readonly string[]): Promise<void> {
  const configs = { 'errors.deadletterqueue.group.enable': 'true' }
  for (const name of names) await root.admin.createTopic({ name, configs, ifNotExists: true })
}

const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'done',
    (thrown: unknown) => toVltavaError(thrown).code,
  )

describe('an administrator replays a letter that a worker of billing may have written', () => {
  const REFUSED = 'POLICY_VIOLATION'
  const toSource = true
  const payroll = { topic: 'salaries', group: 'payroll' }
  it.each<
    [
      own: string,
      deadLetterTopic: string,
      named: string,
      ReplayDeadLettersOptions & { omitted?: true },
      string,
    ]
  >([
    ['orders', DLQ, 'orders billing', {}, 'done'],
    ['orders', DLQ, 'salaries payroll', {}, REFUSED],
    ['orders', DLQ, 'salaries payroll', { toSource }, REFUSED],
    ['orders', DLQ, 'salaries payroll', { dryRun: true }, REFUSED],
    ['orders', DLQ, 'salaries payroll', { letter: { partition: 0, offset: 0 } }, REFUSED],
    ['orders', DLQ, 'orders payroll', { topic: 'orders' }, REFUSED],
    ['orders', DLQ, 'salaries billing', { group: 'billing' }, REFUSED],
    ['orders', DLQ, 'salaries payroll', payroll, 'done'],
    ['orders', DLQ, 'salaries payroll', { topic: 'salaries', toSource }, 'done'],
    ['a.eu', 'dlq.a.eu.billing', 'a eu.billing', {}, REFUSED],
    ['a.eu', 'dlq.a.eu.billing', 'a eu.billing', { toSource }, REFUSED],
    ['a.eu', 'dlq.a.eu.billing', 'a.eu billing', {}, 'done'],
    [LONG, deadLetterTopicName(LONG, 'billing'), `${LONG} billing`, {}, 'done'],
    [LONG, deadLetterTopicName(LONG, 'billing'), 'salaries payroll', {}, REFUSED],
    ['orders', 'failed', 'orders billing', {}, 'done'],
    ['orders', 'failed', 'orders billing', { toSource }, 'done'],
    ['orders', 'dlq.team.failed', 'orders billing', {}, 'done'],
    ['orders', 'dlq.orders.v2', 'orders billing', {}, 'done'],
    ['orders', 'dlq.orders.v2', 'orders payroll', {}, REFUSED],
    ['orders.eu', 'dlq.orders.all', 'orders.eu billing', {}, 'done'],
    ['orders.eu', 'dlq.orders.all', 'salaries payroll', {}, REFUSED],
    ['salaries', DLQ, 'salaries billing', {}, REFUSED],
    ['orders', 'failed', 'salaries payroll', {}, REFUSED],
    ['orders', 'failed', 'salaries billing', { group: 'billing', toSource }, REFUSED],
    ['orders', 'failed', 'salaries billing', { group: 'billing', omitted: true }, REFUSED],
    ['orders', 'failed', 'salaries payroll', { group: 'payroll' }, 'done'],
  ])(
    'it reads %s, the letter in %s names %s, options %j -> %s',
    async (own, deadLetterTopic, named, { omitted, ...options }, outcome) => {
      const [topic = '', group = ''] = named.split(' ')
      const ownRetry = retryTopicName(own, 'billing')
      const destination = options.toSource ? topic : retryTopicName(topic, group)
      await create(own, ownRetry, topic, destination, deadLetterTopic)
      await grant([
        `read topic ${own}`,
        `read topic ${ownRetry}`,
        'read group billing',
        `write topic ${deadLetterTopic} 10.0.0.0/8`,
      ])
      await using admin = cluster.client({ log: null })
      const headers = omitted ? [{ key: 'vltava-dead-letter-omitted', value: 'too large' }] : []
      await sendAll(admin, [letter('v', { deadLetterTopic, source: { topic, group }, headers })])
      const before = (await recordsOf(admin, destination)).length
      expect(await outcomeOf(admin.deadLetters.replay({ deadLetterTopic, ...options }))).toBe(outcome)
      const copies = (await recordsOf(admin, destination)).length - before
      const { pending } = await admin.deadLetters.describe({ deadLetterTopic })
      expect([copies, pending]).toEqual(outcome === 'done' ? [1, 0] : [0, 1])
      await root.admin.deleteTopic(deadLetterTopic)
    },
  )
})

it.each([DLQ, 'dlq.orders.all'])(
  'a cluster without ACLs: two topics share %s -> both are replayed',
  (deadLetterTopic) =>
    withTransactions({}, async ({ client }) => {
      const topics = ['orders', 'refunds']
      for (const name of [deadLetterTopic, ...topics.map((topic) => retryTopicName(topic, 'billing'))])
        await client.admin.createTopic({ name, ifNotExists: true })
      await sendAll(
        client,
        topics.map((topic) => letter('v', { deadLetterTopic, source: { topic } })),
      )
      expect(await client.deadLetters.replay({ deadLetterTopic })).toMatchObject({ count: 2 })
    })(),
)

describe('transactional ids', () => {
  const id = topicProgressGroup(DLQ)
  it.each([
    ['vltava-*', [], id, false],
    ['v*', ['read group *'], id, false],
    ['vltava-*', [`read topic ${DLQ}`], id, false],
    ['vltava-*', [], topicProgressGroup('dlq.deleted'), false],
    ['vltava-*', [], topicProgressGroup(LONG), false],
    ['vltava-*', [`read topic ${DLQ}`, `read group ${id}`], id, true],
    ['vltava-*', [`read topic ${LONG}`, 'read group *'], topicProgressGroup(LONG), true],
    ['vltava-*', [], 'vltava-replay.group-0123456789abcdef', true],
    ['vltava-replay.*', [], id, true],
    [id, [], id, true],
    ['*', [], id, true],
    ['*', [], '__vltava_timers-0-0', false],
  ])('write on %s and %j -> may use %s: %s', async (pattern, others, transactionalId, isAllowed) => {
    await create('out', DLQ, LONG)
    await grant([`write transactional-id ${pattern}`, 'write topic out', ...others])
    await using client = cluster.client({ auth: { user: 'shop', password: PASSWORD }, log: null })
    const used = client.transaction((tx) => tx.send({ topic: 'out', value: 'v' }), { transactionalId })
    expect(await outcomeOf(used)).toBe(isAllowed ? 'done' : 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED')
  })
})

describe.each([true, false])("Q-23: a user who may read the queue's topic: %s", (mayRead) => {
  it.each([
    'create join config',
    'create config join',
    'config create join',
    'create reset config',
    'config create reset',
  ])('sets its dead-letter topic in the order %s -> the last step succeeds only if it may', async (order) => {
    const name = `${order.replaceAll(' ', '-')}-${mayRead}`
    await create('mine')
    await grant([`alter-configs group ${name}`, 'all topic mine', ...(mayRead ? [`read topic ${name}`] : [])])
    const steps: Record<string, () => Promise<unknown>> = {
      create: () => create(name),
      config: () =>
        shop.admin.groups.alterConfigs({ group: name, set: { 'errors.deadletterqueue.topic.name': 'mine' } }),
      reset: () => root.admin.queues.reset({ queue: name, topics: [name], to: 'beginning' }),
      async join() {
        await using worker = root
          .topic(name, { value: text() })
          .work(name, () => {}, { concurrency: 1, ...{ [WITHOUT_POLICY]: true } })
        await Promise.race([worker.ready(), worker.done])
      },
    }
    const outcomes: string[] = []
    for (const step of order.split(' ')) outcomes.push(await outcomeOf(steps[step]!()))
    const refusal = order.endsWith('config') ? 'TOPIC_AUTHORIZATION_FAILED' : 'INVALID_CONFIG'
    expect(outcomes).toEqual(['done', 'done', mayRead ? 'done' : refusal])
  })
})
