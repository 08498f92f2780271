// Read buffers are used again once a socket has sent them, in both protocols.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createClient } from '../../../src/client/node.ts'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { visitRecords } from '../../../src/formats/record/batch-reader.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { Nodes } from '../../kafka/nodes.ts'

const MIB = 1024 * 1024
const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7]
const RECORDS = 4
const valueAt = (partition: number, offset: number): Buffer =>
  Buffer.alloc(900_000, partition * RECORDS + offset)

it.each(['files', 'objects'])(
  'a response waits in a socket while others read from %s -> everybody gets the right bytes',
  async (source) => {
    const store = mkdtempSync(join(tmpdir(), 'vltava-store-'))
    const nodes = new Nodes()
    const server = await nodes.start({
      'log.tail.cache.bytes': 8 * MIB,
      'queued.max.response.bytes': 128 * MIB,
      'remote.storage.url': pathToFileURL(store).href,
      'remote.log.cache.bytes': 64 * MIB,
      'remote.log.upload.interval.ms': 0,
      'remote.log.manager.task.interval.ms': 100,
    })
    const client = createClient({ bootstrap: `127.0.0.1:${server.port}` })
    const kafka = await KafkaSocket.open(server.kafka!)
    onTestFinished(async () => {
      kafka.close()
      await client.close()
      await nodes.stop()
      rmSync(store, { recursive: true })
    })
    await client.admin.createTopic({ name: 't', partitions: PARTITIONS.length })
    const producer = client.producer()
    for (let offset = 0; offset < RECORDS; offset++)
      for (const partition of PARTITIONS)
        await producer.send({ topic: 't', partition, value: valueAt(partition, offset) })
    const { directory, registry } = server.broker!
    const recycle = vi.spyOn(directory.readBuffers, 'recycle')
    const consume = async (): Promise<boolean[]> => {
      const matches: boolean[] = []
      for await (const { partition, offset, value } of client.consumer({ topic: 't', from: 'beginning' }))
        if (matches.push(valueAt(partition, offset).equals(value!)) === PARTITIONS.length * RECORDS) break
      return matches
    }
    if (source === 'objects') {
      await client.admin.alterConfigs({
        topic: 't',
        set: { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' },
      })
      const emptied = () =>
        [...registry.hostedPartitions].filter(({ log }) => log.localLogStartOffset === RECORDS).length
      await vi.waitUntil(() => emptied() === PARTITIONS.length, 50_000)
      // Nothing but the uploads has read so far.
      expect(recycle).toHaveBeenCalled()
      // Fills the cache, so that one fetch gets a batch of every partition.
      expect(await consume()).not.toContain(false)
      recycle.mockClear()
    }

    kafka.socket.pause()
    const partitions = PARTITIONS.map((partition) => ({ partition, partitionMaxBytes: MIB }))
    const stalled = kafka.call(fetchApi, 12, {
      minBytes: 1,
      maxWaitMs: 500,
      topics: [{ topic: 't', partitions }],
    })
    const matches = await consume()
    kafka.socket.resume()
    for (const { partitionIndex, records } of (await stalled).responses[0]!.partitions)
      visitRecords(records, (record) => matches.push(valueAt(partitionIndex, 0).equals(record.value()!)))

    expect(matches).toEqual(Array.from({ length: PARTITIONS.length * (RECORDS + 1) }, () => true))
    expect(recycle).toHaveBeenCalled()
  },
)
