// Nodes with a memory limit so small that a test reaches each budget with a few requests.
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, createClient, text as textCodec } from '../../src/client/node.ts'
import { consumerGroupHeartbeatApi } from '../../src/formats/kafka-wire/apis/consumer-groups.ts'
import { fetchApi } from '../../src/formats/kafka-wire/apis/fetch.ts'
import { offsetCommitApi } from '../../src/formats/kafka-wire/apis/group-offsets.ts'
import { joinGroupApi } from '../../src/formats/kafka-wire/apis/groups.ts'
import { metadataApi } from '../../src/formats/kafka-wire/apis/metadata.ts'
import type { ListenerCapacity } from '../../src/io/net/node/listening.ts'
import { KafkaConnection } from '../../src/kafka/listener/kafka-connection.ts'
import { KAFKA_ERRORS } from '../../src/kafka/serving/kafka-errors.ts'
import {
  budgetBytes,
  clientConnectionsMax,
  hostedReplicasMax,
  MEMORY_BUDGETS,
  MEMORY_BYTES_PER_ITEM,
  type MemoryBudgetName,
} from '../../src/model/memory-budgets.ts'
import { createNodeEnvironment } from '../../src/server/node-environment.ts'
import type { NodeServer } from '../../src/server/node-server.ts'
import { FOR_EVER_MS } from '../kafka/data/calls.ts'
import { JOIN, JOIN_848 } from '../kafka/groups/kafka-group.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import { Nodes } from '../kafka/nodes.ts'

const MIB = 2 ** 20
const { NONE, GROUP_MAX_SIZE_REACHED } = KAFKA_ERRORS

const nodes = new Nodes({ hasDefaultJournal: true })
afterEach(() => nodes.stop())

const PATIENCE = { timeout: 60_000, interval: 5 }

class LimitedNode {
  readonly server: NodeServer
  readonly client: Client
  readonly capacity: ListenerCapacity

  private constructor(server: NodeServer, capacity: ListenerCapacity) {
    this.capacity = capacity
    this.server = server
    this.client = createClient({ bootstrap: server.url, log: null })
    onTestFinished(() => this.client.close({ timeoutMs: 0 }))
  }

  static async start(
    limitMib: number,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<LimitedNode> {
    const limit = vi.spyOn(process, 'constrainedMemory').mockReturnValue(limitMib * MIB)
    const environment = { ...createNodeEnvironment(nodes.log), fileSystem: nodes.environment.fileSystem }
    limit.mockRestore()
    const flags = { 'offsets.topic.num.partitions': 3, 'group.initial.rebalance.delay.ms': 0, ...settings }
    return new LimitedNode(await nodes.start(flags, { environment }), environment.listenerCapacity!)
  }

  async kafka(): Promise<KafkaSocket> {
    const kafka = await KafkaSocket.open(this.server.kafka!)
    onTestFinished(() => kafka.close())
    return kafka
  }

  async metric(kind: 'used' | 'limit', budget: MemoryBudgetName): Promise<number> {
    const text = await (await fetch(`http://127.0.0.1:${this.server.port}/metrics`)).text()
    return Number(
      new RegExp(`^vltava_memory_${kind}_bytes\\{budget="${budget}"\\} (\\S+)`, 'm').exec(text)![1],
    )
  }

  /** Creates the topic "orders", and the group "first" with an offset for each of its partitions. */
  async withGroups(partitions: number): Promise<this> {
    await this.client.admin.createTopic({ name: 'orders', partitions })
    await this.joinAndLeave('first')
    await this.whenGroupsLoaded()
    return this
  }

  async whenGroupsLoaded(): Promise<void> {
    await expect.poll(() => this.server.broker!.groups.loadedPartitions().length, { timeout: 60_000 }).toBe(3)
  }

  async joinAndLeave(group: string): Promise<void> {
    const consumer = this.client.consumer({ group, topics: ['orders'] })
    try {
      await consumer.ready()
    } finally {
      await consumer.close()
    }
  }
}

async function commit(
  kafka: KafkaSocket,
  groupId: string,
  partitionIndex = 0,
  committedMetadata = '',
): Promise<number> {
  const topics = [{ name: 'orders', partitions: [{ partitionIndex, committedOffset: 0, committedMetadata }] }]
  const response = await kafka.call(offsetCommitApi, 8, { groupId, generationIdOrMemberEpoch: -1, topics })
  return response.topics[0]!.partitions[0]!.errorCode
}

/** @returns the number of steps that succeeded before the first one was refused */
async function repeatUntilRefused(step: (index: number) => Promise<number>): Promise<number> {
  for (let i = 0; i < 200; i++) {
    const errorCode = await step(i)
    if (errorCode === GROUP_MAX_SIZE_REACHED) return i
    expect(errorCode).toBe(NONE)
  }
  throw new Error('no step was refused')
}

it('a limit of 256 MiB -> every budget is reported at the size that the table gives it', async () => {
  const node = await LimitedNode.start(256)
  for (const name of Object.keys(MEMORY_BUDGETS) as MemoryBudgetName[]) {
    // Budgets of objects are rounded down to whole objects.
    const roundedBytes = budgetBytes(name, 256 * MIB) - (await node.metric('limit', name))
    expect({ name, fits: roundedBytes >= 0 && roundedBytes < MEMORY_BYTES_PER_ITEM.replica }).toEqual({
      name,
      fits: true,
    })
  }
})

describe('the memory of groups', () => {
  it('SEC-52: abandoned groups use it up -> new groups of every protocol are refused until some are deleted', async () => {
    const node = await (await LimitedNode.start(2)).withGroups(1)
    const kafka = await node.kafka()
    expect(await repeatUntilRefused((i) => commit(kafka, `job-${i}`))).toBeGreaterThan(20)
    expect(await node.metric('used', 'groups')).toBeGreaterThanOrEqual(await node.metric('limit', 'groups'))
    await expect(node.joinAndLeave('late')).rejects.toThrow(/memory budget.*Delete unused groups/)
    const classic = await kafka.call(joinGroupApi, 3, JOIN)
    const modern = await kafka.call(consumerGroupHeartbeatApi, 1, {
      ...JOIN_848,
      groupId: 'late',
      memberId: 'a',
    })
    expect([classic.errorCode, modern.errorCode]).toEqual([GROUP_MAX_SIZE_REACHED, GROUP_MAX_SIZE_REACHED])
    expect(nodes.log.named('memory-budget-exhausted')).toMatchObject([{ fields: { budget: 'groups' } }])

    await node.client.admin.createPartitions('orders', 3)
    await node.joinAndLeave('first')
    expect(await commit(kafka, 'job-0', 2)).toBe(NONE)

    for (let i = 0; i < 5; i++) await node.client.admin.groups.delete(`job-${i}`)
    await node.joinAndLeave('late')
  })

  it('SEC-50: stored groups exceed it after a restart -> all load and commit, only growth is refused', async () => {
    const before = await (await LimitedNode.start(64, { 'log.dir': '/shrunk' })).withGroups(2)
    const writer = await before.kafka()
    const metadata = 'x'.repeat(4_000)
    for (let i = 0; i < 20; i++) expect(await commit(writer, `job-${i}`, 0, metadata)).toBe(NONE)
    const usedBytes = await before.metric('used', 'groups')
    await nodes.stop()

    const node = await LimitedNode.start(2, { 'log.dir': '/shrunk' })
    await node.whenGroupsLoaded()
    expect(await node.metric('used', 'groups')).toBe(usedBytes)
    expect(usedBytes).toBeGreaterThan(2 * (await node.metric('limit', 'groups')))
    const kafka = await node.kafka()
    for (let i = 0; i < 20; i++) expect(await commit(kafka, `job-${i}`, 0, `${metadata}1`)).toBe(NONE)
    await node.joinAndLeave('first')
    expect(await commit(kafka, 'job-0', 1)).toBe(GROUP_MAX_SIZE_REACHED)
    expect(await commit(kafka, 'first', 0, metadata)).toBe(GROUP_MAX_SIZE_REACHED)
  })

  it('members use theirs up -> new ones are refused, known and static ones join again, and leaving frees it', async () => {
    const node = await (await LimitedNode.start(2)).withGroups(1)
    const kafka = await node.kafka()
    const join = async (
      memberId: string,
      instanceId: string | null = null,
      memberEpoch = 0,
    ): Promise<number> => {
      const request = { ...JOIN_848, groupId: 'first', memberId, instanceId, memberEpoch }
      return (await kafka.call(consumerGroupHeartbeatApi, 1, request)).errorCode
    }
    const joinClassic = async (groupInstanceId: string): Promise<number> =>
      (await kafka.call(joinGroupApi, 5, { ...JOIN, sessionTimeoutMs: FOR_EVER_MS, groupInstanceId }))
        .errorCode
    expect([
      await joinClassic('pod-1'),
      await join('static', 'pod-1'),
      await join('static', 'pod-1', -2),
    ]).toEqual([NONE, NONE, NONE])
    const usedBytes = await node.metric('used', 'group_members')
    const joined = await repeatUntilRefused((i) => join(`member-${i}`))
    expect(await joinClassic('pod-2')).toBe(GROUP_MAX_SIZE_REACHED)
    expect([await join('member-0'), await join('restarted', 'pod-1'), await joinClassic('pod-1')]).toEqual([
      NONE,
      NONE,
      NONE,
    ])
    for (let i = 0; i < joined; i++) await join(`member-${i}`, null, -1)
    expect(await node.metric('used', 'group_members')).toBe(usedBytes)
  })

  it('the coordinator stops leading -> its groups count no more', async () => {
    const { server } = await (await LimitedNode.start(2)).withGroups(1)
    const { groups } = server.broker!
    expect(groups.memory.groupsMemoryUse.usedBytes).toBeGreaterThan(0)
    await server.stop()
    expect(groups.memory.groupsMemoryUse.usedBytes).toBe(0)
  })
})

describe('the memory of replicas', () => {
  it('more partitions than fit -> refused with the remedy, but the topic of groups is still created', async () => {
    const node = await LimitedNode.start(2)
    const { admin } = node.client
    const partitions = hostedReplicasMax(2 * MIB)
    const refusal = {
      code: 'INVALID_PARTITIONS',
      message: expect.stringContaining(`memory limit allows ${partitions}`),
    }
    await expect(admin.createTopic({ name: 'orders', partitions: partitions + 1 })).rejects.toMatchObject(
      refusal,
    )
    await node.withGroups(partitions)
    await expect(admin.createPartitions('orders', partitions + 1)).rejects.toMatchObject(refusal)
    expect(await node.metric('used', 'replicas')).toBe((partitions + 3) * MEMORY_BYTES_PER_ITEM.replica)
  })
})

it('segments, which have no budget -> counted over all logs', async () => {
  const { client, server } = await LimitedNode.start(64)
  await client.admin.createTopic({ name: 'orders', partitions: 2, configs: { 'segment.bytes': String(MIB) } })
  const producer = client.producer()
  for (let i = 0; i < 3; i++)
    await producer.send({ topic: 'orders', partition: 0, value: new Uint8Array(0.75 * MIB) })
  await producer.send({ topic: 'orders', partition: 1, value: 'apples' })
  expect(await (await fetch(`http://127.0.0.1:${server.port}/metrics`)).text()).toMatch(
    /^vltava_log_segments 4$/m,
  )
})

describe('the memory of connections', () => {
  it('SEC-52: more clients than fit -> the next one is disconnected', async () => {
    const node = await LimitedNode.start(2)
    for (let i = 0; i < clientConnectionsMax(2 * MIB); i++)
      await (await node.kafka()).call(metadataApi, 1, {})
    await expect((await node.kafka()).call(metadataApi, 1, {})).rejects.toThrow('the connection closed')
    expect(await node.metric('used', 'connections')).toBe(await node.metric('limit', 'connections'))
  })

  it('a Kafka request that is too large for the memory -> refused before it is allocated', async () => {
    const kafka = await (await LimitedNode.start(256)).kafka()
    kafka.socket.write(Uint8Array.of(4, 0, 0, 0, 0, 0, 0, 3))
    await kafka.closed
    expect(JSON.stringify(nodes.log.named('kafka-connection-closed'))).toContain(
      `up to ${32 * MIB} are allowed with this broker's memory limit`,
    )
  })

  it('responses on both ports -> count as unsent', async () => {
    const node = await LimitedNode.start(64)
    const { outputBuffers } = node.capacity
    const add = vi.spyOn(outputBuffers, 'add')
    await (await node.kafka()).call(metadataApi, 1, {})
    await node.client.admin.listTopics()
    expect(new Set(add.mock.calls.map(([socket]) => socket)).size).toBe(2)
  })

  it('a produce request -> its partitions count against the memory of requests until it is answered', async () => {
    const node = await LimitedNode.start(64)
    const { memoryPool: intake } = node.capacity
    await node.client.admin.createTopic({ name: 'orders', partitions: 1 })
    const hold = vi.spyOn(intake, 'hold')
    await node.client.producer().send({ topic: 'orders', value: 'apples' })
    expect(hold).toHaveBeenCalledWith(MEMORY_BYTES_PER_ITEM.append)
    expect(await node.metric('used', 'requests')).toBe(0)
  })
})

describe('the memory of fetches', () => {
  const PARTITIONS = 80

  it('waiting Kafka fetches use theirs up -> a large one returns at once and delays the next, a small one still waits', async () => {
    const node = await LimitedNode.start(16)
    await node.client.admin.createTopic({ name: 'orders', partitions: PARTITIONS })
    const request = (length: number) => ({
      minBytes: 1,
      maxWaitMs: FOR_EVER_MS,
      topics: [
        {
          topic: 'orders',
          partitions: Array.from({ length }, (_, partition) => ({ partition, partitionMaxBytes: MIB })),
        },
      ],
    })
    const { waitingFetchBudget } = node.server.broker!.fetch
    const wait = async (partitions: number): Promise<{ readonly response: Promise<unknown> }> => {
      const { usedBytes } = waitingFetchBudget.memory
      const response = (await node.kafka()).call(fetchApi, 12, request(partitions))
      await vi.waitUntil(() => waitingFetchBudget.memory.usedBytes > usedBytes, PATIENCE)
      return { response }
    }
    const delay = vi.spyOn(KafkaConnection.prototype, 'delayNextRequest')
    onTestFinished(() => delay.mockRestore())
    const waiting = []
    while (waitingFetchBudget.memory.usedBytes < waitingFetchBudget.memory.limitBytes)
      waiting.push(await wait(PARTITIONS))
    const { responses } = await (await node.kafka()).call(fetchApi, 12, request(PARTITIONS))
    expect(responses[0]!.partitions.map(({ errorCode }) => errorCode)).toEqual(Array(PARTITIONS).fill(NONE))
    waiting.push(await wait(1))
    expect(delay.mock.calls).toEqual([[500]])
    await node.client.producer().send({ topic: 'orders', partition: 0, value: 'apples' })
    await Promise.all(waiting.map(({ response }) => response))
    expect(await node.metric('used', 'waiting_fetches')).toBe(0)
  })

  it('one client with many consumers of one partition -> sessions and waiting fetches stay within their budgets', async () => {
    const node = await LimitedNode.start(2)
    await node.client.admin.createTopic({ name: 'orders', partitions: 1 })
    const { sessions, waitingFetchBudget } = node.server.broker!.fetch
    const serve = vi.spyOn(waitingFetchBudget, 'serve')
    const options = { topic: 'orders', from: 'beginning', maxWaitMs: 300_000 } as const
    const batches = Array.from({ length: 60 }, () => node.client.consumer(options).batches().next())
    await vi.waitUntil(() => serve.mock.calls.length >= batches.length, PATIENCE)
    const sessionBytes = MEMORY_BYTES_PER_ITEM.session + MEMORY_BYTES_PER_ITEM.sessionPartition
    expect(sessions.count).toBe(Math.floor(budgetBytes('fetch_sessions', 2 * MIB) / sessionBytes))
    const { usedBytes, limitBytes } = waitingFetchBudget.memory
    expect(usedBytes).toBeLessThan(
      limitBytes + MEMORY_BYTES_PER_ITEM.waitingFetch + MEMORY_BYTES_PER_ITEM.waitingPartition,
    )

    await node.client.producer().send({ topic: 'orders', value: 'apples' })
    for (const { value } of await Promise.all(batches)) expect(value).toMatchObject({ partition: 0 })
    await node.client.close()
    await vi.waitUntil(() => sessions.memory.usedBytes + waitingFetchBudget.memory.usedBytes === 0, PATIENCE)
  })

  it('more consumers than sessions fit -> all of them read', async () => {
    const node = await LimitedNode.start(16)
    await node.client.admin.createTopic({ name: 'orders', partitions: PARTITIONS })
    await node.client.producer().send({ topic: 'orders', partition: 7, value: 'apples' })
    for (let i = 0; i < 12; i++) {
      const { value: batch } = await node.client
        .consumer({ topic: 'orders', from: 'beginning' })
        .batches()
        .next()
      expect(batch).toMatchObject({ partition: 7 })
    }
    const usedBytes = await node.metric('used', 'fetch_sessions')
    expect(usedBytes).toBeGreaterThan(0)
    expect(usedBytes).toBeLessThanOrEqual(await node.metric('limit', 'fetch_sessions'))
  })
})

it('traffic of four times the memory, through every cache and buffer at once -> all writers and readers finish', async () => {
  const { client } = await LimitedNode.start(4)
  const orders = client.topic('orders', { value: textCodec() })
  await orders.create({ partitions: 4, keyIndex: true })
  const keys = Array.from({ length: 2_048 }, (_, i) => `key-${i}`)
  const value = 'x'.repeat(8 * 1024)
  const seen = (['work', 'work', 'consume', 'consume'] as const).map((method, i) => {
    const handled = new Set<unknown>()
    orders[method](`group-${i}`, ({ key }: { key: unknown }) => void handled.add(key), {
      from: 'beginning',
      concurrency: 32,
    })
    return handled
  })
  await Promise.all(
    keys.map((key, i) => (i % 2 === 0 ? orders.send(value, { key }) : orders.send(value, { key, id: key }))),
  )
  const found = await Promise.all(keys.map((key) => orders.get(key)))
  expect(found.filter((record) => record?.value === value).length).toBe(keys.length)
  await vi.waitUntil(() => seen.every(({ size }) => size === keys.length), PATIENCE)
})
