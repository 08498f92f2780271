// What a tool that copies topics from Kafka meets.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { ConfigChange } from '../../../src/core/metadata/decisions/decide-configs.ts'
import {
  alterConfigsApi,
  describeConfigsApi,
  incrementalAlterConfigsApi,
} from '../../../src/formats/kafka-wire/apis/configs.ts'
import { metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { createTopicsApi, deleteRecordsApi } from '../../../src/formats/kafka-wire/apis/topics.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { RecordingLog, type TestCluster } from '../../../src/testing/index.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { produce, startCalmCluster } from '../data/calls.ts'
import { KafkaSocket } from '../kafka-socket.ts'

const TOPIC = 2
const LONG_MAX = '9223372036854775807'

/** Every topic config that Kafka 4.4 describes, with its type's code and its default there. */
const KAFKA_CONFIGS = `
  cleanup.policy 7 delete; compression.gzip.level 3 -1; compression.lz4.level 3 9; compression.type 2 producer;
  compression.zstd.level 3 3; delete.retention.ms 5 86400000; errors.deadletterqueue.group.enable 1 false;
  file.delete.delay.ms 5 60000; flush.messages 5 ${LONG_MAX}; flush.ms 5 ${LONG_MAX}; follower.replication.throttled.replicas 7;
  index.interval.bytes 3 4096; leader.replication.throttled.replicas 7; local.retention.bytes 5 -2; local.retention.ms 5 -2;
  max.compaction.lag.ms 5 ${LONG_MAX}; max.decompressed.message.bytes 3 2147483639; max.message.bytes 3 1048588;
  message.timestamp.after.max.ms 5 3600000; message.timestamp.before.max.ms 5 ${LONG_MAX}; message.timestamp.type 2 CreateTime;
  min.cleanable.dirty.ratio 6 0.5; min.compaction.lag.ms 5 0; min.insync.replicas 3 1; preallocate 1 false;
  remote.copy.lag.bytes 5 -1; remote.copy.lag.ms 5 0; remote.log.copy.disable 1 false; remote.log.delete.on.disable 1 false;
  remote.storage.enable 1 false; retention.bytes 5 -1; retention.ms 5 604800000; segment.bytes 3 1073741824;
  segment.index.bytes 3 10485760; segment.jitter.ms 5 0; segment.ms 5 604800000; unclean.leader.election.enable 1 false`
  .split(';')
  .map((row) => row.trim().split(' '))
  .map(([name = '', type, value = '']) => ({ name, value, configType: Number(type) }))

type Configs = Readonly<Record<string, string | null>>

const log = new RecordingLog()
let cluster: TestCluster
let client: Client
let kafka: KafkaSocket

beforeAll(async () => {
  cluster = await startCalmCluster({ log })
  client = cluster.client()
  kafka = await KafkaSocket.open(cluster.kafka[0]!)
})
afterAll(async () => {
  kafka.close()
  await cluster.stop()
})

const changesOf = (configs: Configs): ConfigChange[] =>
  Object.entries(configs).map(([name, value]) => ({ name, value }))

async function create(
  name: string,
  configs: Configs,
  { validateOnly = false, replicationFactor = 1 } = {},
): Promise<number> {
  const topics = [{ name, numPartitions: 1, replicationFactor, configs: changesOf(configs) }]
  return (await kafka.call(createTopicsApi, 7, { topics, validateOnly, timeoutMs: 0 })).topics[0]!.errorCode
}

async function described(resourceName: string) {
  const { results } = await kafka.call(describeConfigsApi, 4, {
    resources: [{ resourceType: TOPIC, resourceName }],
  })
  return results[0]!.configs
}

async function autoCreate(name: string): Promise<number> {
  const { topics } = await kafka.call(metadataApi, 12, { topics: [{ name }], allowAutoTopicCreation: true })
  return topics[0]!.errorCode
}

const logged = (event: string, field: string, value: string) =>
  log.named(event).flatMap(({ fields }) => (fields[field] === value ? [fields['reason']] : []))

describe('key.index', () => {
  it('AlterConfigs, which replaces all configs -> keeps the index, and refuses to change it', async () => {
    expect(await create('indexed', { 'key.index': 'true' })).toBe(0)
    const replace = async (configs: Configs) => {
      const resources = [{ resourceType: TOPIC, resourceName: 'indexed', configs: changesOf(configs) }]
      return (await kafka.call(alterConfigsApi, 2, { resources })).responses[0]!
    }
    expect(await replace({ 'retention.ms': '-1' })).toMatchObject({ errorCode: 0 })
    expect((await replace({ 'key.index': 'false' })).errorMessage).toContain('is fixed')
    expect(await described('indexed')).toContainEqual(
      expect.objectContaining({ name: 'key.index', value: 'true', readOnly: true }),
    )
  })

  it('KEY-12: a key outside its murmur2 partition -> INVALID_RECORD, with the remedy', async () => {
    await client.admin.createTopic({ name: 'keyed', keyIndex: true, partitions: 2 })
    const keys = 'abcdefgh'.split('').map((key) => Buffer.from(key))
    const [own, foreign] = [0, 1].map((partition) =>
      record('v', { key: keys.find((key) => partitionForKey(key, 2) === partition)! }),
    )
    expect(await produce(kafka, 'keyed', batchOf([own!, foreign!]))).toMatchObject({
      errorCode: 87,
      errorMessage: expect.stringContaining('murmur2_random'),
    })
    expect(await produce(kafka, 'keyed', batchOf([own!, record('no key')]))).toMatchObject({
      errorCode: 0,
      baseOffset: 0,
    })
  })
})

describe('topic configs of Kafka', () => {
  it("all of them, with Kafka's defaults -> stored, and described with Kafka's types", async () => {
    expect(
      await create('all', Object.fromEntries(KAFKA_CONFIGS.map(({ name, value }) => [name, value]))),
    ).toBe(0)
    const ofKafka = (await described('all')).filter(
      ({ name }) => !['retention.wait.for.queues', 'key.index'].includes(name),
    )
    expect(ofKafka).toMatchObject(KAFKA_CONFIGS.map((config) => ({ ...config, configSource: 1 })))
  })

  it('configs of Kafka 3, and a very long list of replicas -> stored', async () => {
    const older = { 'message.format.version': '2.8', 'message.downconversion.enable': 'false' }
    const name = 'leader.replication.throttled.replicas'
    expect(await create('older', { ...older, [name]: '100:1,'.repeat(500) })).toBe(0)
    expect(Object.fromEntries((await described('older')).map((one) => [one.name, one.value]))).toMatchObject({
      ...older,
      [name]: '*',
    })
  })

  it('an empty cleanup.policy -> records can still be deleted by offset', async () => {
    await client.admin.createTopic({ name: 'kept', configs: { 'cleanup.policy': '' } })
    await produce(kafka, 'kept', batchOf([record('x')]))
    const topics = [{ name: 'kept', partitions: [{ partitionIndex: 0, offset: 1 }] }]
    expect(await kafka.call(deleteRecordsApi, 2, { topics, timeoutMs: 0 })).toMatchObject({
      topics: [{ partitions: [{ errorCode: 0, lowWatermark: 1 }] }],
    })
  })

  it('names that begin with "__" or "-" -> auto-created like any other, except the reserved ones', async () => {
    for (const name of ['__debezium-heartbeat.shop', '-x', '__vltava.x', '__transaction_state'])
      await autoCreate(name)
    const { topics } = await kafka.call(metadataApi, 12, { topics: null })
    expect(topics.filter(({ name }) => /^[_-]/.test(name!))).toMatchObject([
      { name: '__debezium-heartbeat.shop', isInternal: false },
      { name: '-x', isInternal: false },
    ])
  })
})

describe('refusals', () => {
  it.each([
    ['tiered', { 'remote.storage.enable': 'true' }, 1, 'needs an object store'],
    ['unknown', { 'vendor.option\n': '1' }, 1, '"vendor.option\\n"'],
    ['no-value', { 'retention.ms': null }, 1, 'got "null"'],
    ['long', { ['x'.repeat(5_000)]: 'y'.repeat(5_000) }, 1, 'Unknown topic setting'],
    ['replicas', {}, 2, 'Replication factor 2'],
  ])(
    'creation of %s -> logged, and no auto-creation until it is created explicitly',
    async (name, configs, replicationFactor, reason) => {
      expect(await create(name, { 'cleanup.policy': 'compact', ...configs }, { replicationFactor })).not.toBe(
        0,
      )
      expect(logged('topic-refused', 'topic', name)).toEqual([expect.stringContaining(reason)])
      expect(await autoCreate(name)).toBe(3)
      expect(await create(name, { 'cleanup.policy': 'compact' })).toBe(0)
      await client.admin.deleteTopic(name)
      expect(await autoCreate(name)).not.toBe(3)
    },
  )

  it('a native creation -> the same; one that only validates -> does not hold back auto-creation', async () => {
    const configs = { 'remote.storage.enable': 'true' }
    await expect(client.admin.createTopic({ name: 'native', configs })).rejects.toThrow(
      /needs an object store/,
    )
    expect(await autoCreate('native')).toBe(3)
    expect(await create('trial', configs, { validateOnly: true })).toBe(40)
    expect(await autoCreate('trial')).not.toBe(3)
    expect(log.named('topic-not-made')[0]!.fields['reason']).toMatch(
      /is not auto-created.*needs an object store/,
    )
  })

  it('changes through either protocol -> each is logged once', async () => {
    await create('altered', {})
    for (const configOperation of [0, 2]) {
      const configs = [{ name: 'retention.ms', value: 'long', configOperation }]
      await kafka.call(incrementalAlterConfigsApi, 1, {
        resources: [{ resourceType: TOPIC, resourceName: 'altered', configs }],
      })
    }
    await client.admin.alterConfigs({ topic: 'altered', set: { preallocate: 'yes' } }).catch(() => {})
    expect(logged('configs-refused', 'name', 'altered')).toEqual(
      ['got "long"', 'is no list', 'got "yes"'].map((reason) => expect.stringContaining(reason)),
    )
  })
})
