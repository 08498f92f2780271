// Kafka's clients and a standby in rack `far`, on virtual time.

import { describe, expect, it } from 'vitest'
import {
  alterPartitionReassignmentsApi,
  electLeadersApi,
} from '../../src/formats/kafka-wire/apis/cluster-admin.ts'
import { fetchApi } from '../../src/formats/kafka-wire/apis/fetch.ts'
import { findCoordinatorApi } from '../../src/formats/kafka-wire/apis/groups.ts'
import {
  apiVersionsApi,
  describeClusterApi,
  describeTopicPartitionsApi,
  metadataApi,
} from '../../src/formats/kafka-wire/apis/metadata.ts'
import { createPartitionsApi, createTopicsApi } from '../../src/formats/kafka-wire/apis/topics.ts'
import { REDIRECT_PAUSE_MS } from '../../src/kafka/data/fetch-partitions.ts'
import { KafkaService } from '../../src/kafka/listener/kafka-service.ts'
import { KAFKA_ERRORS } from '../../src/kafka/serving/kafka-errors.ts'
import { imageOn } from '../scenarios/recovery/operator.ts'
import {
  createJsonTopic,
  leaderOf,
  logOn,
  setStandbyBlocked,
  setStandbyLink,
  startRegions,
  untilPoint,
} from '../scenarios/standby/regions.ts'
import { offsetsIn } from './data/calls.ts'
import type { Sent } from './kafka-socket.ts'
import { VirtualSocket } from './transactions/virtual-kafka.ts'
import type { Caller } from './transactions/wire-producer.ts'

const STANDBY = 4
const LAG_MAX_MS = 4_000
/** Simulated nodes register no Kafka address, so their native ones stand in. */
const LISTENER = { protocol: 'native', name: null, isDefault: true, port: 9092 } as const

async function start() {
  const stage = await startRegions({ settings: { 'replica.lag.time.max.ms': LAG_MAX_MS } })
  const orders = await createJsonTopic(stage, 'orders')
  const connect = (nodeId: number): Caller => {
    const socket = new VirtualSocket()
    const service = new KafkaService(stage.node(nodeId).server!.broker!)
    service.accept(socket, { host: 'localhost', port: LISTENER.port }, LISTENER).catch(expect.unreachable)
    return { call: (api, version, request) => stage.done(socket.call(api, version, request)) }
  }
  const write = (value = 'order') => stage.done(orders.send(value))
  await write()
  await untilPoint(stage)
  const leader = leaderOf(stage, 'orders')
  const partition = () => {
    const { topics, topicIds } = imageOn(stage, leader)
    return topics.get(topicIds.get('orders')!)!.partitions[0]!
  }
  return { stage, connect, write, leader, partition }
}

async function fetch(
  kafka: Caller,
  position: { readonly fetchOffset: number; readonly currentLeaderEpoch?: number },
  request: Sent<typeof fetchApi> = {},
) {
  const topics = [{ topic: 'orders', partitions: [{ partitionMaxBytes: 2 ** 20, ...position }] }]
  const { responses } = await kafka.call(fetchApi, 12, { rackId: 'far', topics, ...request })
  const fetched = responses[0]!.partitions[0]!
  if (fetched.errorCode !== 0) return { errorCode: fetched.errorCode }
  return fetched.preferredReadReplica < 0 ? offsetsIn(fetched) : { redirect: fetched.preferredReadReplica }
}

async function asJava(kafka: Caller): Promise<Caller> {
  await kafka.call(apiVersionsApi, 3, { clientSoftwareName: 'apache-kafka-java', clientSoftwareVersion: '4' })
  return kafka
}

async function listed(kafka: Caller) {
  const { topics } = await kafka.call(metadataApi, 12, { topics: [{ name: 'orders' }] })
  return topics[0]!.partitions[0]!
}

const REDIRECT = { redirect: STANDBY }
const BACK_TO_LEADER = { errorCode: KAFKA_ERRORS.OFFSET_NOT_AVAILABLE }

describe('client.rack of a standby', () => {
  it('the standby keeps up -> only consumers of its rack are redirected, and it serves them', async () => {
    const { connect, leader } = await start()
    expect(await fetch(connect(leader), { fetchOffset: 0 })).toEqual(REDIRECT)
    expect(await fetch(connect(STANDBY), { fetchOffset: 0 })).toEqual([0])
    for (const rackId of ['', 'near', 'elsewhere']) {
      expect(await fetch(connect(leader), { fetchOffset: 0 }, { rackId })).toEqual([0])
      expect(await fetch(connect(STANDBY), { fetchOffset: 0 }, { rackId })).toEqual({
        errorCode: KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER,
      })
    }
  })

  it.each([
    ['without a session', {}],
    ['with a session', { sessionEpoch: 0 }],
  ])('a consumer %s comes back -> the leader serves it for a minute', async (_, session) => {
    const { stage, connect, leader } = await start()
    const kafka = connect(leader)
    expect(await fetch(kafka, { fetchOffset: 0 }, session)).toEqual(REDIRECT)
    expect(await fetch(kafka, { fetchOffset: 0 }, session)).toEqual([0])
    await stage.pass(REDIRECT_PAUSE_MS)
    expect(await fetch(kafka, { fetchOffset: 0 }, session)).toEqual(REDIRECT)
  })

  it('the standby lacks the offset -> no redirect, also after a long idle time', async () => {
    const { stage, connect, write, leader } = await start()
    await stage.pass(2 * LAG_MAX_MS)
    setStandbyBlocked(stage, true)
    await write()
    await write()
    expect(await fetch(connect(leader), { fetchOffset: 2 })).toEqual([2])
    expect(await fetch(connect(leader), { fetchOffset: 1 })).toEqual(REDIRECT)
  })

  it('the link to the leader is cut -> both send consumers to the leader until it heals', async () => {
    const { stage, connect, write, leader } = await start()
    setStandbyBlocked(stage, true, [leader])
    const waiting = { minBytes: 1, maxWaitMs: 4 * LAG_MAX_MS }
    expect(await fetch(connect(STANDBY), { fetchOffset: 1 }, waiting)).toEqual(BACK_TO_LEADER)
    expect(await fetch(connect(leader), { fetchOffset: 0 })).toEqual([0])
    await write()
    setStandbyBlocked(stage, false)
    await untilPoint(stage)
    expect(await fetch(connect(leader), { fetchOffset: 1 })).toEqual(REDIRECT)
    expect(await fetch(connect(STANDBY), { fetchOffset: 1 })).toEqual([1])
  })

  it('the standby copies, but falls behind -> both send consumers to the leader', async () => {
    const { stage, connect, write, leader } = await start()
    const set = { 'replica.fetch.max.bytes': '16384' }
    await stage.done(stage.client.admin.brokers.alterConfigs({ broker: STANDBY, set }))
    setStandbyLink(stage, leader, { bytesPerMs: 50 })
    for (let i = 0; i < 100; i++) await write('x'.repeat(10_000))
    const kafka = connect(STANDBY)
    // The leader's high watermark reaches the standby behind the records that are on the link already.
    for (let passedMs = 0; passedMs < 3 * LAG_MAX_MS; passedMs += 500) {
      await fetch(kafka, { fetchOffset: 0 })
      await stage.pass(500)
    }
    expect(await fetch(kafka, { fetchOffset: 1 })).toEqual(BACK_TO_LEADER)
    expect(await fetch(connect(leader), { fetchOffset: 1 })).toContain(1)
    await untilPoint(stage, STANDBY, 120_000)
    expect(await fetch(kafka, { fetchOffset: 1 })).toContain(1)
  })

  it('the standby has deleted the offset, or has an older leader epoch -> an error that resets no offset', async () => {
    const { stage, connect, partition } = await start()
    const currentLeaderEpoch = partition().leaderEpoch + 1
    expect(await fetch(connect(STANDBY), { fetchOffset: 0, currentLeaderEpoch })).toEqual(BACK_TO_LEADER)
    await stage.done(logOn(stage, STANDBY, 'orders')!.deleteRecordsBefore(1))
    expect(await fetch(connect(STANDBY), { fetchOffset: 0 })).toEqual(BACK_TO_LEADER)
  })
})

describe('a standby in the metadata', () => {
  it("Metadata -> among the replicas only for Java's client, and only while it runs", async () => {
    const { stage, connect, leader, partition } = await start()
    const { replicas, isr } = partition()
    const java = await asJava(connect(leader))
    expect(await listed(java)).toMatchObject({ replicaNodes: [...replicas, STANDBY], isrNodes: isr })
    expect((await listed(connect(leader))).replicaNodes).toEqual(replicas)
    const { topics } = await java.call(describeTopicPartitionsApi, 0, { topics: [{ name: 'orders' }] })
    expect(topics[0]!.partitions[0]!.replicaNodes).toEqual(replicas)

    stage.kill(STANDBY)
    await stage.until(() => stage.node(leader).server!.broker!.image.brokers.get(STANDBY)!.fenced)
    expect(await listed(java)).toMatchObject({ replicaNodes: replicas, offlineReplicas: [] })
    expect(await fetch(java, { fetchOffset: 0 })).toEqual([0])
  })

  it.each(['near', ''])('its rack is "%s" -> neither listed as a replica nor read from', async (rack) => {
    const { stage, connect, leader, partition } = await start()
    const node = stage.node(STANDBY)
    stage.kill(STANDBY)
    node.settings = { ...node.settings, 'broker.rack': rack }
    await stage.start(STANDBY)
    await untilPoint(stage)
    const java = await asJava(connect(leader))
    expect((await listed(java)).replicaNodes).toEqual(partition().replicas)
    expect(await fetch(java, { fetchOffset: 0 }, { rackId: rack })).toEqual([0])
  })

  it('any broker is asked -> the standby is no controller, no coordinator, and not in DescribeCluster', async () => {
    const { connect } = await start()
    for (const [nodeId, controllerId] of [
      [2, 2],
      [STANDBY, 1],
    ] as const) {
      const kafka = connect(nodeId)
      const metadata = await kafka.call(metadataApi, 12, { topics: [] })
      expect(metadata.controllerId).toBe(controllerId)
      expect(metadata.brokers.map((broker) => broker.nodeId)).toEqual([1, 2, 3, STANDBY])
      const cluster = await kafka.call(describeClusterApi, 2, { includeFencedBrokers: true })
      expect(cluster.controllerId).toBe(controllerId)
      expect(cluster.brokers.map(({ brokerId }) => brokerId)).toEqual([1, 2, 3])
      for (const keyType of [0, 1])
        expect([1, 2, 3]).toContain((await kafka.call(findCoordinatorApi, 3, { keyType, key: 'any' })).nodeId)
    }
  })
})

describe("Kafka's admin requests that name a standby", () => {
  it('SBY-02: a reassignment -> it is dropped from an echoed list, and refused in place of a replica', async () => {
    const { stage, connect, partition } = await start()
    const reassign = async (replicas: readonly number[]) => {
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, replicas }] }]
      const request = { topics }
      const { responses } = await connect(1).call(alterPartitionReassignmentsApi, 1, request)
      return responses[0]!.partitions[0]!
    }
    const { replicas } = partition()
    for (const target of [
      [STANDBY, 1],
      [1, 2, STANDBY],
    ])
      expect(await reassign(target)).toMatchObject({
        errorCode: KAFKA_ERRORS.INVALID_REPLICA_ASSIGNMENT,
        errorMessage: expect.stringContaining('is a standby'),
      })
    expect(partition().replicas).toEqual(replicas)
    expect((await reassign([STANDBY, ...replicas.toReversed()])).errorCode).toBe(0)
    await untilPoint(stage)
    expect(partition()).toMatchObject({ replicas: replicas.toReversed(), reassignment: null })
  })

  it('SBY-02: new topics and partitions that are assigned to it -> refused', async () => {
    const kafka = (await start()).connect(1)
    const brokerIds = [1, 2, STANDBY]
    const topic = { name: 'new', numPartitions: -1, replicationFactor: -1, assignments: [{ brokerIds }] }
    const created = await kafka.call(createTopicsApi, 7, { topics: [topic] })
    expect(created.topics[0]!.errorCode).toBe(KAFKA_ERRORS.INVALID_REPLICA_ASSIGNMENT)
    const growth = { name: 'orders', count: 2, assignments: [{ brokerIds }] }
    const grown = await kafka.call(createPartitionsApi, 3, { topics: [growth] })
    expect(grown.results[0]!.errorCode).toBe(KAFKA_ERRORS.INVALID_REPLICA_ASSIGNMENT)
  })

  it('SBY-02: elections while only the standby has the partition -> it stays offline', async () => {
    const { stage, connect } = await start()
    const topic = {
      name: 'single',
      numPartitions: -1,
      replicationFactor: -1,
      assignments: [{ brokerIds: [3] }],
    }
    await connect(1).call(createTopicsApi, 7, { topics: [topic] })
    await untilPoint(stage)
    stage.kill(3)
    await stage.until(() => leaderOf(stage, 'single') === null)
    for (const electionType of [0, 1]) {
      const topicPartitions = [{ topic: 'single', partitions: [0] }]
      const { replicaElectionResults } = await connect(STANDBY).call(electLeadersApi, 2, {
        electionType,
        topicPartitions,
      })
      expect(replicaElectionResults[0]!.partitionResult[0]!.errorCode).not.toBe(0)
    }
    await stage.pass(30_000)
    expect(leaderOf(stage, 'single')).toBeNull()
  })
})
