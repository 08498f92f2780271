import { expect, it } from 'vitest'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { lines, startStage } from '../../support/stage.ts'

it.each<Record<string, string>>([
  { 'max.message.bytes': '1024', 'segment.bytes': '1024' },
  { 'compression.type': 'lz4', 'message.timestamp.type': 'LogAppendTime' },
])(
  'a backlog with acks=1: %o and a disk that is full at first -> each record is at the offset of its receipt',
  async (configs) => {
    const stage = await startStage({ seed: 1, nodes: 1, voters: 1 })
    const node = stage.node(1)
    const client = stage.newClient()
    await stage.done(client.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1, configs }))
    const topic = await stage.findTopic('t')
    const producer = client.producer({ acks: 1, batchBytes: 1024 })
    const values = lines('v', 100).map((value) => value.padEnd(200))
    node.disk.faults = { ...HEALTHY_DISK, full: true }
    const sent = Promise.all(values.map((value) => producer.send({ topic: 't', partition: 0, value })))
    await stage.pass(100)
    expect(producer.health().bufferedRecords).toBe(values.length)
    node.disk.faults = HEALTHY_DISK
    const receipts = await stage.done(sent, 60_000)
    expect(receipts.map(({ offset }) => offset)).toEqual(values.map((_, i) => i))
    expect(await topic.readAll()).toEqual(values)
  },
)
