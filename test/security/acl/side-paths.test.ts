// Lists, ids, patterns, pushes, mixed requests and requests that wait.
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import { offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { describeGroupsApi, listGroupsApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { describeTopicPartitionsApi, metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { deleteTopicsApi } from '../../../src/formats/kafka-wire/apis/topics.ts'
import type { Api } from '../../../src/formats/protocol/api.ts'
import { clusterMetadata, metadataChanged } from '../../../src/formats/protocol/cluster-metadata.ts'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { describeGroup, listGroups } from '../../../src/formats/protocol/group-admin.ts'
import { fetchPositions } from '../../../src/formats/protocol/groups.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { FOR_EVER_MS, fetch as kafkaFetch, produceOf } from '../../kafka/data/calls.ts'
import { type Doors, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const cluster = new RuledCluster()
const groupId = 'shop.billing'
let ann: Doors

beforeAll(async () => {
  await cluster.start()
  ann = await cluster.user('ann', ['read topic', 'write topic', 'read group'])
})
afterAll(() => cluster.stop())

async function ask<Request, Response>(
  api: Api<Request, Response>,
  body: NoInfer<Request>,
): Promise<Response> {
  return (await ann.native.request(api, body, PATIENT)).body
}

async function valuesOf(topic: string): Promise<string[]> {
  return (await cluster.root.read({ topic })).records.map(({ value }) => Buffer.from(value!).toString())
}

function expectOnlyShop(answer: unknown): void {
  expect(JSON.stringify(answer)).toContain('shop.')
  for (const hidden of ['secret', cluster.secretId, '__consumer'])
    expect(JSON.stringify(answer)).not.toContain(hidden)
}

describe('SEC-37: a hidden topic or group', () => {
  it('by name -> the answer for a missing one, a line in the log and a count', async () => {
    const { topics } = await ask(clusterMetadata, { topics: ['secret', 'absent'] })
    expect(JSON.stringify(topics[0]).replaceAll('secret', 'absent')).toBe(JSON.stringify(topics[1]))
    const told = await ann.kafka.call(metadataApi, 0, { topics: [{ name: 'secret' }, { name: 'absent' }] })
    expect(told.topics.map(({ errorCode }) => errorCode)).toEqual([29, 29])
    expect(cluster.nodes.log.named('operation-refused')[0]!.fields).toMatchObject({
      principal: 'User:ann',
      remoteAddress: '127.0.0.1',
      api: 'cluster-metadata',
      operation: 'describe',
      resourceName: 'secret',
    })
    const metrics = await globalThis.fetch(`http://127.0.0.1:${cluster.broker.port}/metrics`)
    expect(await metrics.text()).toContain('\nvltava_refused_operations_total 4\n')
  })

  it('lists and their cursors -> leave it out', async () => {
    expectOnlyShop(await ask(clusterMetadata, { topics: null }))
    expectOnlyShop(await ask(listGroups, { partition: 0 }))
    expectOnlyShop(await ask(describeGroup, { groupId }))
    expectOnlyShop(await ask(fetchPositions, { groupId, topics: null, requireStable: false }))
    expectOnlyShop(await ann.kafka.call(metadataApi, 0, { topics: [] }))
    expectOnlyShop(await ann.kafka.call(metadataApi, 12, { topics: null }))
    expectOnlyShop(await ann.kafka.call(describeTopicPartitionsApi, 0, { responsePartitionLimit: 1 }))
    expectOnlyShop(await ann.kafka.call(listGroupsApi, 5, {}))
    expectOnlyShop(await ann.kafka.call(offsetFetchApi, 7, { groupId, topics: null, requireStable: false }))
    expectOnlyShop(await ann.kafka.call(offsetFetchApi, 9, { groups: [{ groupId, topics: null }] }))
    const { groups } = await ann.kafka.call(offsetFetchApi, 10, {
      groups: [{ groupId, topics: null }],
    })
    expect(groups[0]!.topics).toMatchObject([{ topicId: cluster.ordersId }])
  })

  it('by id -> refused without its name', async () => {
    const topics = [{ name: null, topicId: cluster.secretId }]
    for (const answer of [
      await ann.kafka.call(metadataApi, 10, { topics }),
      await ann.kafka.call(metadataApi, 12, { topics }),
      await ann.kafka.call(deleteTopicsApi, 6, { topics }),
    ]) {
      expect(JSON.stringify(answer)).toContain('"errorCode":29')
      expect(JSON.stringify(answer)).not.toContain('secret')
    }
  })

  it('SEC-35: a pattern does not match it, and other members do not give it away', async () => {
    const join = {
      groupId: 'shop.all',
      rebalanceTimeoutMs: FOR_EVER_MS,
      subscribedTopicRegex: '.*',
      topicPartitions: [],
    }
    const { assignment } = await ann.kafka.call(consumerGroupHeartbeatApi, 1, { ...join, memberId: 'ann' })
    expect(assignment?.topicPartitions.map(({ topicId }) => topicId)).toEqual([cluster.ordersId])
    const root = await cluster.user('root', [])
    const joined = await root.kafka.call(consumerGroupHeartbeatApi, 1, {
      ...join,
      memberId: 'root',
      subscribedTopicRegex: 's.*',
    })
    expect(JSON.stringify(joined)).toContain(cluster.secretId)
    expectOnlyShop(await ask(describeGroup, { groupId: 'shop.all' }))
    expectOnlyShop(await ann.kafka.call(consumerGroupDescribeApi, 1, { groupIds: ['shop.all'] }))
    const { members } = (await ann.kafka.call(describeGroupsApi, 5, { groups: ['shop.all'] })).groups[0]!
    expectOnlyShop(
      members.map((member) => Buffer.concat([member.memberMetadata, member.memberAssignment]).toString()),
    )
  })

  it('a change of settings, or a deletion -> no push about it; a visible topic shows only the settings that writers need', async () => {
    const pushed: string[] = []
    ann.router.handle(metadataChanged, ({ body }) => {
      pushed.push(...body.configuredTopics, ...body.partitions.map(({ topicId }) => topicId))
      return null
    })
    await ask(clusterMetadata, { topics: [] })
    await cluster.root.admin.createTopic({ name: 'secret-2', partitions: 1 })
    const set = { 'retention.ms': '-1', 'max.message.bytes': '50000' }
    for (const topic of ['secret', 'shop.orders']) await cluster.root.admin.alterConfigs({ topic, set })
    await cluster.root.admin.deleteTopic('secret-2')
    const { topics } = await ask(clusterMetadata, { topics: ['shop.orders'] })
    expect(pushed).toEqual([cluster.ordersId])
    expect(topics[0]!.configs).toMatchObject([{ name: 'max.message.bytes', value: '50000' }])
  })
})

describe('side paths', () => {
  it('SEC-29: one refused and one allowed topic in a produce -> only the allowed batch is stored', async () => {
    const payload = [batchOf([record('refused, and longer')]), batchOf([record('native')])]
    const partitions = [cluster.secretId, cluster.ordersId].map((topicId, i) => ({
      topicId,
      partition: 0,
      currentLeaderEpoch: -1,
      batchesBytes: payload[i]!.length,
      pipelined: false,
    }))
    const { body } = await ann.native.request(
      produce,
      { transactionalId: null, acks: -1, ...PATIENT, partitions },
      { ...PATIENT, payload },
    )
    expect(body.partitions.map(({ error }) => error?.code)).toEqual([29, undefined])
    const topicData = ['secret', 'shop.orders'].flatMap(
      (name) => produceOf(name, batchOf([record('kafka')])).topicData!,
    )
    const { responses } = await ann.kafka.call(produceApi, 9, { acks: -1, ...PATIENT, topicData })
    expect(
      responses.map(({ name, partitionResponses }) => `${name} ${partitionResponses[0]!.errorCode}`),
    ).toEqual(['shop.orders 0', 'secret 29'])
    expect([await valuesOf('secret'), await valuesOf('shop.orders')]).toEqual([[], ['native', 'kafka']])
  })

  it('SEC-34: a transactional id, the right to a producer id, or acks=0 -> no way around the rules', async () => {
    const { kafka } = await cluster.user('eve', ['idempotent-write cluster'])
    const batch = batchOf([record('x')])
    const foreign = await ann.kafka.call(produceApi, 9, {
      ...produceOf('shop.orders', batch),
      transactionalId: 'of-bob',
    })
    expect(foreign.responses[0]!.partitionResponses[0]!.errorCode).toBe(53)
    kafka.send(produceApi, 9, produceOf('secret', batch, 0))
    await kafka.closed
    expect(await valuesOf('secret')).toEqual([])
  })

  it('SEC-30: a reader names a replica id -> refused', async () => {
    expect((await kafkaFetch(ann.kafka, 'shop.orders', {}, { replicaId: 2 })).errorCode).toBe(31)
  })

  it('asking for a missing topic -> makes it only with the right to create, and tells the rights', async () => {
    const { kafka } = await cluster.user('maker', ['write topic'])
    const asked = { topics: [{ name: 'shop.new' }], includeTopicAuthorizedOperations: true }
    expect((await kafka.call(metadataApi, 12, asked)).topics[0]!.errorCode).toBe(29)
    expect(
      (await kafka.call(metadataApi, 12, { ...asked, allowAutoTopicCreation: false })).topics[0]!.errorCode,
    ).toBe(3)
    await cluster.root.admin.acls.add(ruleOf('maker', 'create cluster'))
    await vi.waitUntil(
      async () => (await kafka.call(metadataApi, 12, asked)).topics[0]!.errorCode === 0,
      FOR_EVER_MS,
    )
    // Kafka's WRITE, CREATE and DESCRIBE.
    expect((await kafka.call(metadataApi, 12, asked)).topics[0]!.topicAuthorizedOperations).toBe(
      2 ** 4 + 2 ** 5 + 2 ** 8,
    )
  })

  it('SEC-28: a rule goes while fetches wait -> none gets the next record', async () => {
    const topic = 'shop.quiet'
    const { topicId } = await cluster.root.admin.createTopic({ name: topic, partitions: 1 })
    const { native, kafka } = await cluster.user('leaver', ['read topic'])
    const place = { topicId, partition: 0, currentLeaderEpoch: -1, maxBytes: 9_999 }
    const partitions = [{ ...place, fetchOffset: 0, lastFetchedEpoch: -1, fromReplica: false }]
    const waiting = { maxWaitMs: FOR_EVER_MS, minBytes: 1, maxBytes: 9_999, partitions, forgotten: [] }
    await native.request(fetch, { ...waiting, minBytes: 0, session: { id: 1, epoch: 0 } }, PATIENT)
    const fetches = [
      native.request(fetch, { ...waiting, partitions: [], session: { id: 1, epoch: 1 } }, PATIENT),
      native.request(fetch, { ...waiting, session: null }, PATIENT),
    ]
    const ofKafka = kafkaFetch(kafka, topic)
    const { highWatermarkWaiters: committedFetches } = cluster.broker.broker!.registry.require(
      partitionKey(topicId, 0),
    )
    await vi.waitUntil(() => committedFetches.size === 2, FOR_EVER_MS)
    await cluster.root.admin.acls.remove({ principal: 'User:leaver' })
    await cluster.root.producer().send({ topic, value: 'too late' })
    for (const { body, payload } of await Promise.all(fetches))
      expect([body.partitions[0]!.error?.code, payload.length]).toEqual([29, 0])
    expect([(await ofKafka).errorCode, (await ofKafka).records.length]).toEqual([29, 0])
  })
})
