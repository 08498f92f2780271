// Where a permission on the cluster counts for topics, and where it does not.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, createClient } from '../../../src/client/node.ts'
import {
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../../src/formats/kafka-wire/apis/topics.ts'
import { deleteRecords } from '../../../src/formats/protocol/log-admin.ts'
import { type Doors, PASSWORD, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const cluster = new RuledCluster()
const FAILED = { code: 'TOPIC_AUTHORIZATION_FAILED' }
const clients: Client[] = []
let ops: Doors

function adminOf(user: string): Client['admin'] {
  clients.push(createClient({ bootstrap: cluster.broker.url, auth: { user, password: PASSWORD } }))
  return clients.at(-1)!.admin
}

beforeAll(async () => {
  await cluster.start()
  ops = await cluster.user('ops', ['all cluster'])
  await cluster.root.admin.acls.add(ruleOf('ops', 'all topic', 'deny'))
  for (const topic of ['shop.orders', 'secret']) await cluster.root.producer().send({ topic, value: 'kept' })
})

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await cluster.stop()
})

describe('all on the cluster', () => {
  it('deleting records of a denied topic, or of one without an ACL -> refused on both protocols', async () => {
    for (const [name, topicId] of [
      ['shop.orders', cluster.ordersId],
      ['secret', cluster.secretId],
    ] as const) {
      const partitions = [{ topicId, partition: 0, currentLeaderEpoch: -1, beforeOffset: 1 }]
      const { body } = await ops.native.request(deleteRecords, { partitions, ...PATIENT }, PATIENT)
      const { topics } = await ops.kafka.call(deleteRecordsApi, 2, {
        topics: [{ name, partitions: [{ partitionIndex: 0, offset: 1 }] }],
        ...PATIENT,
      })
      expect([body.partitions[0]!.error?.code, topics[0]!.partitions[0]!.errorCode]).toEqual([29, 29])
      expect((await cluster.root.read({ topic: name })).records).toHaveLength(1)
    }
  })

  it('creating or deleting a denied topic -> refused on both protocols', async () => {
    const admin = adminOf('ops')
    await expect(admin.createTopic({ name: 'shop.new' })).rejects.toMatchObject(FAILED)
    await expect(admin.deleteTopic('shop.orders')).rejects.toMatchObject(FAILED)
    const created = await ops.kafka.call(createTopicsApi, 5, { topics: [{ name: 'shop.new' }] })
    const topics = [{ name: 'shop.orders' }, { name: null, topicId: cluster.ordersId }]
    const { responses } = await ops.kafka.call(deleteTopicsApi, 6, { topics })
    expect([...created.topics, ...responses].map(({ errorCode }) => errorCode)).toEqual([29, 29, 29])
  })

  it('creating and deleting a topic without an ACL -> allowed, by name and by id', async () => {
    const admin = adminOf('ops')
    for (const name of ['a', 'b']) await admin.createTopic({ name, partitions: 1 })
    const { topicId } = await admin.createTopic({ name: 'c', partitions: 1 })
    await admin.deleteTopic('a')
    const topics = [{ name: 'b' }, { name: null, topicId }]
    const { responses } = await ops.kafka.call(deleteTopicsApi, 6, { topics, ...PATIENT })
    expect(responses.map(({ errorCode }) => errorCode)).toEqual([0, 0])
  })

  it('the reported permissions -> agree with that', async () => {
    const permissions = await adminOf('ops').permissions({ topics: ['shop.orders', 'secret'] })
    expect([...permissions.topics.values()]).toEqual([[], ['create']])
    expect(permissions.deletableThroughCluster).toEqual(['secret'])
  })
})

it('SEC-37: a survey of lags -> neither its count nor its verdict depends on hidden topics and groups', async () => {
  await cluster.user('ann', ['describe topic', 'describe group'])
  await cluster.root.admin.groups.reset({ group: 'shop.billing', topics: ['shop.orders'], to: 'end' })
  const admin = adminOf('ann')
  const [[seen], [whole]] = [await admin.surveys.lags(), await cluster.root.admin.surveys.lags()]
  const { verdict } = await admin.groups.describe('shop.billing')
  expect(seen!.answer).toMatchObject({ positions: 1, groups: [{ verdict, topics: [{ lag: 0 }] }] })
  expect(whole!.answer!.positions).toBe(4)
})
