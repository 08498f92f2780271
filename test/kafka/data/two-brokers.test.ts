// Node 1 is the controller. The brokers have settings of their own, which a test cluster cannot give them.
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { offsetForLeaderEpochApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { shareAcknowledgeApi } from '../../../src/formats/kafka-wire/apis/share-groups.ts'
import { parseKafkaAddress } from '../../../src/model/broker-addresses.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'
import { ACCEPT, WireMember } from '../share/wire-member.ts'
import { FOR_EVER_MS, fetch, produce, produceOf } from './calls.ts'

const ONE = batchOf([record('one')])
const nodes = new Nodes()
let first: NodeServer
let second: NodeServer
let east: KafkaSocket
let west: KafkaSocket
let client: Client
let leaderEpoch: number

function join(nodeId: number, flags: object): Promise<NodeServer> {
  const voters = `1@127.0.0.1:${first.port}`
  return nodes.start({
    'node.id': nodeId,
    'process.roles': 'broker',
    'controller.quorum.voters': voters,
    ...flags,
  })
}

/** Resolves to the leader epoch, when both brokers know it. */
async function elect(replica: number): Promise<number> {
  await client.admin.electLeaders({ topic: 't', election: { kind: 'replica', replica } })
  const told = async (
    kafka: KafkaSocket,
  ): Promise<{ readonly leaderId: number; readonly leaderEpoch: number } | undefined> =>
    (await kafka.call(metadataApi, 9, { topics: null })).topics[0]?.partitions[0]
  for (const kafka of [east, west])
    await vi.waitUntil(async () => (await told(kafka))?.leaderId === replica, FOR_EVER_MS)
  return (await told(east))!.leaderEpoch
}

beforeAll(async () => {
  first = await nodes.start({ 'broker.rack': 'east', 'auto.create.topics.enable': false })
  second = await join(2, { 'broker.rack': 'west' })
  east = await KafkaSocket.open(first.kafka!)
  west = await KafkaSocket.open(second.kafka!)
  client = createClient({ bootstrap: first.url })
  await client.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 2 })
  await elect(2)
  await produce(west, 't', ONE)
  leaderEpoch = await elect(1)
  await produce(east, 't', ONE)
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

describe('a partition whose leadership has moved', () => {
  it('the old leader -> names the new one and its address', async () => {
    const currentLeader = { leaderId: 1, leaderEpoch }
    expect(await west.call(produceApi, 10, produceOf('t', ONE))).toMatchObject({
      responses: [{ partitionResponses: [{ errorCode: 6, currentLeader }] }],
      nodeEndpoints: [{ nodeId: 1, rack: 'east', ...parseKafkaAddress(first.kafka!) }],
    })
    expect(await fetch(west, 't')).toMatchObject({ errorCode: 6, currentLeader })
    expect(await fetch(east, 't', { currentLeaderEpoch: leaderEpoch - 1 })).toMatchObject({
      errorCode: 74,
      currentLeader,
    })
  })

  it('the old leader -> names them to a member of a share group too', async () => {
    const member = new WireMember(
      { groupId: 'g', memberId: 'm' },
      (await client.admin.describeTopic('t')).id,
      west,
    )
    const redirected = {
      responses: [{ partitions: [{ errorCode: 6, currentLeader: { leaderId: 1, leaderEpoch } }] }],
      nodeEndpoints: [{ nodeId: 1, rack: 'east', ...parseKafkaAddress(first.kafka!) }],
    }
    expect(await member.fetch()).toMatchObject(redirected)
    const request = { ...member.ids, shareSessionEpoch: 1, topics: member.topics([[0, 0, ACCEPT]]) }
    expect(await west.call(shareAcknowledgeApi, 2, request)).toMatchObject(redirected)
  })

  it('the new leader -> tells where each epoch ends', async () => {
    const topics = [
      { topic: 't', partitions: [-1, 0, 1].map((step) => ({ leaderEpoch: leaderEpoch + step })) },
    ]
    expect((await east.call(offsetForLeaderEpochApi, 4, { topics })).topics[0]!.partitions).toMatchObject([
      { leaderEpoch: leaderEpoch - 1, endOffset: 1 },
      { leaderEpoch, endOffset: 2 },
      { errorCode: 0, leaderEpoch: -1, endOffset: -1 },
    ])
    expect(
      (await west.call(offsetForLeaderEpochApi, 2, { topics })).topics[0]!.partitions[0]!.errorCode,
    ).toBe(6)
    expect(await fetch(east, 't', { fetchOffset: 2, lastFetchedEpoch: leaderEpoch - 1 })).toMatchObject({
      errorCode: 0,
      divergingEpoch: { epoch: leaderEpoch - 1, endOffset: 1 },
    })
  })

  it('a client in the rack of the follower -> is sent there, unless its offset is out of range', async () => {
    const served = { errorCode: 0, preferredReadReplica: -1, records: { length: ONE.length } }
    expect(await fetch(east, 't', {}, { rackId: 'west' })).toMatchObject({
      preferredReadReplica: 2,
      records: { length: 0 },
    })
    expect(await fetch(west, 't', { fetchOffset: 1 }, { rackId: 'west' })).toMatchObject(served)
    expect(await fetch(east, 't', { fetchOffset: 1 }, { rackId: 'north' })).toMatchObject(served)
    expect(await fetch(east, 't', { fetchOffset: 9 }, { rackId: 'west' })).toMatchObject({
      errorCode: 1,
      preferredReadReplica: -1,
    })
  })

  it('auto.create.topics.enable=false -> an unknown topic stays unknown', async () => {
    expect((await east.call(metadataApi, 1, { topics: [{ name: 'new' }] })).topics[0]!.errorCode).toBe(3)
  })

  it('REP-33: the follower stops -> it is offline, acks=all fails, and a reader beyond the high watermark waits', async () => {
    await second.stop()
    await expect
      .poll(() => east.call(metadataApi, 9, { topics: null }), { timeout: FOR_EVER_MS })
      .toMatchObject({
        brokers: [{ nodeId: 1 }],
        topics: [{ partitions: [{ isrNodes: [1], offlineReplicas: [2] }] }],
      })
    expect(await produce(east, 't', ONE)).toMatchObject({ errorCode: 19 })
    await east.call(produceApi, 9, produceOf('t', ONE, 1))
    expect(await fetch(east, 't', { fetchOffset: 3 }, { maxWaitMs: 1 })).toMatchObject({
      errorCode: 0,
      highWatermark: 2,
      records: { length: 0 },
    })
  })

  it('a leader without the listener -> is not listed, and its partition says why', async () => {
    await join(3, { 'kafka.listener.port': -1, 'broker.rack': 'north' })
    await client.admin.createTopic({ name: 'u', partitions: 2, replicationFactor: 1 })
    const timeout = FOR_EVER_MS
    for (const [version, errorCode] of [
      [5, 5],
      [6, 72],
    ] as const) {
      await expect
        .poll(() => east.call(metadataApi, version, { topics: [{ name: 'u' }] }), { timeout })
        .toMatchObject({
          brokers: [{ nodeId: 1 }],
          topics: [
            {
              partitions: expect.arrayContaining([
                expect.objectContaining({ errorCode, leaderId: -1, replicaNodes: [3] }),
              ]),
            },
          ],
        })
    }
  })
})
