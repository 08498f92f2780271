// Read buffers are used again once a socket has sent them, in both protocols.
import { expect, it, onTestFinished, vi } from 'vitest'
import { createClient } from '../../../src/client/node.ts'
import { fetchApi } from '../../../src/kafka-wire/apis/fetch.ts'
import { visitRecords } from '../../../src/record/batch-reader.ts'
import { KafkaSocket } from '../../kafka/kafka-socket.ts'
import { Nodes } from '../../kafka/nodes.ts'

const MIB = 1024 * 1024
const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7]
const RECORDS = 4
const valueAt = (partition: number, offset: number): Buffer =>
  Buffer.alloc(900_000, partition * RECORDS + offset)

it('a response waits in a socket while others read from files -> everybody gets the right bytes', async () => {
  const nodes = new Nodes()
  const server = await nodes.start({
    'log.tail.cache.bytes': 8 * MIB,
    'queued.max.response.bytes': 128 * MIB,
  })
  const client = createClient({ bootstrap: `127.0.0.1:${server.port}` })
  const kafka = await KafkaSocket.open(server.kafka!)
  onTestFinished(async () => {
    kafka.close()
    await client.close()
    await nodes.stop()
  })
  await client.admin.createTopic({ name: 't', partitions: PARTITIONS.length })
  const producer = client.producer()
  for (let offset = 0; offset < RECORDS; offset++)
    for (const partition of PARTITIONS)
      await producer.send({ topic: 't', partition, value: valueAt(partition, offset) })
  const recycle = vi.spyOn(server.broker!.services.directory.readBuffers, 'recycle')

  kafka.socket.pause()
  const partitions = PARTITIONS.map((partition) => ({ partition, partitionMaxBytes: MIB }))
  const stalled = kafka.call(fetchApi, 12, {
    minBytes: 1,
    maxWaitMs: 500,
    topics: [{ topic: 't', partitions }],
  })
  const matches: boolean[] = []
  for await (const { partition, offset, value } of client.consumer({ topic: 't', from: 'beginning' }))
    if (matches.push(valueAt(partition, offset).equals(value!)) === PARTITIONS.length * RECORDS) break
  kafka.socket.resume()
  for (const { partitionIndex, records } of (await stalled).responses[0]!.partitions)
    visitRecords(records, (record) => matches.push(valueAt(partitionIndex, 0).equals(record.value()!)))

  expect(matches).toEqual(Array.from({ length: PARTITIONS.length * (RECORDS + 1) }, () => true))
  expect(recycle).toHaveBeenCalled()
}, 60_000)
