import { expect, it } from 'vitest'
import { fetch } from '../../../src/formats/protocol/fetch.ts'
import { baseOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { offsetAfter } from '../../../src/io/storage/segment/tail-cache.ts'
import { startStage } from '../../support/stage.ts'

const PARTITIONS = Array.from({ length: 100 }, (_, partition) => partition)
const CONSUMERS = 50
const RECORDS = 4
const VALUE = new Uint8Array(10_000)
const CACHE_BYTES = 2 ** 20
const RESPONSE_BYTES = 100_000
const PARTITION_BYTES = 25_000

it('OBJ-13: 50 consumers of 100 cold partitions, four times the cache -> all finish within every limit', async () => {
  const settings = {
    'remote.storage.url': 'memory://store',
    'remote.log.upload.interval.ms': 0,
    'remote.log.cache.bytes': CACHE_BYTES,
  }
  const stage = await startStage({ seed: 1, nodes: 1, settings })
  const node = stage.node(1)
  const client = stage.newClient()
  const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }
  await stage.done(client.admin.createTopic({ name: 'cold', partitions: PARTITIONS.length, configs }))
  const producer = client.producer()
  for (let i = 0; i < RECORDS; i++)
    await stage.done(
      Promise.all(PARTITIONS.map((partition) => producer.send({ topic: 'cold', partition, value: VALUE }))),
    )
  const broker = node.server!.broker!
  const hosted = [...broker.registry.hostedPartitions]
  await stage.until(() => hosted.every(({ log }) => log.localLogStartOffset === RECORDS))
  Object.assign(stage.cluster.buckets.get('store').faults, { delayMs: 20, jitterMs: 50 })

  const connection = await stage.done(broker.peers.connect(1))
  const position = {
    topicId: hosted[0]!.topicId,
    currentLeaderEpoch: -1,
    lastFetchedEpoch: -1,
    fromReplica: false,
    isolation: 'read_committed',
    maxBytes: PARTITION_BYTES,
  } as const
  const limits = { maxWaitMs: 500, minBytes: 1, maxBytes: RESPONSE_BYTES, session: null, forgotten: [] }
  const consume = async (first: number): Promise<void> => {
    let partitions = PARTITIONS.slice(0, 10).map((i) => ({
      ...position,
      partition: (first + i) % PARTITIONS.length,
      fetchOffset: 0,
    }))
    while (partitions.length > 0) {
      const { body, payload } = await connection.request(
        fetch,
        { ...limits, partitions },
        { timeoutMs: 5_000 },
      )
      expect(payload.length).toBeLessThanOrEqual(RESPONSE_BYTES)
      expect(broker.remote.memory().remote_reads!.usedBytes).toBeLessThanOrEqual(CACHE_BYTES)
      let at = 0
      for (const [i, { error, batchesBytes }] of body.partitions.entries()) {
        expect(error).toBeNull()
        if (batchesBytes === 0) continue
        expect(batchesBytes).toBeLessThanOrEqual(PARTITION_BYTES)
        expect(baseOffsetOf(payload, at)).toBe(partitions[i]!.fetchOffset)
        partitions[i]!.fetchOffset = offsetAfter([payload.subarray(at, at + batchesBytes)])
        at += batchesBytes
      }
      partitions = partitions.filter(({ fetchOffset }) => fetchOffset < RECORDS)
    }
  }
  await stage.done(Promise.all(Array.from({ length: CONSUMERS }, (_, i) => consume(2 * i))))
  expect(stage.failures).toEqual([])
})
