// One cluster, whose brokers have topic defaults in their configuration, serves all tests.
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { fetchState } from '../../../src/cli/apply/actual-state.ts'
import type { Client } from '../../../src/client/client.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
  listConfigResourcesApi,
} from '../../../src/formats/kafka-wire/apis/configs.ts'
import { createTopicsApi } from '../../../src/formats/kafka-wire/apis/topics.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { KafkaSocket } from '../kafka-socket.ts'

const [TOPIC, BROKER, GROUP] = [2, 4, 32]
const SOURCES = ['', 'topic', 'broker', 'all-brokers', 'static', 'default']

let cluster: TestCluster
let client: Client
let socket: KafkaSocket

beforeAll(async () => {
  const settings = {
    'broker.session.timeout.ms': 20_000,
    'controller.quorum.election.timeout.ms': 2_000,
    'log.retention.hours': '30d',
    'message.max.bytes': '2MiB',
    'default.replication.factor': 2,
  }
  cluster = await startCluster({ sockets: true, settings })
  client = cluster.client()
  socket = await KafkaSocket.open(cluster.kafka[0]!)
  await socket.call(createTopicsApi, 7, {
    topics: [{ name: 'orders', numPartitions: 1, replicationFactor: -1 }],
  })
})

afterAll(async () => {
  socket.close()
  await cluster.stop()
})

async function setDefaults(configs: Readonly<Record<string, string | null>>): Promise<void> {
  const changes = Object.entries(configs).map(([name, value]) => ({
    name,
    value,
    configOperation: value === null ? 1 : 0,
  }))
  const resources = [{ resourceType: BROKER, resourceName: '', configs: changes }]
  const { responses } = await socket.call(incrementalAlterConfigsApi, 1, { resources })
  expect(responses[0]).toMatchObject({ errorCode: 0 })
}

/** One line for each config: its value and source, then its synonyms. */
async function described(
  resourceType: number,
  resourceName: string,
  ...configurationKeys: string[]
): Promise<string[]> {
  const resources = [{ resourceType, resourceName, configurationKeys }]
  const { results } = await socket.call(describeConfigsApi, 4, { resources, includeSynonyms: true })
  return results[0]!.configs.map(({ name, value, configSource, synonyms }) =>
    [
      `${name}=${value} ${SOURCES[configSource]}`,
      ...synonyms.map((one) => `${SOURCES[one.source]}:${one.name}=${one.value}`),
    ].join(' | '),
  )
}

describe('topic defaults', () => {
  it('a default in the configuration -> applies to the first topic of the cluster', async () => {
    const { partitions, configs } = await client.admin.describeTopic('orders')
    expect([partitions[0]!.replicas.length, configs]).toEqual([2, {}])
    const retention = (await client.admin.describeConfigs('orders')).find(
      ({ name }) => name === 'retention.ms',
    )
    expect(retention).toMatchObject({
      value: '2592000000',
      defaultValue: '2592000000',
      source: 'node',
      isDefault: true,
    })
  })

  it('message.max.bytes -> producer and leader follow it, also when it changes', async () => {
    const producer = client.producer({ maxRequestBytes: 4 * 1024 * 1024 })
    const send = () => producer.send({ topic: 'orders', value: new Uint8Array(1_500_000) })
    await send()
    await setDefaults({ 'message.max.bytes': '1000000' })
    await vi.waitFor(() => expect(send()).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' }), {
      timeout: 60_000,
    })
    await setDefaults({ 'message.max.bytes': null })
    await producer.close()
  })

  it('DescribeConfigs -> sources and synonyms of topics, brokers and the default broker', async () => {
    await setDefaults({ 'log.retention.ms': '5000000' })
    const configs = [{ name: 'retention.ms', value: '7' }]
    await socket.call(createTopicsApi, 7, {
      topics: [{ name: 'own', numPartitions: 1, replicationFactor: 1, configs }],
    })
    const hours = 'static:log.retention.hours=720 | default:log.retention.hours=-1'
    const defaults = `all-brokers:log.retention.ms=5000000 | ${hours}`
    expect(await described(TOPIC, 'own', 'retention.ms')).toEqual([
      `retention.ms=7 topic | topic:retention.ms=7 | ${defaults}`,
    ])
    expect(
      await described(
        TOPIC,
        'orders',
        'retention.ms',
        'segment.ms',
        'cleanup.policy',
        'remote.storage.enable',
      ),
    ).toEqual([
      'cleanup.policy=delete default | default:log.cleanup.policy=delete',
      'remote.storage.enable=false default',
      `retention.ms=5000000 all-brokers | ${defaults}`,
      'segment.ms=604800000 default',
    ])
    expect(
      await described(
        BROKER,
        '1',
        'log.retention.ms',
        'log.retention.minutes',
        'log.retention.hours',
        'log.roll.hours',
      ),
    ).toEqual([
      `log.retention.hours=720 static | ${hours}`,
      'log.retention.minutes=null default',
      `log.retention.ms=5000000 all-brokers | ${defaults}`,
      'log.roll.hours=168 default | default:log.roll.hours=168',
    ])
    expect(await described(BROKER, '')).toEqual([
      'log.retention.ms=5000000 all-brokers | all-brokers:log.retention.ms=5000000',
    ])
  })

  it('CreateTopics without sizes -> num.partitions, default.replication.factor and the inherited configs', async () => {
    await setDefaults({ 'num.partitions': '4', 'log.cleanup.policy': 'compact' })
    const request = {
      topics: [{ name: 'trial', numPartitions: -1, replicationFactor: -1 }],
      validateOnly: true,
    }
    const [topic] = (await socket.call(createTopicsApi, 7, request)).topics
    expect(topic).toMatchObject({ numPartitions: 4, replicationFactor: 2 })
    expect(topic!.configs).toContainEqual(
      expect.objectContaining({ name: 'cleanup.policy', value: 'compact', configSource: 3 }),
    )
  })

  it('AlterConfigs -> replaces the dynamic defaults; export sees only them, and no overrides', async () => {
    await setDefaults({ 'log.retention.ms': '5000000' })
    const configs = [{ name: 'message.max.bytes', value: '3000000' }]
    await socket.call(alterConfigsApi, 2, {
      resources: [{ resourceType: BROKER, resourceName: '', configs }],
    })
    await vi.waitFor(
      async () => {
        const { brokerSettings, fallbackTopicDefaults, topics } = await fetchState(client.admin, [])
        expect(brokerSettings).toEqual(new Map([['message.max.bytes', '3000000']]))
        expect(fallbackTopicDefaults.get('message.max.bytes')).toBe('2097152')
        expect(topics.find(({ name }) => name === 'orders')!.configs).toEqual(new Map())
      },
      { timeout: 60_000 },
    )
  })
})

describe('ListConfigResources', () => {
  const listed = async (version: number, resourceTypes: number[]) => {
    const { errorCode, configResources } = await socket.call(listConfigResourcesApi, version, {
      resourceTypes,
    })
    return (
      errorCode ||
      configResources.map(({ resourceType, resourceName }) => `${resourceType} ${resourceName}`).sort()
    )
  }

  it('by type -> the topics, the brokers, and the groups that have configs', async () => {
    const configs = [{ name: 'consumer.session.timeout.ms', value: '50000', configOperation: 0 }]
    await socket.call(incrementalAlterConfigsApi, 1, {
      resources: [{ resourceType: GROUP, resourceName: 'billing', configs }],
    })
    expect(await listed(1, [GROUP, BROKER, BROKER])).toEqual(['32 billing', '4 1', '4 2', '4 3'])
    expect(await listed(1, [])).toEqual(expect.arrayContaining(['2 orders', '32 billing', '4 1']))
  })

  it('version 0, loggers or client metrics -> nothing; an unknown type -> UNSUPPORTED_VERSION', async () => {
    expect([await listed(0, []), await listed(1, [8, 16]), await listed(1, [TOPIC, 0])]).toEqual([[], [], 35])
  })
})
