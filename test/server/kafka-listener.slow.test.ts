import { describe, expect, it } from 'vitest'
import { batchOf, record } from '../formats/record/batches.ts'
import { fetch, produce, startCalmCluster } from '../kafka/data/calls.ts'
import { KafkaSocket } from '../kafka/kafka-socket.ts'

describe('the Kafka port of a node', () => {
  it('of a test cluster -> breaks with a kill, and comes back at the same address', async () => {
    await using cluster = await startCalmCluster({ settings: { 'broker.disconnect.grace.ms': 50 } })
    const [address] = cluster.kafka
    await cluster.client().admin.createTopic({ name: 't', partitions: 1 })
    const kafka = await KafkaSocket.open(address!)
    await produce(kafka, 't', batchOf([record('kept')]))
    await cluster.kill(1)
    await kafka.closed
    await cluster.restart(1)
    await cluster.whenReady()
    expect(await fetch(await KafkaSocket.open(address!), 't')).toMatchObject({ highWatermark: 1 })
  })
})
