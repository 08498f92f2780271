import kafkajs from 'kafkajs'
import { addresses, type Driver } from './driver.js'
import { gatheringWriter } from './gathering-writer.js'

export async function connect(ports: readonly number[]): Promise<Driver> {
  const kafka = new kafkajs.Kafka({ brokers: addresses(ports), logLevel: kafkajs.logLevel.NOTHING })
  return {
    writer: (topic) => {
      // A producer keeps requesting the metadata of its earlier topics, which are deleted.
      const producer = kafka.producer()
      const connected = producer.connect()
      const writer = gatheringWriter({ inFlight: 2 }, async (partition, values) => {
        await connected
        await producer.send({ topic, acks: -1, messages: values.map((value) => ({ partition, value })) })
      })
      return { ...writer, end: () => writer.end().then(() => producer.disconnect()) }
    },
  }
}
