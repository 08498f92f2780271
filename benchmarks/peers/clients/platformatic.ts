import type { Readable } from 'node:stream'
import { addresses, COMMIT_INTERVAL_MS, type Driver, fail, type JsonTopic, loadPackage } from './driver.js'
import { gatheringSender, gatheringWriter } from './gathering-writer.js'
import type { Login } from './protocol.js'

interface Library {
  readonly Producer: new (
    options: object,
  ) => { send(options: object): Promise<unknown>; close(): Promise<void> }
  readonly Consumer: new (options: object) => { consume(options: object): Promise<Readable> }
}

export async function connect(ports: readonly number[], login?: Login): Promise<Driver> {
  const library = await loadPackage<Library>('@platformatic/kafka')
  const options = {
    clientId: 'bench',
    bootstrapBrokers: addresses(ports),
    timeout: 30_000,
    ...(login && {
      tls: { ca: login.ca },
      sasl: { mechanism: 'SCRAM-SHA-256', username: login.user, password: login.password },
    }),
  }
  return {
    jsonTopic: async (topic) => jsonTopic(library, options, topic),
    writer: (topic) => {
      const producer = new library.Producer(options)
      const writer = gatheringWriter({ inFlight: 2 }, (partition, values) =>
        producer.send({ acks: -1, messages: values.map((value) => ({ topic, partition, value })) }),
      )
      return { ...writer, end: () => writer.end().then(() => producer.close()) }
    },
  }
}

function jsonTopic({ Producer, Consumer }: Library, options: object, topic: string): JsonTopic {
  const producer = new Producer(options)
  const send = gatheringSender((messages) => producer.send({ acks: -1, compression: 'lz4', messages }))
  return {
    send: (key, value) => send({ topic, key: Buffer.from(key), value: Buffer.from(JSON.stringify(value)) }),
    consume: async (groupId, onValue) => {
      const consumer = new Consumer({ ...options, groupId })
      const stream = await consumer.consume({
        topics: [topic],
        mode: 'earliest',
        autocommit: COMMIT_INTERVAL_MS,
      })
      stream
        .on('error', fail)
        .on('data', ({ value }: { readonly value: Buffer }) => onValue(JSON.parse(value.toString())))
    },
  }
}
