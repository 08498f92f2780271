// What test/security/acl/every-api.slow.test.ts cannot see with one request for each API: topics in sessions and in descriptions, and quotas.
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/share-groups.ts'
import { NO_UUID } from '../../../src/formats/kafka-wire/codec/schema.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { RuledCluster, ruleOf } from '../../security/acl/ruled-cluster.ts'
import { produceOf } from '../data/calls.ts'
import type { KafkaSocket } from '../kafka-socket.ts'
import { ACCEPT, acquiredIn, NO_WAIT, WireMember } from './wire-member.ts'

const TOPIC = 'shop.orders'
const READER = ['read topic', 'read group']

const cluster = new RuledCluster()
let root: KafkaSocket
beforeAll(async () => {
  await cluster.start()
  root = (await cluster.user('root', [])).kafka
})
afterAll(() => cluster.stop())

async function write(value = 'job'): Promise<void> {
  await root.call(produceApi, 10, produceOf(TOPIC, batchOf([record(value, { timestampMs: Date.now() })])))
}

/** A member of a new group that has acquired one record. */
async function memberWithRecord(
  user: string,
): Promise<{ readonly member: WireMember; readonly offset: number }> {
  const { kafka } = await cluster.user(user, READER)
  const member = new WireMember({ groupId: `shop.${user}`, memberId: 'a' }, cluster.ordersId, kafka)
  await member.join(kafka, TOPIC)
  await vi.waitUntil(async () => {
    await member.fetch({ maxWaitMs: 20 })
    const loaded = [...cluster.broker.broker!.shares.loadedPartitions()]
    return loaded.some(({ groupId }) => groupId === member.ids.groupId)
  }, 60_000)
  await write()
  const { responses } = await member.fetch({ maxWaitMs: 30_000 })
  return { member, offset: responses[0]!.partitions[0]!.acquiredRecords[0]!.firstOffset }
}

it.each([
  ['topic', 29],
  ['group', 30],
])(
  'SEC-28: read on the %s is denied while a fetch is parked -> no record, and then %i',
  async (resource, code) => {
    const { member, offset } = await memberWithRecord(resource)
    const parked = member.fetch({ maxWaitMs: 30_000 })
    await cluster.root.admin.acls.add(ruleOf(resource, `read ${resource}`, 'deny'))
    await write()
    expect(acquiredIn(await parked)).toEqual([])
    const { errorCode, responses } = await member.fetch({ maxWaitMs: 0 })
    expect(errorCode || responses[0]!.partitions[0]!.errorCode).toBe(code)
    expect(await member.acknowledge([[offset, offset, ACCEPT]])).toBe(code)
  },
)

it('SEC-37: descriptions -> without the topics that the caller may not describe', async () => {
  const groupId = 'shop.mixed'
  await root.call(shareGroupHeartbeatApi, 1, {
    groupId,
    memberId: 'a',
    subscribedTopicNames: [TOPIC, 'secret'],
  })
  const { kafka } = await cluster.user('viewer', READER)
  const descriptions = [
    await kafka.call(shareGroupDescribeApi, 1, { groupIds: [groupId] }),
    await kafka.call(describeShareGroupOffsetsApi, 1, { groups: [{ groupId, topics: null }] }),
  ]
  for (const text of descriptions.map((description) => JSON.stringify(description))) {
    expect(text).toContain(cluster.ordersId)
    expect(text).not.toContain('secret')
    expect(text).not.toContain(cluster.secretId)
  }
  const topics = [{ topicName: 'secret', partitions: [0] }]
  const { groups } = await kafka.call(describeShareGroupOffsetsApi, 1, { groups: [{ groupId, topics }] })
  expect(groups[0]!.topics).toMatchObject([
    { topicId: NO_UUID, partitions: [{ errorCode: 29, startOffset: -1 }] },
  ])
})

it('over consumer_byte_rate -> no records, but the session and its acknowledgements go on', async () => {
  const { member, offset } = await memberWithRecord('limited')
  await cluster.root.admin.quotas.set({ user: 'limited' }, { consumer_byte_rate: 1_024 })
  await write('x'.repeat(500_000))
  const large = await member.fetch({ maxWaitMs: 30_000 })
  expect(acquiredIn(large)).toHaveLength(1)
  expect(large.throttleTimeMs).toBeGreaterThan(0)
  await write()
  const throttled = await member.fetch({ maxWaitMs: 1, topics: member.topics([[offset, offset, ACCEPT]]) })
  expect(throttled.responses[0]!.partitions).toMatchObject([{ acknowledgeErrorCode: 0, acquiredRecords: [] }])
  expect((await member.fetch({ ...NO_WAIT, isRenewAck: true })).errorCode).toBe(0)
  expect(await member.acknowledge([[offset + 1, offset + 1, ACCEPT]])).toBe(0)
})
