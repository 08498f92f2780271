// Nodes on real sockets whose tail caches hold only a few messages. Every buffer is overwritten as soon as it is given up.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { seededRandom } from '../../src/base/random.ts'
import { createClient } from '../../src/client/node.ts'
import { fetchApi } from '../../src/formats/kafka-wire/apis/fetch.ts'
import { produceApi } from '../../src/formats/kafka-wire/apis/produce.ts'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../src/io/storage/partition-log/partition-log.ts'
import { partitionKey } from '../../src/model/ids.ts'
import type { ConfigSource } from '../../src/server/config-sources.ts'
import { createNodeEnvironment } from '../../src/server/node-environment.ts'
import { startBroker } from '../../src/server/start-broker.ts'
import { keyedBatch } from '../io/storage/upkeep/compaction-fixtures.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'
import { Nodes } from '../kafka/nodes.ts'
import { writeCertificates } from '../support/certificates.ts'

const MIB = 2 ** 20
const PATIENT = { timeout: 60_000, interval: 5 }
const valueFor = (index: number, sizeBytes: number): Buffer => Buffer.alloc(sizeBytes, `<${index}>`)

function temporaryDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'vltava-buffers-'))
  onTestFinished(() => rmSync(path, { recursive: true }))
  return path
}

async function startNode(flags: ConfigSource = {}) {
  const nodes = new Nodes({ hasDefaultJournal: true })
  const random = seededRandom(1)
  const state = { poisonedBytes: 0, stall: null as Promise<void> | null }
  const fileSystem = new MemoryFileSystem({
    async onOperation({ kind }) {
      if (kind === 'write') await state.stall
      for (let turns = random.below(5) === 0 ? random.below(40) : 0; turns > 0; turns--) await nextTurn()
      return undefined
    },
  })
  const environment = { ...createNodeEnvironment(nodes.log), fileSystem }
  const { receiveBuffers, memoryPool } = environment.listenerCapacity!
  const adopt = receiveBuffers.adopt.bind(receiveBuffers)
  receiveBuffers.adopt = (buffer) => {
    setImmediate(() => {
      state.poisonedBytes += new Uint8Array(buffer).fill(0xdb).length
      adopt(buffer)
    })
  }
  const server = await nodes.start({ 'log.tail.cache.bytes': MIB, ...flags }, { environment })
  onTestFinished(() => nodes.stop())
  const { registry } = server.broker!
  const logOf = (partition: number): PartitionLog =>
    registry.require(partitionKey(registry.appliedImage.topicIds.get('t')!, partition)).log
  return { server, state, memoryPool, logOf }
}

async function startAlone(tailCacheBytes: number) {
  const node = await startNode({ 'log.tail.cache.bytes': tailCacheBytes })
  const client = createClient({ bootstrap: node.server.url })
  onTestFinished(() => client.close())
  await client.admin.createTopic({ name: 't', partitions: 1 })
  const kafka = await KafkaSocket.open(node.server.kafka!)
  const produce = async (index: number, sizeBytes: number): Promise<void> => {
    const records = keyedBatch([['k', valueFor(index, sizeBytes).toString()]], Date.now())
    const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
    const { responses } = await kafka.call(produceApi, 9, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 60_000,
      topicData,
    })
    expect(responses[0]!.partitionResponses[0]).toMatchObject({ errorCode: 0, baseOffset: index })
  }
  return { ...node, produce }
}

async function contentsOf(log: PartitionLog): Promise<Buffer> {
  const range = { offset: 0, endOffset: log.logEndOffset, maxBytes: 64 * MIB, atLeastOneBatch: true }
  return Buffer.concat(await log.read(range))
}

describe('reused receive buffers', () => {
  it.each(['plain', 'TLS'])(
    '%s, slow disks and a key index -> consumers and both replicas have every byte',
    async (mode) => {
      const tls = mode === 'TLS' ? writeCertificates(temporaryDirectory()) : undefined
      const first = await startNode({ ...tls?.settings })
      const second = await startNode({
        ...tls?.settings,
        'node.id': 2,
        'process.roles': 'broker',
        'controller.quorum.voters': `1@127.0.0.1:${first.server.port}`,
      })
      const client = createClient({ bootstrap: first.server.url, ...(tls && { tls: { ca: tls.ca } }) })
      onTestFinished(() => client.close())
      await client.admin.createTopic({
        name: 't',
        partitions: 6,
        replicationFactor: 2,
        configs: { 'key.index': 'true' },
      })
      const random = seededRandom(2)
      const values = Array.from({ length: 400 }, (_, i) =>
        valueFor(i, [50, 20_000, 70_000, 200_000][random.below(4)]!),
      )
      const producer = client.producer()
      const send = async (lane: number): Promise<void> => {
        for (let i = lane; i < values.length; i += 8)
          await producer.send({ topic: 't', key: `${i}`, value: values[i]! })
      }
      const sent = Promise.all(Array.from({ length: 8 }, (_, lane) => send(lane)))
      const unseen = new Set(values.keys())
      for await (const { key, value } of client.consumer({ topic: 't', from: 'beginning' })) {
        const index = Number(Buffer.from(key!).toString())
        expect(unseen.delete(index) && values[index]!.equals(value!)).toBe(true)
        if (unseen.size === 0) break
      }
      await sent
      for (const { state, memoryPool } of [first, second]) {
        // Each node leads about half of 28 MiB, so both roles must have given up buffers.
        expect(state.poisonedBytes).toBeGreaterThan(20 * MIB)
        expect(memoryPool.bytes).toBe(0)
      }
      for (let partition = 0; partition < 6; partition++)
        expect(
          (await contentsOf(first.logOf(partition))).equals(await contentsOf(second.logOf(partition))),
        ).toBe(true)
    },
  )

  it('an unsent response and a reader that keeps its views outlast the cache -> both stay intact', async () => {
    const { server, state, produce, logOf } = await startAlone(24 * MIB)
    for (let i = 0; i < 20; i++) await produce(i, 900_000)
    const kept = await logOf(0).read({ offset: 0, endOffset: 2, maxBytes: 2 * MIB, atLeastOneBatch: true })
    const reader = await KafkaSocket.open(server.kafka!)
    reader.socket.pause()
    const topics = [
      { topic: 't', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 20 * MIB }] },
    ]
    const fetched = reader.call(fetchApi, 12, { maxWaitMs: 0, minBytes: 1, maxBytes: 20 * MIB, topics })
    await vi.waitUntil(() => reader.socket.readableLength > 0, PATIENT)
    for (let i = 20; i < 55; i++) await produce(i, 900_000)
    expect(state.poisonedBytes).toBeGreaterThan(4 * MIB)
    reader.socket.resume()
    const { records } = (await fetched).responses[0]!.partitions[0]!
    const stored = await contentsOf(logOf(0))
    for (const bytes of [records as Uint8Array, Buffer.concat(kept)]) {
      expect(bytes.length).toBeGreaterThan(1_800_000)
      expect(stored.subarray(0, bytes.length).equals(bytes)).toBe(true)
    }
  })

  it.each([
    ['the journal', 20_000],
    ['the segment', 900_000],
  ])(
    'a request times out while its write to %s stalls -> its bytes stay until they are written',
    async (_to, sizeBytes) => {
      const { server, state, produce, logOf } = await startAlone(0)
      await produce(0, 10)
      await server.directory.enableJournal()
      const stall = deferred<void>()
      state.stall = stall.promise
      const kafka = await KafkaSocket.open(server.kafka!)
      const value = valueFor(1, sizeBytes)
      // The partition that does not exist makes the request longer than one socket read.
      const partitionData = [value.toString(), 'x'.repeat(70_000)].map((text, index) => ({
        index,
        records: keyedBatch([['k', text]], Date.now()),
      }))
      await kafka.call(produceApi, 9, {
        transactionalId: null,
        acks: -1,
        timeoutMs: 1,
        topicData: [{ name: 't', partitionData }],
      })
      await nextTurn()
      // Only the copy that the cache has made and dropped may be given up by now.
      const poisonedWhileStalled = state.poisonedBytes
      stall.resolve()
      expect(poisonedWhileStalled).toBeLessThan(70_000)
      await vi.waitUntil(() => state.poisonedBytes > 70_000, PATIENT)
      expect((await contentsOf(logOf(0))).includes(value)).toBe(true)
    },
  )

  it('an embedded broker whose own client keeps the records of a remote producer -> they stay intact', async () => {
    const broker = await startBroker({
      dataDir: temporaryDirectory(),
      port: 0,
      settings: { 'log.tail.cache.bytes': MIB },
    })
    onTestFinished(() => broker.stop())
    const remote = createClient({ bootstrap: broker.url })
    onTestFinished(() => remote.close())
    await remote.admin.createTopic({ name: 't', partitions: 1 })
    const producer = remote.producer()
    const kept: Uint8Array[] = []
    const send = (): Promise<unknown> => producer.send({ topic: 't', value: valueFor(kept.length, 200_000) })
    await send()
    for await (const { value } of broker.client().consumer({ topic: 't', from: 'beginning' })) {
      if (kept.push(value!) === 30) break
      await send()
    }
    expect(kept.findIndex((value, i) => !valueFor(i, 200_000).equals(value))).toBe(-1)
  })
})
