import { randomUUID } from 'node:crypto'
import {
  bytes,
  type Client,
  type Consumer,
  type CreateClientOptions,
  createClient,
  type GroupConsumer,
  json,
  type Producer,
} from '../../../dist/client/node.js'
import {
  type Driver,
  fail,
  type JsonTopic,
  type KeyedWriter,
  PARTITIONS,
  SEGMENT_BYTES,
  type Writer,
} from './driver.js'
import type { Login, ReadApi } from './protocol.js'

type OnValue = (value: Uint8Array) => void

export async function connect(ports: readonly number[], login?: Login): Promise<Driver> {
  const options = clientOptions(ports, login)
  const client = createClient(options)
  /** Each topic has its own, as in the Java client, so that no scenario carries the partitions of an earlier one. */
  const producers = new Map<string, Producer>()
  return {
    create: async (topic, fsync, partitions) => {
      const configs = {
        'flush.messages': String(fsync ? 1 : Number.MAX_SAFE_INTEGER),
        // A deleted topic leaves the disk at once, and not in the turn of another contender.
        'file.delete.delay.ms': '0',
        'segment.bytes': String(SEGMENT_BYTES),
      }
      await client.admin.createTopic({ name: topic, partitions, replicationFactor: 3, configs })
      const producer = client.producer()
      producers.set(topic, producer)
      await Promise.all(
        Array.from({ length: partitions }, (_, partition) => producer.send({ topic, partition, value: '0' })),
      )
    },
    trim: async (topic) => {
      await Promise.all(
        PARTITIONS.map((partition) => client.admin.deleteRecords({ topic, partition, before: 'end' })),
      )
    },
    remove: async (topic) => {
      await producers.get(topic)?.close()
      producers.delete(topic)
      await client.admin.deleteTopic(topic)
    },
    writer: (topic) => writer(producers.get(topic)!, topic),
    keyedWriter: (topic) =>
      keyedWriter(producers.get(topic)!, topic, () => producers.set(topic, client.producer())),
    jsonTopic: async (topic) => jsonTopic(options, topic),
    producer: (topic) => {
      const own = createClient(options)
      const producer = own.producer()
      return { send: (value) => producer.send({ topic, value }), close: () => own.close() }
    },
    read: (topic, onValue, api) => read(client, topic, onValue, api),
    walk: async (topic, onValueLength) => {
      const consumer = client.consumer({ topic, from: 'beginning', reuseBuffers: true })
      await consumer.ready()
      walkBatches(consumer, onValueLength).catch(fail)
      return () => consumer.close()
    },
  }
}

async function read(
  client: Client,
  topic: string,
  onValue: OnValue,
  api: ReadApi,
): Promise<() => Promise<void>> {
  if (api === 'handler' || api === 'batch-handler') {
    const typed = client.topic(topic, { value: bytes() })
    const onBatch = (records: readonly { readonly value: Uint8Array }[]): void => {
      for (const { value } of records) onValue(value)
    }
    const worker =
      api === 'handler'
        ? typed.consume(randomUUID(), ({ value }) => onValue(value), { from: 'beginning' })
        : typed.consumeBatches(randomUUID(), onBatch, { from: 'beginning' })
    worker.done.catch(fail)
    await worker.ready()
    return () => worker.close()
  }
  if (api === 'run') {
    const member = client.consumer({ group: randomUUID(), topics: [topic], from: 'beginning' })
    member.run(({ value }) => onValue(value!)).catch(fail)
    await member.ready()
    return () => member.close()
  }
  const consumer =
    api === 'group'
      ? client.consumer({ group: randomUUID(), topics: [topic], from: 'beginning' })
      : client.consumer({ topic, from: 'beginning' })
  await consumer.ready()
  const readLoop = api === 'batches' ? readBatches : readRecords
  readLoop(consumer, onValue).catch(fail)
  return () => consumer.close()
}

function clientOptions(ports: readonly number[], login: Login | undefined): CreateClientOptions {
  const bootstrap = ports.map((port) => `${login ? 'wss' : 'ws'}://127.0.0.1:${port}`).join(',')
  if (login === undefined) return { bootstrap }
  return { bootstrap, tls: { ca: login.ca }, auth: { user: login.user, password: login.password } }
}

/** The producer and each group have their own connections, as separate services and Kafka's clients do. */
function jsonTopic(options: CreateClientOptions, name: string): JsonTopic {
  const client = createClient(options)
  const topic = client.topic(name, {
    value: json<unknown>(),
    producer: client.producer({ compression: 'lz4' }),
  })
  return {
    send: (key, value) => void topic.send(value, { key }).catch(fail),
    consume: async (group, onValue) => {
      const worker = createClient(options)
        .topic(name, { value: json<unknown>() })
        .consume(group, ({ value }) => onValue(value), { from: 'beginning' })
      worker.done.catch(fail)
      await worker.ready()
    },
  }
}

function writer(producer: Producer, topic: string): Writer {
  const settled = (error: Error | null): void => {
    if (error !== null) fail(error)
  }
  return {
    write: async (values) => {
      for (const value of values)
        while (!producer.enqueue({ topic, value }, settled)) await producer.writable()
    },
    end: () => producer.flush(),
  }
}

function keyedWriter(producer: Producer, topic: string, onClosed: () => void): KeyedWriter {
  return {
    enqueue: (key, value, onAcknowledged) =>
      producer.enqueue({ topic, key, value }, (error) => {
        if (error === null) onAcknowledged()
        else if (error.code !== 'CLOSED') fail(error)
      }),
    writable: () => producer.writable(),
    flush: () => producer.flush(),
    abort: () => producer.close({ timeoutMs: 0 }).then(onClosed),
  }
}

async function readBatches(consumer: Consumer | GroupConsumer, onValue: OnValue): Promise<void> {
  for await (const batch of consumer.batches()) for (const { value } of batch.records) onValue(value!)
}

async function readRecords(consumer: Consumer | GroupConsumer, onValue: OnValue): Promise<void> {
  for await (const { value } of consumer) onValue(value!)
}

async function walkBatches(consumer: Consumer, onValueLength: (bytes: number) => void): Promise<void> {
  for await (const batch of consumer.batches()) {
    const cursor = batch.cursor()
    while (cursor.next()) onValueLength(cursor.valueLength)
  }
}
