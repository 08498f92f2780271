import { expect, it, onTestFinished } from 'vitest'
import { frameBatch, READABLE_FRAMES, UNREADABLE_FRAMES } from '../../formats/compression/frames.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { produce, startCalmCluster } from './calls.ts'

const INVALID_RECORD = 87

it("Produce: frames that Kafka's Java client cannot read -> INVALID_RECORD, and only the others are stored", async () => {
  const cluster = await startCalmCluster()
  onTestFinished(() => cluster.stop())
  await cluster.client().admin.createTopic({ name: 'frames', partitions: 1 })
  const kafka = await KafkaSocket.open(cluster.kafka[0]!)
  for (const [codec, name, bytes, problem] of UNREADABLE_FRAMES) {
    expect(await produce(kafka, 'frames', frameBatch(codec, bytes)), name).toMatchObject({
      errorCode: INVALID_RECORD,
      errorMessage: expect.stringContaining(problem),
    })
  }
  for (const [baseOffset, [codec, name, bytes]] of READABLE_FRAMES.entries())
    expect(await produce(kafka, 'frames', frameBatch(codec, bytes)), name).toMatchObject({
      errorCode: 0,
      baseOffset,
    })
})
