import kafkajs, { type Kafka } from 'kafkajs'
import { addresses, COMMIT_INTERVAL_MS, type Driver, fail, type JsonTopic, loadPackage } from './driver.js'
import { gatheringSender, gatheringWriter } from './gathering-writer.js'
import type { Login } from './protocol.js'

interface Codecs {
  readonly compressionsAlgorithms: {
    readonly lz4: Record<'compressSync' | 'decompressSync', (bytes: Buffer) => Buffer>
  }
}

export async function connect(ports: readonly number[], login?: Login): Promise<Driver> {
  const kafka = new kafkajs.Kafka({
    brokers: addresses(ports),
    logLevel: kafkajs.logLevel.NOTHING,
    // The default of a second is too short for TLS with a cold JVM.
    connectionTimeout: 30_000,
    ...(login && {
      ssl: { ca: login.ca },
      sasl: { mechanism: 'scram-sha-256', username: login.user, password: login.password },
    }),
  })
  return {
    jsonTopic: (topic) => jsonTopic(kafka, topic),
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

async function jsonTopic(kafka: Kafka, topic: string): Promise<JsonTopic> {
  // kafkajs has no lz4 of its own.
  const { lz4 } = (await loadPackage<Codecs>('@platformatic/kafka')).compressionsAlgorithms
  const compression = kafkajs.CompressionTypes.LZ4
  kafkajs.CompressionCodecs[compression] = () => ({
    compress: ({ buffer }: { readonly buffer: Buffer }) => lz4.compressSync(buffer),
    decompress: lz4.decompressSync,
  })
  const producer = kafka.producer()
  await producer.connect()
  const send = gatheringSender<{ key: string; value: string }>((messages) =>
    producer.send({ topic, acks: -1, compression, messages }),
  )
  return {
    send: (key, value) => send({ key, value: JSON.stringify(value) }),
    consume: async (groupId, onValue) => {
      const consumer = kafka.consumer({ groupId })
      consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
      await consumer.connect()
      await consumer.subscribe({ topic, fromBeginning: true })
      const handled = new Map<number, string>()
      await consumer.run({
        // It would wait for a commit after every batch.
        autoCommit: false,
        eachBatch: async ({ batch }) => {
          for (const { value } of batch.messages) onValue(JSON.parse(value!.toString()))
          handled.set(batch.partition, batch.lastOffset())
        },
      })
      setInterval(() => {
        const offsets = Array.from(handled, ([partition, last]) => ({
          topic,
          partition,
          offset: String(Number(last) + 1),
        }))
        handled.clear()
        if (offsets.length > 0) consumer.commitOffsets(offsets).catch(fail)
      }, COMMIT_INTERVAL_MS)
    },
  }
}
