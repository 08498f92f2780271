// Runs the commands of docs/guides/migrating-from-kafka.md against Apache Kafka and MirrorMaker 2: there, and back again.
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type Admin, Kafka, logLevel, type Message, Partitioners } from 'kafkajs'
import { expect, it } from 'vitest'
import { packageFile } from '../../src/server/package-files.ts'
import { readDocument } from '../docs/documents.ts'
import { DAY_MS, testAuthority } from '../support/certificates.ts'
import { startKafka, startVltava } from './support/clusters.ts'
import { startJava } from './support/java.ts'
import { type Daemon, Testbed } from './support/testbed.ts'

const GUIDE = readDocument('docs/guides/migrating-from-kafka.md')
const PASSWORD = 'only-for-this-test'
const TOPICS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  // Only the broker's default keeps these records, which are 30 days old.
  history: { 'compression.type': 'snappy' },
  users: {
    'cleanup.policy': 'compact',
    'compression.type': 'zstd',
    'segment.jitter.ms': '60000',
    'flush.ms': '1000',
  },
  orders: { 'compression.type': 'lz4' },
  'audit.internal': { 'message.timestamp.type': 'LogAppendTime', 'message.timestamp.before.max.ms': '1' },
  large: { 'max.message.bytes': '10485760' },
  'device-heartbeats': {},
  idle: {},
}

/** The words of the guide's command below `<!-- migration test: step -->`. */
function guideCommand(step: string): string[] {
  return new RegExp(`<!-- migration test: ${step} -->\\n\`\`\`sh\\n(.*)\\n`).exec(GUIDE)![1]!.split(' ')
}

function numbered(from: number, to: number, extra: Partial<Message> = {}): Message[] {
  return Array.from({ length: to - from }, (_, i) => ({
    key: `key-${(from + i) % 20}`,
    value: `value-${from + i}`,
    headers: { n: String(from + i) },
    ...extra,
  }))
}

async function connect(bed: Testbed, bootstrap: string) {
  const kafka = new Kafka({
    brokers: bootstrap.split(','),
    logLevel: logLevel.NOTHING,
    retry: { retries: 10 },
  })
  const options = { createPartitioner: Partitioners.DefaultPartitioner }
  const [admin, producer] = [kafka.admin(), kafka.producer(options)]
  const transactional = kafka.producer({
    ...options,
    transactionalId: 'shop',
    maxInFlightRequests: 1,
    idempotent: true,
  })
  for (const client of [admin, producer, transactional]) {
    await client.connect()
    bed.atEnd(() => client.disconnect())
  }
  return { admin, producer, transactional }
}

async function startSecuredKafka(bed: Testbed): Promise<{ plain: string; secured: string }> {
  const authority = testAuthority()
  const { cert, key } = authority.issue()
  const secured = `127.0.0.1:${await bed.port()}`
  const scram = 'org.apache.kafka.common.security.scram.ScramLoginModule required'
  const { kafkaBootstrap } = await startKafka(bed, {
    listeners: [`SASL_SSL://${secured}`],
    formatArgs: ['--add-scram', `SCRAM-SHA-512=[name=migrator,password=${PASSWORD}]`],
    properties: {
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': bed.file('kafka.pem', key + cert),
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.location': bed.file('ca.pem', authority.ca),
      'listener.name.sasl_ssl.ssl.client.auth': 'required',
      'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
      'listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config': `${scram};`,
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': 'User:ANONYMOUS;User:migrator',
      'log.retention.hours': -1,
    },
  })
  bed.file('cert.pem', cert)
  bed.file('key.pem', key)
  bed.properties('client', {
    'security.protocol': 'SASL_SSL',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': 'ca.pem',
    'sasl.mechanism': 'SCRAM-SHA-512',
    'sasl.jaas.config': `${scram} \\\n  username="migrator" password="${PASSWORD}";`,
  })
  return { plain: kafkaBootstrap, secured }
}

/** Leaves `orders` with the values 50 to 99 and 200 to 299, with an aborted transaction and two markers between them. */
async function fill(
  bed: Testbed,
  { admin, producer, transactional }: Awaited<ReturnType<typeof connect>>,
): Promise<void> {
  await admin.createTopics({
    waitForLeaders: false,
    topics: Object.entries(TOPICS).map(([topic, configs]) => ({
      topic,
      numPartitions: topic === 'users' ? 3 : 1,
      configEntries: Object.entries(configs).map(([name, value]) => ({ name, value })),
    })),
  })
  await bed.until('the topics exist', () =>
    Promise.all(Object.keys(TOPICS).map((topic) => admin.fetchTopicOffsets(topic))),
  )
  const old = { timestamp: String(Date.now() - 30 * DAY_MS) }
  await producer.send({ topic: 'history', messages: numbered(0, 100, old) })
  await producer.send({ topic: 'users', messages: [...numbered(0, 100, old), { key: 'key-3', value: null }] })
  await producer.send({ topic: 'audit.internal', messages: numbered(0, 10) })
  await producer.send({ topic: 'large', messages: [{ value: Buffer.alloc(3 * 1024 ** 2, 'large') }] })
  await producer.send({ topic: 'device-heartbeats', messages: numbered(0, 10) })
  await producer.send({ topic: 'orders', messages: numbered(0, 100) })
  for (const [from, end] of [
    [100, 'abort'],
    [200, 'commit'],
  ] as const) {
    const transaction = await transactional.transaction()
    await transaction.send({ topic: 'orders', messages: numbered(from, from + 100) })
    await transaction[end]()
  }
  await admin.deleteTopicRecords({ topic: 'orders', partitions: [{ partition: 0, offset: '50' }] })
  await bed.until('the group has committed', () => commit(admin, 251))
  const rule = {
    principal: 'User:shop',
    host: '*',
    resourceType: 2,
    resourcePatternType: 4,
    permissionType: 3,
  }
  await admin.createAcls({ acl: [{ ...rule, resourceName: 'ord', operation: 4 }] })
}

function commit(admin: Admin, offset: number): Promise<void> {
  return admin.setOffsets({
    groupId: 'billing',
    topic: 'orders',
    partitions: [{ partition: 0, offset: String(offset) }],
  })
}

async function committed(admin: Admin): Promise<number> {
  return Number(
    (await admin.fetchOffsets({ groupId: 'billing', topics: ['orders'] }))[0]!.partitions[0]!.offset,
  )
}

async function endOffset(admin: Admin, topic: string): Promise<number> {
  return (await admin.fetchTopicOffsets(topic)).reduce((sum, { high }) => sum + Number(high), 0)
}

it('the guide to migrating: records, configs, ACLs and offsets reach Vltava, and only new records return', async () => {
  const bed = new Testbed()
  const [addresses, vltava] = await Promise.all([
    startSecuredKafka(bed),
    startVltava(bed, { brokers: 1, settings: { 'log.retention.check.interval.ms': '1000' } }),
  ])
  const [source, target] = [await connect(bed, addresses.plain), await connect(bed, vltava.kafkaBootstrap)]
  await fill(bed, source)
  const hosts: Record<string, string> = {
    'kafka-1:9093': addresses.secured,
    'vltava-1:7101': vltava.bootstrap,
  }
  const identity = ['--from-cert', 'cert.pem', '--from-key', 'key.pem']
  const run = (step: string, ...more: string[]): Promise<string> => {
    const args = guideCommand(step).map((word) => hosts[word] ?? word)
    return bed.run(step, [
      process.execPath,
      packageFile('bin/vltava.cjs'),
      ...args.slice(1),
      ...identity,
      ...more,
    ])
  }
  const quick = ['--quiet-period', '1s', '--wait', '4m']
  const mirror = (step: string): Promise<Daemon> =>
    startJava(bed, step, 'connect', [
      'org.apache.kafka.connect.mirror.MirrorMaker',
      ...guideCommand(step).slice(1),
    ])
  const configsOf = async (topic: string): Promise<unknown> =>
    Object.fromEntries(
      (await vltava.client.admin.describeConfigs(topic)).map(({ name, value }) => [name, value]),
    )

  const plan = await run('plan')
  for (const expected of ['Transactions have been used', 'migrator', 'above 8 MiB', 'users: flush.ms'])
    expect(plan).toContain(expected)
  expect(await target.admin.listTopics()).toEqual([])

  await run('apply')
  const file = (name: string): string => join(bed.directory, 'vltava-migration', name)
  expect(readFileSync(file('to-vltava.properties'), 'utf8')).not.toContain(PASSWORD)
  expect(statSync(file('secrets.properties')).mode & 0o777).toBe(0o600)
  expect(await vltava.client.admin.acls.list()).toMatchObject([
    { name: 'ord', pattern: 'prefixed', operation: 'write' },
  ])

  const forward = await mirror('mirror')
  await bed.until('the group is on Vltava', async () => (await committed(target.admin)) >= 0)
  expect(await run('verify', ...quick)).toContain('Safe to switch: the records of 9 partitions')
  await forward.stop()
  await run('switch', ...quick)
  expect(existsSync(file('to-vltava.properties'))).toBe(false)
  // Offset 251 held value-250, which follows 100 records on Vltava.
  expect(await committed(target.admin)).toBe(100)
  expect(await endOffset(target.admin, 'orders')).toBe(150)
  expect(await target.admin.fetchTopicOffsets('history')).toMatchObject([{ low: '0', high: '100' }])
  expect(await configsOf('users')).toMatchObject({ 'cleanup.policy': 'compact', 'compression.type': 'zstd' })
  expect(await configsOf('audit.internal')).toMatchObject(TOPICS['audit.internal']!)
  const read = [
    'consume',
    'mm2-configs.kafka.internal',
    '--from',
    'beginning',
    '--exit-at-end',
    '-b',
    vltava.bootstrap,
  ]
  const storedText = await bed.run('consume', [process.execPath, packageFile('bin/vltava.cjs'), ...read])
  expect([storedText.includes('sasl.jaas.config'), storedText.includes(PASSWORD)]).toEqual([true, false])

  const topics = ['orders', 'users', 'idle', 'audit.internal', 'device-heartbeats']
  const endsOnKafka = (): Promise<number[]> =>
    Promise.all(Object.keys(TOPICS).map((topic) => endOffset(source.admin, topic)))
  const expectedEnds = (await endsOnKafka()).map(
    (end, i) => end + (topics.includes(Object.keys(TOPICS)[i]!) ? 10 : 0),
  )
  for (const topic of topics) await target.producer.send({ topic, messages: numbered(300, 310) })
  await commit(target.admin, 155)
  const backward = await mirror('mirror-back')
  await bed.until('the new records are on Kafka', async () =>
    expect(await endsOnKafka()).toEqual(expectedEnds),
  )
  await backward.stop()
  await run('switch-back', ...quick)
  expect(await endsOnKafka()).toEqual(expectedEnds)
  expect(await committed(source.admin)).toBe(307)
})
