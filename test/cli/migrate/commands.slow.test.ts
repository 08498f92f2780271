// The commands between two nodes in this process. The Kafka listener of one stands for Kafka, and the test copies the records.
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, pipeline } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { type ConfigValues, defaultReplicationFactor } from '../../../src/cli/kafka-client/admin-calls.ts'
import { resolveEndpoint } from '../../../src/cli/kafka-client/endpoint.ts'
import { propertyLine } from '../../../src/cli/kafka-client/java-properties.ts'
import { KafkaCluster } from '../../../src/cli/kafka-client/kafka-cluster.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { runCommand } from '../../../src/cli/main.ts'
import { Findings } from '../../../src/cli/migrate/findings.ts'
import { validated } from '../../../src/cli/migrate/plan.ts'
import { KAFKA_NAMES } from '../../../src/cli/migrate/sides.ts'
import type { Terminal } from '../../../src/cli/terminal/terminal.ts'
import { type Client, createClient } from '../../../src/client/node.ts'
import { apiVersionsApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { encodeResponse } from '../../../src/formats/kafka-wire/codec/frame.ts'
import { parseKafkaAddress } from '../../../src/model/broker-addresses.ts'
import type { ConfigSource } from '../../../src/server/config-sources.ts'
import { operatorToken } from '../../../src/server/security/operator-token.ts'
import { Nodes } from '../../kafka/nodes.ts'
import { writeCertificates } from '../../support/certificates.ts'
import { capture } from '../capture.ts'

interface Cluster {
  readonly url: string
  readonly kafka: string
  readonly client: Client
}

const nodes = new Nodes()
const directory = mkdtempSync(join(tmpdir(), 'vltava-migrate-'))
const clients: Client[] = []
let source: Cluster
let target: Cluster

async function start(
  settings: ConfigSource = {},
  options: Partial<Parameters<typeof createClient>[0]> = {},
): Promise<Cluster> {
  const { url, kafka } = await nodes.start({ 'offsets.topic.num.partitions': 1, ...settings })
  clients.push(createClient({ ...options, bootstrap: url }))
  return { url, kafka: kafka!, client: clients.at(-1)! }
}

beforeAll(async () => {
  source = await start()
  target = await start({ 'kafka.listener.port': (await freePorts(1))[0]! })
})

afterAll(async () => {
  for (const client of clients) await client.close()
  await nodes.stop()
  rmSync(directory, { recursive: true })
})

function migrate(
  verb: string,
  topics: string,
  args: readonly string[] = [],
  terminal: Partial<Terminal> = {},
): ReturnType<typeof capture> {
  const sides = [
    ...(args.includes('--from') ? [] : ['--from', source.kafka]),
    '-b',
    target.url,
    '--topics',
    topics,
    '--dir',
    join(directory, topics),
  ]
  const quick = verb === 'plan' ? [] : ['--quiet-period', '0s']
  return capture((given) => runCommand(['migrate', verb, ...sides, ...quick, ...args], given), terminal)
}

async function json(verb: string, topics: string, ...args: string[]): Promise<Record<string, unknown>> {
  const { code, text } = await migrate(verb, topics, ['--json', ...args])
  expect(text).toMatch(/^\{/)
  return { code, ...(JSON.parse(text) as object) }
}

function createTopic(
  { client }: Cluster,
  name: string,
  configs: Record<string, string> = {},
): Promise<unknown> {
  return client.admin.createTopic({ name, partitions: 1, replicationFactor: 1, configs })
}

/** Each letter is the key and the value of a record. */
async function write({ client }: Cluster, topic: string, letters: string): Promise<void> {
  const producer = client.producer()
  await Promise.all(
    Array.from(letters, (letter) => producer.send({ topic, key: letter, value: letter, timestampMs: 1 })),
  )
  await producer.close()
}

function commit({ client }: Cluster, group: string, topic: string, offset: number): Promise<unknown> {
  return client.admin.groups.reset({ group, topics: [topic], to: offset })
}

function fileWith(name: string, text: string): string {
  writeFileSync(join(directory, name), text)
  return join(directory, name)
}

describe('what only the target has', () => {
  it('a new record before the copy of a trimmed source -> neither verify nor switch, until it is accepted', async () => {
    for (const side of [source, target]) await createTopic(side, 'extra')
    await write(source, 'extra', 'abc')
    await source.client.admin.deleteRecords({ topic: 'extra', partition: 0, before: 2 })
    const producer = target.client.producer()
    await producer.send({ topic: 'extra', value: 'a test' })
    await producer.close()
    await write(target, 'extra', 'c')
    await createTopic(target, 'extra2')
    await commit(target, 'tester', 'extra', 1)
    for (const verb of ['verify', 'switch'])
      expect(await json(verb, 'extra*')).toMatchObject({
        code: 1,
        problems: [{ code: 'records-only-on-target' }],
        partitions: [{ status: 'different', unverified: 1 }],
      })
    expect(await json('verify', 'extra*', '--allow-unverified', 'extra')).toMatchObject({
      code: 0,
      notes: [
        { code: 'records-unverified', subjects: ['extra/0: 1 record'] },
        { code: 'group-only-on-target', subjects: ['tester'] },
        { code: 'topic-only-on-target', subjects: ['extra2'] },
      ],
    })
    const { text } = await migrate('verify', 'extra*', ['--allow-unverified', 'ex*'])
    expect(text).toMatch(/Only on the target:.*Safe to switch.*could not be verified/s)
    await target.client.admin.groups.delete('tester')
    for (const topic of ['extra', 'extra2']) await target.client.admin.deleteTopic(topic)
    await source.client.admin.deleteTopic('extra')
  })
})

describe('vltava migrate', () => {
  it('plan -> changes nothing; with --apply, twice -> the topic, the ACLs and the properties', async () => {
    await createTopic(source, 'plan', { 'cleanup.policy': 'compact' })
    await source.client.admin.acls.add([
      { principal: 'User:a', operation: 'write', resource: 'topic', name: 'plan' },
    ])
    expect(await migrate('plan', 'plan')).toMatchObject({
      code: 0,
      text: expect.stringContaining('only with --acls'),
    })
    expect([await target.client.admin.listTopics(), existsSync(join(directory, 'plan'))]).toEqual([[], false])
    for (const exists of [false, true])
      expect(await json('plan', 'plan', '--apply', '--acls')).toMatchObject({
        code: 0,
        isApplied: true,
        topics: [{ exists }],
        warnings: [],
      })
    expect(await target.client.admin.describeConfigs('plan')).toContainEqual(
      expect.objectContaining({ name: 'cleanup.policy', value: 'compact' }),
    )
    expect(await target.client.admin.acls.list()).toEqual(await source.client.admin.acls.list())
    expect(readFileSync(join(directory, 'plan', 'to-vltava.properties'), 'utf8')).toContain(
      `vltava.bootstrap.servers=${target.kafka}\n`,
    )
  })

  it('plan --apply, a single node with a standby -> MirrorMaker asks for one replica', async () => {
    const [one, two] = await freePorts(2)
    const alone = await start({ 'listener.port': one })
    await alone.client.admin.standbys.add({ nodeId: 2 })
    const voters = `1@127.0.0.1:${one},2@127.0.0.1:${two}`
    await start({ 'node.id': 2, 'listener.port': two, 'controller.quorum.voters': voters })
    await createTopic(source, 'beside')
    expect(await json('plan', 'beside', '--apply', '--to', alone.kafka)).toMatchObject({ code: 0 })
    const properties = readFileSync(join(directory, 'beside', 'to-vltava.properties'), 'utf8')
    expect(new Set(properties.match(/(?<=replication\.factor=)\d+/g))).toEqual(new Set(['1']))
  })

  it('plan --apply, a topic that exists with another cleanup policy -> exit 1, and no properties', async () => {
    await createTopic(source, 'clash', { 'cleanup.policy': 'compact' })
    await createTopic(target, 'clash')
    expect(await migrate('plan', 'clash', ['--apply'])).toMatchObject({
      code: 1,
      text: expect.stringContaining('clash: cleanup.policy=compact'),
    })
    expect(existsSync(join(directory, 'clash'))).toBe(false)
  })

  it('configs that the target refuses -> left out, unless records depend on them', async () => {
    const endpoint = resolveEndpoint({ bootstrap: target.kafka }, KAFKA_NAMES)
    const cluster = new KafkaCluster(endpoint, new AbortController().signal)
    onTestFinished(cluster.close)
    await cluster.refresh()
    const given: ConfigValues[] = [{ 'vendor.option': '1', 'segment.ms': '5000' }, { 'retention.ms': 'long' }]
    const topics = given.map((configs, i) => ({
      ...{ name: `refused-${i}`, partitions: 1, replicationFactor: 1 },
      ...{ configs, configsAfterSwitch: {}, exists: false },
    }))
    const plan = await validated(
      { topics, groups: [], acls: [], warnings: new Findings(), blockers: new Findings() },
      cluster,
    )
    expect(plan.topics[0]!.configs).toEqual({ 'segment.ms': '5000' })
    expect(plan.warnings.list).toMatchObject([{ subjects: ['refused-0: vendor.option=1'] }])
    expect(plan.blockers.list).toMatchObject([
      { subjects: [expect.stringMatching(/refused-1.*retention\.ms/)] },
    ])
    expect([
      await defaultReplicationFactor(cluster, 'fresh'),
      await defaultReplicationFactor(cluster, 'no good'),
    ]).toEqual([1, null])
  })

  it('a copy with duplicates, there and back -> safe only when complete, and the group ends at the exact offsets', async () => {
    await createTopic(source, 'orders', { 'retention.ms': '-1', 'max.message.bytes': '5000' })
    await write(source, 'orders', 'abcdef')
    await commit(source, 'billing', 'orders', 4)
    expect(await json('verify', 'orders')).toMatchObject({ code: 1, problems: [{ code: 'topic-missing' }] })
    await migrate('plan', 'orders', ['--apply'])
    await write(target, 'orders', 'abc')
    expect(await json('switch', 'orders')).toMatchObject({
      code: 3,
      isSafe: false,
      problems: [{ code: 'copy-behind' }],
    })
    await write(target, 'orders', 'bcdef')
    await commit(target, 'billing', 'orders', 7)
    expect(await json('verify', 'orders')).toMatchObject({
      code: 3,
      partitions: [{ status: 'equal', source: { records: 6 }, target: { records: 8 }, duplicates: 2 }],
      offsets: [{ status: 'skips', sourceOffset: 4, targetOffset: 7, exactOffset: 6 }],
    })

    expect((await migrate('switch', 'orders')).code).toBe(0)
    expect(await json('verify', 'orders')).toMatchObject({
      code: 0,
      isSafe: true,
      offsets: [{ status: 'exact', targetOffset: 6 }],
    })
    expect(await target.client.admin.describeConfigs('orders')).toContainEqual(
      expect.objectContaining({ name: 'max.message.bytes', value: '5000' }),
    )
    expect(
      ['to-vltava', 'to-kafka'].map((name) => existsSync(join(directory, 'orders', `${name}.properties`))),
    ).toEqual([false, true])

    await write(target, 'orders', 'gh')
    expect(await migrate('switch', 'orders')).toMatchObject({
      code: 1,
      text: expect.stringContaining('is not on the source'),
    })
    await write(source, 'orders', 'gh')
    await commit(target, 'billing', 'orders', 9)
    expect(await json('switch', 'orders', '--back')).toMatchObject({
      code: 0,
      offsets: [{ sourceOffset: 9, targetOffset: 7 }],
    })
  })

  it.each(['delete', 'compact'])(
    'verify --wait, cleanup.policy=%s -> says what it waits for, and ends when the copy is complete',
    async (policy) => {
      await createTopic(source, policy, { 'cleanup.policy': policy, 'retention.ms': '-1' })
      await migrate('plan', policy, ['--apply'])
      await write(source, policy, 'abc')
      await write(target, policy, 'ab')
      const stderr = new PassThrough()
      const verified = migrate('verify', policy, ['--wait', '2m'], { stderr })
      expect(String(await once(stderr, 'data'))).toContain(
        'Waiting: The copy of these partitions is incomplete',
      )
      await write(target, policy, 'c')
      expect(await verified).toMatchObject({ code: 0, text: expect.stringContaining('Safe to switch') })
    },
  )

  it('switch while MirrorMaker has a member in its group -> refuses', async () => {
    await createTopic(source, 'running')
    await migrate('plan', 'running', ['--apply'])
    const assigned = deferred<unknown>()
    const member = target.client.consumer({
      group: 'kafka-mm2',
      topics: ['running'],
      onAssigned: assigned.resolve,
    })
    const running = member.run(() => {})
    await assigned.promise
    expect(await json('switch', 'running')).toMatchObject({ code: 3, problems: [{ code: 'mirror-running' }] })
    await member.close()
    await running
    expect(await json('switch', 'running', '--no-way-back')).toMatchObject({ code: 0, wayBackFile: null })
  })

  it('both sides are one cluster -> a usage error', async () => {
    expect(await migrate('verify', 'any', ['--to', source.kafka])).toMatchObject({
      code: 2,
      text: expect.stringContaining('same cluster'),
    })
  })

  it('a source with the protocol versions of Kafka 2.0 -> plan and verify work', async () => {
    const maxVersions = { 1: 8, 2: 3, 3: 6, 9: 4, 10: 2, 15: 2, 16: 2, 18: 2, 29: 1, 32: 2 }
    const apiKeys = Object.entries(maxVersions).map(([key, maxVersion]) => ({
      apiKey: Number(key),
      minVersion: 0,
      maxVersion,
    }))
    // Responds to the first request of each connection itself, and passes on the others.
    const proxy = createServer((socket) =>
      socket.once('data', () => {
        socket.write(Buffer.concat(encodeResponse(apiVersionsApi, 0, 0, { apiKeys })))
        pipeline(socket, connect(parseKafkaAddress(old.kafka)), socket, () => {})
      }),
    )
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void proxy.close())
    const { port } = proxy.address() as AddressInfo
    const ownPort = (await freePorts(1))[0]!
    const old = {
      ...(await start({ 'kafka.listener.port': ownPort, 'kafka.advertised.port': port })),
      kafka: `127.0.0.1:${ownPort}`,
    }
    await createTopic(old, 'old', { 'retention.ms': '-1' })
    const from = ['--from', `127.0.0.1:${port}`]
    expect(await json('plan', 'old', ...from, '--apply')).toMatchObject({
      code: 0,
      warnings: [{ code: 'users' }, { code: 'quotas' }],
    })
    for (const cluster of [old, target]) {
      await write(cluster, 'old', 'ab')
      await commit(cluster, 'old', 'old', 1)
    }
    expect(await json('verify', 'old', ...from)).toMatchObject({ code: 0, offsets: [{ status: 'exact' }] })
  })
})

describe('vltava migrate with TLS, a client certificate and SASL', () => {
  const PASSWORD = 'hunter2 "ž\\ and more'
  const certificates = writeCertificates(join(directory, 'tls'))
  const identity = certificates.issue()
  const [cert, key] = [fileWith('cert.pem', identity.cert), fileWith('key.pem', identity.key)]
  const tls = ['--from-ca', certificates.caFile, '--from-cert', cert, '--from-key', key]
  const login = ['--from-user', 'a,b', '--from-password-file', fileWith('password', `${PASSWORD}\r\n`)]
  const token = (): Promise<string> => operatorToken(new Uint8Array(32), Date.now())
  const inlinePem = {
    'truststore.certificates': certificates.ca,
    'keystore.key': identity.key,
    'keystore.certificate.chain': identity.cert,
  }
  const config = [
    'security.protocol=SSL',
    ...Object.entries(inlinePem).map(([name, pem]) => propertyLine(`ssl.${name}`, pem.replaceAll('\n', ' '))),
  ].join('\n')
  let secured: Cluster

  beforeAll(async () => {
    secured = await start(
      { ...certificates.settings, login: 'required', 'ssl.client.auth': 'required' },
      { auth: { token }, tls: { ca: certificates.ca, ...identity } },
    )
    await secured.client.admin.users.create({ name: 'a,b', password: PASSWORD })
    await createTopic(secured, 'secured')
    fileWith('token', await token())
  })

  it.each([
    ['SCRAM-SHA-256', [...tls, ...login]],
    ['SCRAM-SHA-512', [...tls, ...login, '--from-sasl-mechanism', 'scram-sha-512']],
    [
      'PLAIN',
      ['--from-config', fileWith('client.properties', config), ...login, '--from-sasl-mechanism', 'PLAIN'],
    ],
    ['OAUTHBEARER', [...tls, '--from-token-file', join(directory, 'token')]],
  ])('%s -> connects, and only the private file has the secrets', async (mechanism, args) => {
    const { code, text } = await migrate('plan', 'secured', ['--from', secured.kafka, '--apply', ...args])
    expect(code, text).toBe(0)
    const properties = readFileSync(join(directory, 'secured', 'to-vltava.properties'), 'utf8')
    expect(properties).toContain(`kafka.sasl.mechanism=${mechanism}\n`)
    expect(text + properties).not.toMatch(/hunter2|PRIVATE KEY/)
    expect(statSync(join(directory, 'secured', 'secrets.properties')).mode & 0o777).toBe(0o600)
  })

  it('as the target, with the connection options -> connects', async () => {
    await createTopic(source, 'inward')
    const options = [...tls, ...login].map((word) =>
      word.replace(/^--from-(cert|key)$/, '--tls-$1').replace(/^--from-/, '--'),
    )
    expect(await json('plan', 'inward', '--to', secured.kafka, ...options, '--apply')).toMatchObject({
      code: 0,
      isApplied: true,
    })
  })

  it.each([
    ['no TLS', [], 'If it uses TLS, give --from-ca'],
    ['no CA', ['--from-tls'], 'unknown CA. Give the CA with --from-ca'],
    ['no client certificate', tls.slice(0, 2), 'client certificate'],
    [
      'a wrong password',
      [...tls, ...login.slice(0, 3), fileWith('wrong', 'wrong')],
      'refused the login with SCRAM-SHA-256',
    ],
    [
      'a wrong token',
      [...tls, '--from-token-file', join(directory, 'wrong')],
      'refused the login with OAUTHBEARER',
    ],
  ])('%s -> exit 1 with the cause', async (_, args, message) => {
    expect(await migrate('plan', 'secured', ['--from', secured.kafka, ...args])).toMatchObject({
      code: 1,
      text: expect.stringContaining(message),
    })
  })
})
