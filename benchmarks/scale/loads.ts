// The loads of the benchmark `scale`. Each creates its topic, and keeps the brokers busy until it is stopped.
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import type { Client } from '../../dist/client/node.js'
import type { Load } from './small-machines.js'

/** Divides evenly among 3, 6 and 9 brokers. */
const PARTITIONS = 36
/** Deleted records must leave the disk at once. */
const CONFIGS = { 'segment.bytes': String(16 * 1024 * 1024), 'file.delete.delay.ms': '0' } as const
/**
 * A broker has its capacity only with large batches, and the callers are divided among all producers and brokers.
 * Every other warm-up has fewer, because V8 compiles the code of a request only after many requests.
 */
const KEYED_IN_FLIGHT = { turn: 40_000, warmUp: 500 } as const
/** A broker needs about 100 readers to be saturated, and a client lets at most 512 requests wait for one broker. */
const READERS = 480
const PAGE_RECORDS = 20
const HOT_WRITE_INTERVAL_MS = 200

async function create(client: Client, name: string): Promise<void> {
  await client.admin.createTopic({ name, partitions: PARTITIONS, replicationFactor: 3, configs: CONFIGS })
}

async function deleteRecords(client: Client, topic: string): Promise<void> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => partition)
  await Promise.all(
    partitions.map((partition) => client.admin.deleteRecords({ topic, partition, before: 'end' })),
  )
}

/** Records of 1 kB without keys, as fast as the producer's buffer takes them. */
export async function bulkWrites(client: Client): Promise<Load> {
  await create(client, 'bulk')
  const [producer, record] = [client.producer(), { topic: 'bulk', value: randomBytes(1_000) }]
  return async (signal, count) => {
    const errors: Error[] = []
    const settled = (error: Error | null): void => void (error === null ? count(1) : errors.push(error))
    while (!signal.aborted && errors.length === 0)
      if (!producer.enqueue(record, settled)) await producer.writable()
    await producer.flush()
    if (errors.length > 0) throw errors[0]
    await deleteRecords(client, 'bulk')
  }
}

/** Records of 100 B with distinct keys, from callers that each await one record at a time, as the requests of a service do. */
export async function keyedWrites(client: Client, producersCount: number): Promise<Load> {
  const topic = `keyed-${producersCount}`
  await create(client, topic)
  const producers = Array.from({ length: producersCount }, () => client.producer())
  const value = randomBytes(100)
  let keys = 0
  let warmUps = 0
  return async (signal, count, isWarmUp) => {
    const callers = KEYED_IN_FLIGHT[isWarmUp && warmUps++ % 2 === 0 ? 'warmUp' : 'turn']
    const call = async (_: unknown, caller: number): Promise<void> => {
      const producer = producers[caller % producersCount]!
      for (; !signal.aborted; count(1)) await producer.send({ topic, key: `key-${keys++}`, value })
    }
    await Promise.all(Array.from({ length: callers }, call))
    await deleteRecords(client, topic)
  }
}

/** Readers of the newest records of one partition, which has three replicas and two observers. They spread over the first `replicasCount`. */
export async function hotReads(client: Client): Promise<(replicasCount: number) => Load> {
  const partition = { topic: 'hot', partition: 0 } as const
  await client.admin.createTopic({ name: 'hot', partitions: 1, replicationFactor: 3, observers: 2 })
  const { replicas } = (await client.admin.describeTopic('hot')).partitions[0]!
  const [producer, value] = [client.producer(), randomBytes(100)]
  const write = () =>
    Promise.all(Array.from({ length: PAGE_RECORDS }, () => producer.send({ ...partition, value })))
  const { token } = (await write()).at(-1)!
  return (replicasCount) => async (signal, count) => {
    const read = async (_: unknown, reader: number): Promise<void> => {
      const request = {
        ...partition,
        from: { last: PAGE_RECORDS },
        readFrom: replicas[reader % replicasCount]!,
        after: token,
      }
      for (; !signal.aborted; count(1))
        if ((await client.read(request)).records.length !== PAGE_RECORDS)
          throw new Error('a read lacks records')
    }
    const keepWriting = async (): Promise<void> => {
      while (!signal.aborted) await Promise.all([write(), delay(HOT_WRITE_INTERVAL_MS)])
    }
    await Promise.all([keepWriting(), ...Array.from({ length: READERS }, read)])
  }
}
