import { randomUUID } from 'node:crypto'
import {
  bytes,
  type Consumer,
  createClient,
  type GroupConsumer,
  type Producer,
} from '../../../dist/client/node.js'
import { type Driver, fail, type KeyedWriter, PARTITIONS, SEGMENT_BYTES, type Writer } from './driver.js'

type OnValue = (value: Uint8Array) => void

export async function connect(ports: readonly number[]): Promise<Driver> {
  const bootstrap = ports.map((port) => `ws://127.0.0.1:${port}`).join(',')
  const client = createClient({ bootstrap })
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
        Array.from({ length: partitions }, (_, partition) => producer.send({ topic, partition, value: '.' })),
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
    producer: (topic) => {
      const own = createClient({ bootstrap })
      const producer = own.producer()
      return { send: (value) => producer.send({ topic, value }), close: () => own.close() }
    },
    read: async (topic, onValue, api) => {
      if (api === 'handler') {
        const worker = client
          .topic(topic, { value: bytes() })
          .consume(randomUUID(), ({ value }) => onValue(value), { from: 'beginning' })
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
    },
    walk: async (topic, onValueLength) => {
      const consumer = client.consumer({ topic, from: 'beginning', reuseBuffers: true })
      await consumer.ready()
      walkBatches(consumer, onValueLength).catch(fail)
      return () => consumer.close()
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
