import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, describe, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { findCoordinatorApi } from '../../../src/formats/kafka-wire/apis/groups.ts'
import { describeClusterApi, metadataApi } from '../../../src/formats/kafka-wire/apis/metadata.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import { SUBPROTOCOL } from '../../../src/io/net/transport.ts'
import { KAFKA_ERRORS } from '../../../src/kafka/serving/kafka-errors.ts'
import { formatKafkaAddress } from '../../../src/model/broker-addresses.ts'
import type { ConfigSource } from '../../../src/server/config-sources.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { writeCertificates } from '../../support/certificates.ts'
import { joining, listenerOf, PATIENTLY, TWO_LISTENERS, useNodes } from './listener-cluster.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-listeners-'))
const { settings: certificate, ca } = writeCertificates(directory)
const fixture = useNodes()

afterAll(() => rmSync(directory, { recursive: true }))

/** Two brokers, each of which leads one partition of the topic t. */
async function startPair(
  first: ConfigSource,
  second: ConfigSource = first,
): Promise<[NodeServer, NodeServer]> {
  const one = await fixture.start({ ...first, 'offsets.topic.num.partitions': 2 })
  const two = await fixture.start({ ...second, ...joining(one) })
  await fixture.client(one.url).admin.createTopic({ name: 't', partitions: 2, replicationFactor: 1 })
  await vi.waitUntil(() => [one, two].every(({ broker }) => broker!.image.topicIds.has('t')), PATIENTLY)
  return [one, two]
}

async function kafkaSocket(server: NodeServer, name: string): Promise<KafkaSocket> {
  const socket = await KafkaSocket.open(listenerOf(server, 'kafka', name).address)
  fixture.defer(() => socket.close())
  return socket
}

async function brokerUrls(bootstrap: string): Promise<readonly string[]> {
  const { brokers } = await fixture.client(bootstrap).admin.describeCluster()
  return brokers.map(({ url }) => url)
}

async function readyzWarnings({ port }: NodeServer): Promise<unknown> {
  return ((await (await fetch(`http://127.0.0.1:${port}/readyz`)).json()) as { warnings?: unknown }).warnings
}

describe('two brokers with two listeners for each protocol', () => {
  it('every response with addresses -> those of the listener that the client used', async () => {
    const servers = await startPair(TWO_LISTENERS)
    const [one, two] = servers
    for (const name of ['INTERNAL', 'EXTERNAL']) {
      const urls = servers.map((server) => listenerOf(server, 'native', name).address)
      expect(await brokerUrls(urls[1]!)).toEqual(urls)
      const { members } = await fixture.client(urls[1]!).admin.quorum.describe()
      expect(members.map(({ url }) => url)).toEqual([urls[0]])

      const addresses = servers.map((server) => listenerOf(server, 'kafka', name).address)
      const socket = await kafkaSocket(two, name)
      const { brokers, topics } = await socket.call(metadataApi, 12, { topics: null })
      expect(brokers.map(formatKafkaAddress)).toEqual(addresses)
      expect((await socket.call(describeClusterApi, 1, {})).brokers.map(formatKafkaAddress)).toEqual(
        addresses,
      )
      const coordinator = await vi.waitFor(async () => {
        const found = await socket.call(findCoordinatorApi, 3, { key: 'g' })
        expect(found.errorCode).toBe(0)
        return found
      }, PATIENTLY)
      expect(formatKafkaAddress(coordinator)).toBe(addresses[coordinator.nodeId - 1])
      const { partitions } = topics.find((topic) => topic.name === 't')!
      const index = partitions.findIndex(({ leaderId }) => leaderId === 1)
      const topicData = [{ name: 't', partitionData: [{ index, records: batchOf([record('x')]) }] }]
      const { nodeEndpoints } = await socket.call(produceApi, 10, { acks: 1, timeoutMs: 1_000, topicData })
      expect(nodeEndpoints.map(formatKafkaAddress)).toEqual([addresses[0]])
    }
    expect(one.url).toBe(listenerOf(one, 'native', 'INTERNAL').address)
    expect(await readyzWarnings(one)).toBeUndefined()
    expect(fixture.nodes.log.named('listener-missing')).toEqual([])
  })

  it('a page of another broker -> may connect only to the listener that served it', async () => {
    const advertised = { ...TWO_LISTENERS, 'advertised.listeners': 'EXTERNAL://two.example:80' }
    const [one] = await startPair(TWO_LISTENERS, advertised)
    const connects = (name: string): Promise<boolean> =>
      new Promise((resolve) => {
        const { address } = listenerOf(one, 'native', name)
        const ws = new WebSocket(address, SUBPROTOCOL, { origin: 'http://two.example' })
        ws.on('error', () => resolve(false)).on('open', () => resolve(true))
        fixture.defer(() => ws.terminate())
      })
    expect([await connects('EXTERNAL'), await connects('INTERNAL')]).toEqual([true, false])
  })

  it('TLS outside only -> nodes replicate in plaintext, and the outside listeners refuse it', async () => {
    const map = 'INTERNAL:PLAINTEXT,EXTERNAL:SSL'
    const [one] = await startPair({ ...TWO_LISTENERS, ...certificate, 'listener.security.protocol.map': map })
    const { address } = listenerOf(one, 'native', 'EXTERNAL')
    expect([one.url, address].map((url) => url.split(':')[0])).toEqual(['ws', 'wss'])
    const client = fixture.client(address, { tls: { ca } })
    await client.admin.createTopic({ name: 'both', partitions: 2, replicationFactor: 2 })
    for (const partition of [0, 1]) await client.producer().send({ topic: 'both', partition, value: 'x' })
    const brokers = [listenerOf(one, 'kafka', 'EXTERNAL').address]
    const admin = new Kafka({
      brokers,
      ssl: { ca },
      logLevel: logLevel.NOTHING,
      connectionTimeout: 60_000,
    }).admin()
    await admin.connect()
    fixture.defer(() => admin.disconnect())
    expect(await admin.fetchTopicOffsets('both')).toMatchObject([{ high: '1' }, { high: '1' }])

    expect(await (await fetch(address.replace('wss', 'http'))).text()).toContain('requires TLS')
    await expect((await kafkaSocket(one, 'EXTERNAL')).call(metadataApi, 12, {})).rejects.toThrow('closed')
  })
})

describe('a broker with the settings of a single listener beside one with two', () => {
  it('the default listeners pair with it; the others lack it, and say so', async () => {
    const [one, two] = await startPair(TWO_LISTENERS, {})
    expect(await brokerUrls(one.url)).toEqual([one.url, two.url])
    expect(await brokerUrls(two.url)).toEqual([one.url, two.url])
    const inside = await (await kafkaSocket(one, 'INTERNAL')).call(metadataApi, 12, { topics: null })
    expect(inside.brokers.map(formatKafkaAddress)).toEqual([one.kafka, two.kafka])

    const { address } = listenerOf(one, 'native', 'EXTERNAL')
    expect(await brokerUrls(address)).toEqual([address, two.url])
    const outside = await (await kafkaSocket(one, 'EXTERNAL')).call(metadataApi, 12, { topics: null })
    expect(outside.brokers.map(({ nodeId }) => nodeId)).toEqual([1])
    const errors = outside.topics[0]!.partitions.map(({ errorCode }) => errorCode)
    expect(errors.toSorted((a, b) => a - b)).toEqual([0, KAFKA_ERRORS.LISTENER_NOT_FOUND])
    const warnings = [
      expect.stringMatching(/^Broker 2 has no listener EXTERNAL, .* Add EXTERNAL to listeners on/),
      expect.stringMatching(/^Broker 2 has no Kafka listener EXTERNAL, .* to kafka\.listeners on/),
    ]
    expect(await readyzWarnings(one)).toEqual(warnings)
    expect(fixture.nodes.log.named('listener-missing').map(({ fields }) => fields['reason'])).toEqual(
      warnings,
    )
  })
})

describe('the metadata', () => {
  it('a single node with named listeners -> each client gets its own listener', async () => {
    const server = await fixture.start(TWO_LISTENERS, { secret: null })
    const { address } = listenerOf(server, 'native', 'EXTERNAL')
    expect(await brokerUrls(address)).toEqual([address])
  })
})

describe('limits and authentication', () => {
  it('max.connections.per.ip -> counts the connections of all listeners together', async () => {
    const everywhere = 'A://:0,B://:0'
    const flags = { ...TWO_LISTENERS, listeners: everywhere, 'kafka.listeners': everywhere }
    const server = await fixture.start({ ...flags, 'max.connections.per.ip': 2 })
    await brokerUrls(listenerOf(server, 'native', 'B').address)
    await (await kafkaSocket(server, 'A')).call(metadataApi, 12, {})
    await expect((await kafkaSocket(server, 'B')).call(metadataApi, 12, {})).rejects.toThrow('closed')
  })

  it('login=required -> also on a PLAINTEXT listener, where PLAIN is not offered', async () => {
    const map = { 'listener.security.protocol.map': 'INTERNAL:PLAINTEXT,EXTERNAL:SASL_SSL' }
    const server = await fixture.start({ ...TWO_LISTENERS, ...certificate, ...map, login: 'required' })
    await expect(brokerUrls(server.url)).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' })
    const logIn = (name: string): Promise<void> =>
      new Kafka({
        brokers: [listenerOf(server, 'kafka', name).address],
        ssl: name === 'EXTERNAL' && { ca },
        sasl: { mechanism: 'plain', username: 'nobody', password: 'wrong' },
        retry: { retries: 0 },
        logLevel: logLevel.NOTHING,
        connectionTimeout: 60_000,
      })
        .admin()
        .connect()
    await expect(logIn('INTERNAL')).rejects.toThrow('does not support the requested SASL mechanism')
    await expect(logIn('EXTERNAL')).rejects.toThrow('SASL PLAIN authentication failed')
  })

  it.each([
    ['listeners', /^listeners, B: port \d+ on 127\.0\.0\.1 is in use/],
    ['kafka.listeners', /^kafka\.listeners, B: port \d+ on 127\.0\.0\.1 is in use/],
  ])('a port of %s is in use -> the error names the listener', async (setting, message) => {
    const { port } = await fixture.start()
    const flags = { ...TWO_LISTENERS, [setting]: `A://:0,B://:${port}` }
    await expect(fixture.start(flags)).rejects.toThrow(message)
  })
})
