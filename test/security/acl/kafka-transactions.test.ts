// Requests that name both allowed and denied resources. every-api.slow.test.ts covers those that are denied as a whole.
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  addPartitionsToTxnApi,
  describeTransactionsApi,
  listTransactionsApi,
  txnOffsetCommitApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import type { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { addPartitionsFields, WireProducer } from '../../kafka/transactions/wire-producer.ts'
import { PATIENT, RuledCluster } from './ruled-cluster.ts'

const BOTH_TOPICS = ['shop.orders', 'secret'].map((name) => ({ name, partitions: [0] }))

const cluster = new RuledCluster()
let ann: KafkaSocket
let root: KafkaSocket

beforeAll(async () => {
  await cluster.start()
  ann = (await cluster.user('ann', ['all topic', 'read group', 'write transactional-id'])).kafka
  root = (await cluster.user('root', [])).kafka
  await root.call(findCoordinatorApi, 3, { keyType: 1, key: 'any' })
})
afterAll(() => cluster.stop())

async function producerOf(socket: KafkaSocket, transactionalId: string): Promise<WireProducer> {
  const topic = { name: 'shop.orders', topicId: cluster.ordersId }
  const producer = new WireProducer({
    transactionalId,
    protocol: 1,
    topic,
    coordinator: socket,
    leaderOf: () => socket,
    timestampMs: Date.now(),
  })
  await vi.waitUntil(async () => (await producer.init()) === 0, PATIENT.timeoutMs)
  return producer
}

function addBothTopics({ coordinator, identity }: WireProducer) {
  return coordinator.call(addPartitionsToTxnApi, 3, {
    ...addPartitionsFields(identity),
    v3AndBelowTopics: BOTH_TOPICS,
  })
}

it('ListTransactions and DescribeTransactions -> only the ids and topics that the client may describe', async () => {
  const transactionalIds = ['shop.shared', 'secret']
  for (const id of transactionalIds) await addBothTopics(await producerOf(root, id))
  expect(
    await ann.call(listTransactionsApi, 2, { transactionalIdPattern: transactionalIds.join('|') }),
  ).toMatchObject({
    transactionStates: [{ transactionalId: 'shop.shared' }],
  })
  expect(
    await ann.call(describeTransactionsApi, 0, { transactionalIds: [...transactionalIds, 'missing'] }),
  ).toMatchObject({
    transactionStates: [
      { errorCode: 0, topics: [{ topic: 'shop.orders' }] },
      { errorCode: 53, topics: [] },
      { errorCode: 53 },
    ],
  })
})

it('AddPartitionsToTxn with one denied topic -> adds none', async () => {
  const producer = await producerOf(ann, 'shop.adder')
  expect((await addBothTopics(producer)).resultsByTopicV3AndBelow).toMatchObject(
    [55, 29].map((partitionErrorCode) => ({ resultsByPartition: [{ partitionErrorCode }] })),
  )
  expect(await producer.send('x')).toBe(120)
})

it.each([4, 6])('TxnOffsetCommit %i with one denied topic -> stores the other', async (version) => {
  const groupId = `shop.readers-${version}`
  const producer = await producerOf(ann, 'shop.committer')
  await producer.addOffsets(groupId)
  const topics = [
    { name: 'shop.orders', topicId: cluster.ordersId, partitions: [{}] },
    { name: 'secret', topicId: cluster.secretId, partitions: [{}] },
  ]
  const response = await ann.call(txnOffsetCommitApi, version, { ...producer.identity, groupId, topics })
  expect(response.topics.map(({ partitions }) => partitions[0]!.errorCode)).toEqual([0, 29])
})

it('SEC-37: Produce 13 to a denied and an unknown topic id -> their errors, without a name', async () => {
  const ids = ['BBBBBBBBBBBBBBBBBBBBBA', cluster.secretId]
  const topicData = ids.map((topicId) => ({ topicId, partitionData: [{ records: batchOf([record('x')]) }] }))
  const { responses } = await ann.call(produceApi, 13, { acks: 1, topicData })
  expect(responses).toMatchObject(
    [100, 29].map((errorCode, i) => ({ topicId: ids[i], partitionResponses: [{ errorCode }] })),
  )
  expect(JSON.stringify(responses)).not.toContain('secret')
})
