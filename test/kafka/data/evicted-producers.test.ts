// A broker without memory for producers, as both protocols see it.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { KAFKA_ERRORS } from '../../../src/kafka/serving/kafka-errors.ts'
import type { TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { batchOf } from '../../io/storage/fixtures.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { produce, startCalmCluster } from './calls.ts'

let cluster: TestCluster
let client: Client

beforeAll(async () => {
  cluster = await startCalmCluster({ settings: { 'log.producer.state.bytes': 0 } })
  client = cluster.client()
})
afterAll(() => cluster.stop())

async function flood(topic: string): Promise<void> {
  for (let i = 0; i < 20; i++) {
    const producer = client.producer()
    await producer.send({ topic, value: 'other', timestampMs: 1_000 })
    await producer.close()
  }
}

describe('an evicted producer', () => {
  it('of Kafka -> its retry fails with a code that clients do not renumber, and its next batch is stored', async () => {
    await client.admin.createTopic({ name: 'kafka', partitions: 1 })
    const kafka = await KafkaSocket.open(cluster.kafka[0]!)
    const send = (sequence: number, timestampMs: number) =>
      produce(kafka, 'kafka', batchOf({ text: 'v', producer: [7, 0, sequence], timestampMs }))
    await send(0, 1_000)
    await flood('kafka')
    expect(await send(0, 1_000)).toMatchObject({
      errorCode: KAFKA_ERRORS.UNKNOWN_SERVER_ERROR,
      errorMessage: expect.stringContaining('log.producer.state.bytes'),
    })
    expect(
      await produce(
        await KafkaSocket.open(cluster.kafka[0]!),
        'kafka',
        batchOf({ text: 'v', producer: [7, 0, 1], timestampMs: 1_001 }),
      ),
    ).toMatchObject({ errorCode: 0, baseOffset: 21 })
  })

  it('of the native client, with old timestamps -> it takes a new id and stores its record once', async () => {
    await client.admin.createTopic({ name: 'native', partitions: 1 })
    const producer = client.producer()
    const send = () => producer.send({ topic: 'native', value: 'v', timestampMs: 1 })
    await send()
    await flood('native')
    expect((await send()).offset).toBe(21)
  })
})
