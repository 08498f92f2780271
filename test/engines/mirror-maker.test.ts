// MirrorMaker 2 on its own: it creates the topics, with whatever configs the source has. migration.test.ts follows the guide instead.
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, it } from 'vitest'
import { startKafka, startVltava } from './support/clusters.ts'
import { startJava } from './support/java.ts'
import { distinctValues, range, read } from './support/records.ts'
import { Testbed } from './support/testbed.ts'

const ACCOUNT_CONFIGS = {
  'cleanup.policy': 'compact',
  'compression.type': 'lz4',
  'max.message.bytes': '52428800',
  'message.timestamp.after.max.ms': '86400000',
  'segment.index.bytes': '65536',
  'segment.jitter.ms': '5000',
  'remote.storage.enable': 'false',
  'local.retention.ms': '-2',
}

it('MirrorMaker 2: from Kafka, with a broker crash -> records, configs and their changes arrive', async () => {
  const bed = new Testbed()
  const [source, target] = await Promise.all([startKafka(bed), startVltava(bed)])
  const { client } = target
  const kafka = new Kafka({
    brokers: [source.kafkaBootstrap],
    logLevel: logLevel.NOTHING,
    connectionTimeout: 60_000,
  })
  const [admin, producer] = [
    kafka.admin(),
    kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner }),
  ]
  await Promise.all([admin.connect(), producer.connect()])
  const entries = (configs: object) => Object.entries(configs).map(([name, value]) => ({ name, value }))
  await admin.createTopics({
    topics: [
      { topic: 'accounts', configEntries: entries(ACCOUNT_CONFIGS) },
      { topic: 'payments', numPartitions: 3 },
    ],
    waitForLeaders: false,
  })
  await bed.until('Kafka leads the topics', () =>
    Promise.all(['accounts', 'payments'].map((topic) => admin.fetchTopicOffsets(topic))),
  )
  // Default retention would delete these records, if the copy were not compacted.
  const timestampMs = Date.now() - 90 * 86_400_000
  const accounts = range(0, 100).map((n) => ({ key: `account-${n}`, value: `balance ${n}`, timestampMs }))
  await producer.send({
    topic: 'accounts',
    messages: accounts.map((account) => ({ ...account, timestamp: `${timestampMs}` })),
  })
  const pay = (from: number, to: number) =>
    producer.send({
      topic: 'payments',
      messages: range(from, to).map((n) => ({ key: `${n}`, value: `payment ${n}` })),
    })
  const expectPayments = (count: number) =>
    bed.until(`${count} payments are copied`, async () =>
      expect(await distinctValues(client, 'payments')).toEqual(
        new Set(range(0, count).map((n) => `payment ${n}`)),
      ),
    )
  await pay(0, 1_000)

  const config = bed.properties('mirror-maker', {
    clusters: 'kafka,vltava',
    'kafka.bootstrap.servers': source.kafkaBootstrap,
    'vltava.bootstrap.servers': target.kafkaBootstrap,
    'kafka->vltava.enabled': true,
    'replication.policy.class': 'org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    'offset-syncs.topic.replication.factor': 1,
    // These only shorten the test.
    'plugin.discovery': 'service_load',
    'refresh.topics.interval.seconds': 1,
    'sync.topic.configs.interval.seconds': 1,
    'emit.heartbeats.enabled': false,
  })
  await startJava(bed, 'mirror-maker', 'connect', [
    'org.apache.kafka.connect.mirror.MirrorMaker',
    config,
    '--clusters',
    'vltava',
  ])
  await expectPayments(1_000)
  await bed.until('the accounts are copied', async () =>
    expect(await read(client, 'accounts')).toEqual(accounts),
  )
  expect((await client.admin.describeTopic('accounts')).configs).toMatchObject(ACCOUNT_CONFIGS)

  await Promise.all([target.crashBroker(3), pay(1_000, 2_000)])
  await expectPayments(2_000)

  // MirrorMaker sends a deletion for every config that is not set at the source.
  await admin.alterConfigs({
    validateOnly: false,
    resources: [{ type: 2, name: 'payments', configEntries: entries({ 'retention.ms': '-1' }) }],
  })
  await bed.until('the changed config is copied', async () =>
    expect((await client.admin.describeTopic('payments')).configs).toEqual({ 'retention.ms': '-1' }),
  )
  await Promise.all([admin.disconnect(), producer.disconnect()])
})
