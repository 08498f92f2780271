import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { resolveEndpoint } from '../../../src/cli/kafka-client/endpoint.ts'
import { KafkaCluster } from '../../../src/cli/kafka-client/kafka-cluster.ts'
import {
  committedBatches,
  type FetchedPartition,
  listLogOffsets,
  readLog,
} from '../../../src/cli/kafka-client/partition-logs.ts'
import { KAFKA_NAMES } from '../../../src/cli/migrate/sides.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { MAGIC_POSITION, updateCrc, writeAttributes } from '../../../src/formats/record/batch-format.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { startCluster } from '../../../src/testing/index.ts'

const cpu = createNodeCpu()
const ATTRIBUTES = { plain: 0, transactional: 0x10, abort: 0x30, commit: 0x30 }

function batch(
  baseOffset: number,
  kind: keyof typeof ATTRIBUTES,
  producerId = 1,
  value = Buffer.alloc(200),
): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: 2 ** 30 })
  builder.tryAppend({ key: Uint8Array.of(0, 0, 0, kind === 'abort' ? 0 : 1), value, timestampMs: 1 })
  const built = builder.build({ baseOffset, producerId, producerEpoch: 0, baseSequence: 0 })
  writeAttributes(built, 0, ATTRIBUTES[kind])
  return updateCrc(built, cpu)
}

function offsetsIn(
  batches: readonly Uint8Array[],
  abortedTransactions: FetchedPartition['abortedTransactions'] = null,
): number[] {
  const decoded = [...committedBatches({ records: Buffer.concat(batches), abortedTransactions }, cpu)]
  return decoded.flatMap(({ records }) => records.map(({ offset }) => offset))
}

describe('committedBatches', () => {
  it('interleaved transactions -> only the committed records, without markers', () => {
    const log = [
      ...[
        batch(0, 'transactional'),
        batch(1, 'commit'),
        batch(2, 'transactional'),
        batch(3, 'transactional', 2),
      ],
      ...[
        batch(4, 'plain', 3),
        batch(5, 'abort'),
        batch(6, 'transactional'),
        batch(7, 'commit', 2),
        batch(8, 'commit'),
      ],
    ]
    expect(offsetsIn(log, [{ producerId: 1, firstOffset: 2 }])).toEqual([0, 3, 4, 6])
  })

  it('an incomplete last batch -> left out', () => {
    for (const length of [5, 30, 100])
      expect(offsetsIn([batch(0, 'plain'), batch(1, 'plain').subarray(0, length)])).toEqual([0])
  })

  it.each(['gzip', 'snappy', 'lz4'] as const)(
    "%s, larger than Vltava's limit once decompressed -> read",
    (codec) => {
      expect(
        offsetsIn([compressBatch(batch(7, 'plain', 1, Buffer.alloc(9 * 1024 ** 2)), codec, cpu)]),
      ).toEqual([7])
    },
  )

  it.each([
    [MAGIC_POSITION, 'before Kafka 0.11'],
    [100, 'wrong checksum'],
  ])('byte %i changed -> an error, not fewer records', (position, message) => {
    expect(() => offsetsIn([batch(0, 'plain').with(position, 1)])).toThrow(message)
  })
})

describe('KafkaCluster', () => {
  function clusterAt(bootstrap: string, connectMs = 60_000): KafkaCluster {
    const timeouts = { connectMs, requestMs: 60_000, retryMs: 120_000 }
    const cluster = new KafkaCluster(
      resolveEndpoint({ bootstrap }, KAFKA_NAMES),
      new AbortController().signal,
      timeouts,
    )
    onTestFinished(cluster.close)
    return cluster
  }

  it.each<[string, (socket: Socket) => unknown, number, string]>([
    ['stays silent', () => {}, 50, 'did not respond to ApiVersions within 0.05 s'],
    [
      'speaks HTTP',
      (socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'),
      60_000,
      "does not speak Kafka's protocol",
    ],
    [
      'sends a short frame',
      (socket) => socket.write(Buffer.from('0000000100', 'hex')),
      60_000,
      'malformed response',
    ],
    ['hangs up', (socket) => socket.end(), 60_000, 'If it uses TLS, give --from-ca'],
  ])('a server that %s -> an error that says so', async (_, respond, connectMs, message) => {
    const server = createServer((socket) => socket.on('error', () => {}).once('data', () => respond(socket)))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => void server.close())
    await expect(
      clusterAt(`127.0.0.1:${(server.address() as AddressInfo).port}`, connectMs).refresh(),
    ).rejects.toThrow(message)
  })

  it('the leader stops during a read -> the rest comes from the new leader', async () => {
    await using brokers = await startCluster({ sockets: true })
    const client = brokers.client()
    await client.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 3 })
    const producer = client.producer()
    for (let i = 0; i < 3; i++) await producer.send({ topic: 't', value: Buffer.alloc(700_000) })
    const cluster = clusterAt(brokers.kafka.join())
    const partition = { topic: 't', partition: 0 }
    expect((await listLogOffsets(cluster, [partition])).get('t/0')).toEqual({
      startOffset: 0,
      endOffset: 3,
      highWatermark: 3,
    })
    const offsets: number[] = []
    for await (const { records } of readLog(cluster, { ...partition, from: 0, to: 3 }, cpu)) {
      if (offsets.length === 0) await brokers.stopNode(cluster.leaderOf('t', 0))
      offsets.push(...records.map(({ offset }) => offset))
    }
    expect(offsets).toEqual([0, 1, 2])
  })
})
