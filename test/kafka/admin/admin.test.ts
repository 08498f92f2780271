// One cluster serves all tests. kafkajs makes the calls that it has; a bare socket makes the others.
import kafkajs from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import {
  alterPartitionReassignmentsApi,
  alterReplicaLogDirsApi,
  describeLogDirsApi,
  describeProducersApi,
  describeQuorumApi,
  electLeadersApi,
  listPartitionReassignmentsApi,
} from '../../../src/formats/kafka-wire/apis/cluster-admin.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
} from '../../../src/formats/kafka-wire/apis/configs.ts'
import {
  describeClusterApi,
  describeTopicPartitionsApi,
} from '../../../src/formats/kafka-wire/apis/metadata.ts'
import {
  createPartitionsApi,
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../../src/formats/kafka-wire/apis/topics.ts'
import { NO_UUID } from '../../../src/formats/kafka-wire/codec/schema.ts'
import { KAFKA_ADMIN_ENTRIES_MAX } from '../../../src/model/limits.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { KafkaSocket, type Received } from '../kafka-socket.ts'

const [TOPIC, BROKER] = [2, 4]
const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3]
const LONG_MAX = '9223372036854775807'
const DEFAULTS = { numPartitions: -1, replicationFactor: -1 }

let cluster: TestCluster
let kafka: kafkajs.Kafka
let admin: kafkajs.Admin
let sockets: KafkaSocket[]
/** To broker 1. */
let socket: KafkaSocket

beforeAll(async () => {
  const settings = {
    'broker.session.timeout.ms': 20_000,
    'controller.quorum.election.timeout.ms': 2_000,
    'leader.imbalance.check.interval.seconds': 0,
  }
  cluster = await startCluster({ sockets: true, settings })
  kafka = new kafkajs.Kafka({
    brokers: [...cluster.kafka],
    logLevel: kafkajs.logLevel.NOTHING,
    connectionTimeout: 30_000,
  })
  admin = kafka.admin()
  await admin.connect()
  sockets = await Promise.all(cluster.kafka.map((address) => KafkaSocket.open(address)))
  socket = sockets[0]!
})

afterAll(async () => {
  await admin.disconnect()
  for (const each of sockets) each.close()
  await cluster.stop()
})

const codesOf = (rows: readonly { readonly errorCode: number }[]): number[] =>
  rows.map(({ errorCode }) => errorCode)
const PATIENCE = { timeout: 60_000 }
const assigned = (...lists: number[][]) => ({
  ...DEFAULTS,
  assignments: lists.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
})

/** A broker answers a trial run once it has applied all earlier changes. */
async function allApplied(): Promise<void> {
  const request = { topics: [{ name: 'trial', ...DEFAULTS }], validateOnly: true }
  await Promise.all(sockets.map((each) => each.call(createTopicsApi, 7, request)))
}

async function create(name: string, ...lists: number[][]): Promise<string> {
  const { topics } = await socket.call(createTopicsApi, 7, { topics: [{ name, ...assigned(...lists) }] })
  expect(topics[0]).toMatchObject({ errorCode: 0, errorMessage: null })
  await allApplied()
  return topics[0]!.topicId
}

async function partitionsOf(
  name: string,
): Promise<Received<typeof describeTopicPartitionsApi>['topics'][number]['partitions']> {
  await allApplied()
  return (await socket.call(describeTopicPartitionsApi, 0, { topics: [{ name }] })).topics[0]!.partitions
}

async function replicasOf(name: string): Promise<(readonly number[])[]> {
  return (await partitionsOf(name)).map(({ replicaNodes }) => replicaNodes)
}

async function ownSettings(
  resourceName: string,
  resourceType = TOPIC,
): Promise<Record<string, string | null>> {
  await allApplied()
  const { results } = await socket.call(describeConfigsApi, 4, {
    resources: [{ resourceType, resourceName, configurationKeys: null }],
  })
  return Object.fromEntries(
    results[0]!.configs
      .filter(({ configSource }) => configSource < 4)
      .map(({ name, value }) => [name, value]),
  )
}

async function alter(
  resourceName: string,
  changes: readonly [number, string, string?][],
  { resourceType = TOPIC, validateOnly = false } = {},
): Promise<number> {
  const configs = changes.map(([configOperation, name, value]) => ({ configOperation, name, value }))
  const { responses } = await socket.call(incrementalAlterConfigsApi, 1, {
    resources: [{ resourceType, resourceName, configs }],
    validateOnly,
  })
  return responses[0]!.errorCode
}

describe('topics', () => {
  it('kafkajs creates, grows and deletes with named replicas -> done; trial runs -> nothing changes', async () => {
    const creation = {
      topics: [
        {
          topic: 'life',
          replicaAssignment: [
            { partition: 1, replicas: [2, 1] },
            { partition: 0, replicas: [3, 2] },
          ],
        },
      ],
      waitForLeaders: false,
      timeout: 30_000,
    }
    expect(await admin.createTopics({ ...creation, validateOnly: true })).toBe(true)
    expect(await admin.createTopics(creation)).toBe(true)
    expect(await admin.createTopics({ ...creation, validateOnly: true })).toBe(false)
    await admin.createPartitions({
      topicPartitions: [{ topic: 'life', count: 9 }],
      validateOnly: true,
      timeout: 30_000,
    })
    await admin.createPartitions({
      topicPartitions: [{ topic: 'life', count: 3, assignments: [[1, 3]] }],
      timeout: 30_000,
    })
    expect(await replicasOf('life')).toEqual([
      [3, 2],
      [2, 1],
      [1, 3],
    ])
    await admin.deleteTopics({ topics: ['life'], timeout: 30_000 })
    expect(await replicasOf('life')).toEqual([])
  })

  it.each([true, false])(
    'good and bad topics in one request, validateOnly %s -> an answer for each',
    async (validateOnly) => {
      const withSetting = (name: string, value: string | null) => ({ configs: [{ name, value }] })
      const cases = [
        [0, withSetting('cleanup.policy', 'delete,compact')],
        [0, withSetting('compression.type', 'producer')],
        [40, withSetting('remote.storage.enable', 'true')],
        [0, withSetting('message.timestamp.type', 'LogAppendTime')],
        [40, withSetting('constructor', '1')],
        [40, withSetting('retention.ms', null)],
        [17, { name: 'a b' }],
        [42, { name: 'x'.repeat(2_000) }],
        [37, { numPartitions: 0 }],
        [38, { replicationFactor: 4 }],
        [42, { ...assigned([1]), numPartitions: 1 }],
        [39, assigned([1, 1])],
        [39, assigned([-9])],
        [39, assigned([])],
        [39, assigned([1], [1, 2])],
        [39, { assignments: [{ partitionIndex: 1, brokerIds: [1] }] }],
        [42, { name: 'twice' }],
      ] as const
      const wanted = cases.map(([, topic], i) => ({ name: `case-${i}`, ...DEFAULTS, ...topic }))
      const { topics } = await socket.call(createTopicsApi, 7, {
        topics: [...wanted, wanted.at(-1)!],
        validateOnly,
        timeoutMs: 0,
      })
      expect(codesOf(topics)).toEqual(cases.map(([code]) => code))
      expect(topics[0]).toMatchObject({ numPartitions: 1, replicationFactor: 3 })
      expect(topics[0]!.topicId === NO_UUID).toBe(validateOnly)
      expect(topics[0]!.configs).toContainEqual(
        expect.objectContaining({ value: 'compact,delete', configSource: 1 }),
      )
      expect(topics[2]!.errorMessage).toContain('needs an object store')
      expect(await replicasOf('case-0')).toHaveLength(validateOnly ? 0 : 1)
    },
  )

  it('growth by nothing, or with too few lists of replicas -> refused', async () => {
    await create('grow', [1])
    const grow = async (count: number, assignments: { brokerIds: number[] }[] | null): Promise<number[]> =>
      codesOf(
        (await socket.call(createPartitionsApi, 3, { topics: [{ name: 'grow', count, assignments }] }))
          .results,
      )
    expect(await grow(1, null)).toEqual([37])
    expect(await grow(3, [{ brokerIds: [2] }])).toEqual([39])
  })

  it('deletion by id -> never hits a new topic of the same name', async () => {
    const topicId = await create('reborn', [1])
    expect((await socket.call(deleteTopicsApi, 6, { topics: [{ topicId }] })).responses).toMatchObject([
      { errorCode: 0, name: 'reborn', topicId },
    ])
    await create('reborn', [1])
    const topics = [{ topicId }, { topicId, name: 'reborn' }, {}, { name: 'absent' }]
    expect(codesOf((await socket.call(deleteTopicsApi, 6, { topics })).responses)).toEqual([100, 42, 42, 3])
    expect(await replicasOf('reborn')).toEqual([[1]])
  })

  it('pages of partitions -> each once, sorted by topic', async () => {
    await create('page-b', [1])
    await create('page-a', [1], [2], [3], [1])
    const request = { topics: [{ name: 'page-b' }, { name: 'page-a' }], responsePartitionLimit: 2 }
    const pages: string[] = []
    let page: Received<typeof describeTopicPartitionsApi> | undefined
    while (page?.nextCursor !== null && pages.length < 9) {
      page = await socket.call(describeTopicPartitionsApi, 0, { ...request, cursor: page?.nextCursor })
      pages.push(
        page.topics
          .flatMap(({ name, partitions }) => [name, ...partitions.map((row) => row.partitionIndex)])
          .join(' '),
      )
    }
    expect(pages).toEqual(['page-a 0 1', 'page-a 2 3', 'page-b 0'])
  })
})

describe('logs', () => {
  it('records of kafkajs -> their size and producer are told, and they can be deleted', async () => {
    await create('log', [1, 2], [2, 3], [1, 2])
    const producer = kafka.producer({ idempotent: true })
    await producer.connect()
    await producer.send({ topic: 'log', messages: ['a', 'b', 'c'].map((value) => ({ value, partition: 0 })) })
    await producer.disconnect()

    const { results } = await socket.call(describeLogDirsApi, 5, {
      topics: [{ topic: 'log', partitions: [0, 1] }],
    })
    // The header of a batch and three records.
    expect(results).toMatchObject([
      { topics: [{ name: 'log', partitions: [{ partitionIndex: 0, partitionSize: 61 + 3 * 8 }] }] },
    ])
    expect(results[0]!.usableBytes).toBeGreaterThan(0)
    const { topics } = await socket.call(describeProducersApi, 0, {
      topics: [{ name: 'log', partitionIndexes: [0, 1, 7] }],
    })
    expect(topics[0]!.partitions).toMatchObject([
      { activeProducers: [{ lastSequence: 2 }] },
      { errorCode: 6 },
      { errorCode: 3 },
    ])

    // deleteTopicRecords looks for the leader only in the metadata that kafkajs has already.
    await admin.fetchTopicOffsets('log')
    await admin.deleteTopicRecords({ topic: 'log', partitions: [{ partition: 0, offset: '2' }] })
    expect(await admin.fetchTopicOffsets('log')).toContainEqual(
      expect.objectContaining({ partition: 0, low: '2', high: '3' }),
    )
    const partitions = [-1, 0, 2 ** 63, 0].map((offset, partitionIndex) => ({ partitionIndex, offset }))
    const deleted = await socket.call(deleteRecordsApi, 2, { topics: [{ name: 'log', partitions }] })
    expect(deleted.topics[0]!.partitions.map((row) => `${row.errorCode} ${row.lowWatermark}`)).toEqual([
      '0 3',
      '6 -1',
      '1 -1',
      '3 -1',
    ])
  })

  it('a move to the one directory -> done where the replica is; to another -> refused', async () => {
    await create('dirs', [1], [2], [1])
    const { logDir } = (await socket.call(describeLogDirsApi, 1, {})).results[0]!
    const dirs = [
      { path: logDir, topics: [{ name: 'dirs', partitions: [0, 1] }] },
      { path: 'other', topics: [{ name: 'dirs', partitions: [2] }] },
    ]
    const { results } = await socket.call(alterReplicaLogDirsApi, 2, { dirs })
    expect(codesOf(results[0]!.partitions)).toEqual([0, 9, 57])
  })

  it('too many entries under a huge name -> the rest is refused, and the messages stay short', async () => {
    const partitionIndexes = Array.from({ length: KAFKA_ADMIN_ENTRIES_MAX + 1 }, (_, i) => i)
    const { topics } = await socket.call(describeProducersApi, 0, {
      topics: [{ name: 'x'.repeat(30_000), partitionIndexes }],
    })
    expect(codesOf(topics[0]!.partitions.slice(-2))).toEqual([3, 42])
    expect(topics[0]!.partitions[0]!.errorMessage!.length).toBeLessThan(300)
  })
})

describe('settings', () => {
  it('kafkajs replaces the settings -> the others return to their defaults', async () => {
    await create('replace', [1])
    await alter('replace', [[SET, 'segment.ms', '5000']])
    const resources = [
      { type: TOPIC, name: 'replace', configEntries: [{ name: 'retention.ms', value: '7' }] },
    ]
    await admin.alterConfigs({ resources, validateOnly: true })
    expect(await ownSettings('replace')).toEqual({ 'segment.ms': '5000' })
    await admin.alterConfigs({ resources, validateOnly: false })
    expect(await ownSettings('replace')).toEqual({ 'retention.ms': '7' })
    const configNames = ['retention.ms', 'compression.type']
    const described = await admin.describeConfigs({
      resources: [{ type: TOPIC, name: 'replace', configNames }],
      includeSynonyms: true,
    })
    expect(described.resources[0]!.configEntries).toMatchObject([
      { configValue: 'producer', isDefault: true },
      {
        configValue: '7',
        configSynonyms: [{ configValue: '7', configSource: 1 }],
      },
    ])
  })

  it('all described settings of a topic, sent back -> taken', async () => {
    await create('copy', [1])
    const { results } = await socket.call(describeConfigsApi, 4, {
      resources: [{ resourceType: TOPIC, resourceName: 'copy' }],
    })
    expect(codesOf((await socket.call(alterConfigsApi, 2, { resources: results })).responses)).toEqual([0])
    expect(await ownSettings('copy')).toMatchObject({ 'flush.ms': LONG_MAX })
  })

  it('set, append, subtract and delete -> applied; one bad change -> none of them', async () => {
    await create('steps', [1])
    await alter('steps', [
      [APPEND, 'cleanup.policy', 'compact'],
      [SET, 'retention.ms', '5'],
    ])
    expect(await ownSettings('steps')).toEqual({ 'cleanup.policy': 'compact,delete', 'retention.ms': '5' })
    await alter('steps', [
      [SUBTRACT, 'cleanup.policy', 'delete'],
      [DELETE, 'retention.ms'],
    ])
    expect(await alter('steps', [[SET, 'retention.ms', '9']], { validateOnly: true })).toBe(0)
    expect(
      await alter('steps', [
        [SET, 'retention.ms', '9'],
        [SET, 'compression.type', 'brotli'],
      ]),
    ).toBe(40)
    expect(await alter('steps', [[APPEND, 'retention.ms', '9']])).toBe(40)
    expect(await alter('steps', [[7, 'retention.ms', '9']])).toBe(42)
    expect(await alter('steps', [[SET, 'leader.replication.throttled.replicas', '0:1,0:2']])).toBe(0)
    expect(await alter('absent', [[SET, 'compression.type', 'producer']])).toBe(3)
    expect(await ownSettings('steps')).toEqual({
      'cleanup.policy': 'compact',
      'leader.replication.throttled.replicas': '0:1,0:2',
    })
  })

  it.each([
    [TOPIC, 'unset'],
    [BROKER, '2'],
    [BROKER, ''],
  ])(
    'resource %i %j: deleting what is not set -> no error, whatever its name',
    async (resourceType, name) => {
      if (resourceType === TOPIC) await create(name, [1])
      for (const config of ['retention.ms', 'node.id', 'no.such.config', 'constructor', '', 'x'.repeat(300)])
        expect(await alter(name, [[DELETE, config]], { resourceType }), config).toBe(0)
    },
  )

  it('brokers -> live settings change, the secret stays hidden, other resources are refused', async () => {
    const [name, options] = ['log.cleaner.backoff.ms', { resourceType: BROKER }]
    await alter('', [[SET, name, '20000']], options)
    await alter('1', [[SET, name, '30000']], options)
    expect(await alter('1', [[SET, 'node.id', '5']], options)).toBe(40)
    const { results } = await socket.call(describeConfigsApi, 4, {
      resources: [
        { ...options, resourceName: '' },
        { ...options, resourceName: '1', configurationKeys: ['cluster.secret'] },
        { ...options, resourceName: '1', configurationKeys: [name] },
        { ...options, resourceName: '2' },
        { resourceType: 8, resourceName: '1' },
      ],
    })
    expect(results).toMatchObject([
      { configs: [{ value: '20000', configSource: 3 }] },
      {
        configs: [
          { value: null, isSensitive: true, readOnly: true },
          { value: '30000', configSource: 2 },
        ],
      },
      { errorCode: 42 },
      { errorCode: 42 },
    ])
  })
})

describe('cluster', () => {
  it('described -> the Kafka addresses, and the voters of the quorum', async () => {
    const { brokers, controllerId } = await sockets[1]!.call(describeClusterApi, 2, {})
    expect([controllerId, brokers.map(({ host, port }) => `${host}:${port}`)]).toEqual([2, cluster.kafka])
    expect((await socket.call(describeClusterApi, 2, { endpointType: 2 })).errorCode).toBe(115)
    const { topics } = await socket.call(describeQuorumApi, 2, {
      topics: [{ topicName: '__cluster_metadata', partitions: [{}] }],
    })
    expect(new Set(topics[0]!.partitions[0]!.currentVoters.map(({ replicaId }) => replicaId))).toEqual(
      new Set([1, 2, 3]),
    )
    expect((await socket.call(describeQuorumApi, 2, {})).errorCode).toBe(3)
  })

  it('kafkajs moves replicas, then an election for all -> the new first replica leads', async () => {
    await create('move', [1, 2], [1, 2])
    await admin.alterPartitionReassignments({
      topics: [{ topic: 'move', partitionAssignment: [{ partition: 0, replicas: [3, 1] }] }],
      timeout: 30_000,
    })
    await vi.waitFor(async () => expect((await replicasOf('move'))[0]).toEqual([3, 1]), PATIENCE)
    const all = await socket.call(electLeadersApi, 2, { topicPartitions: null })
    expect(all.replicaElectionResults).toMatchObject([
      { topic: 'move', partitionResult: [{ partitionId: 0, errorCode: 0 }] },
    ])
    expect((await partitionsOf('move'))[0]!.leaderId).toBe(3)
    for (const electionType of [0, 1]) {
      const again = await socket.call(electLeadersApi, 2, {
        electionType,
        topicPartitions: [{ topic: 'move', partitions: [0, -1] }],
      })
      expect(codesOf(again.replicaElectionResults[0]!.partitionResult)).toEqual([84, 3])
    }
  })

  it('bad moves -> each gets its own error', async () => {
    await create('stay', [1], [1], [1], [1], [1])
    const partitions = [[-1], [9], [1, 2], null, [1], [1]].map((replicas, partitionIndex) => ({
      partitionIndex,
      replicas,
    }))
    const { responses } = await socket.call(alterPartitionReassignmentsApi, 1, {
      allowReplicationFactorChange: false,
      topics: [{ name: 'stay', partitions }],
    })
    expect(codesOf(responses[0]!.partitions)).toEqual([39, 39, 38, 85, 0, 3])
  })

  it('a broker is away -> it is told as fenced, leads no new topic, and a move that needs it is listed', async () => {
    await create('stuck', [1, 3])
    sockets.pop()!.close()
    await cluster.stopNode(3)
    await vi.waitFor(async () => {
      const { brokers } = await socket.call(describeClusterApi, 2, { includeFencedBrokers: true })
      expect(brokers.map(({ isFenced }) => isFenced)).toEqual([false, false, true])
    }, PATIENCE)
    await allApplied()
    expect(
      codesOf(
        (await socket.call(createTopicsApi, 7, { topics: [{ name: 'away', ...assigned([3]) }] })).topics,
      ),
    ).toEqual([39])
    await socket.call(alterPartitionReassignmentsApi, 0, {
      topics: [{ name: 'stuck', partitions: [{ replicas: [2, 3] }] }],
    })
    expect((await socket.call(listPartitionReassignmentsApi, 0, { topics: null })).topics).toEqual([
      {
        name: 'stuck',
        partitions: [{ partitionIndex: 0, replicas: [2, 3, 1], addingReplicas: [2], removingReplicas: [1] }],
      },
    ])
    expect(
      (
        await socket.call(listPartitionReassignmentsApi, 0, {
          topics: [{ name: 'stuck', partitionIndexes: [1] }],
        })
      ).topics,
    ).toEqual([])
  })
})
