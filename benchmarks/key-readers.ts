// Measures a broker's CPU time while few or many readers follow one key each. The rate of writes is constant; only the number of
// readers and the share of records that have a reader change.
import { setTimeout as delay } from 'node:timers/promises'
import { type Client, createClient, type Producer } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { withReadyCluster } from './cluster.js'
import { processCpuSeconds } from './cpu-time.js'

const TOPIC = 'bench'
const VALUE = new Uint8Array(100).fill(120)
const TICKS_PER_SECOND = 50
const RECORDS_PER_TICK = 100
const MATCHES_PER_SECOND = [0, 200, 2_000]
const CONNECTIONS = 100
/** One long poll of an idle reader, so that each measurement includes one timeout for each of them. */
const MEASURED_SECONDS = 10
/** The long polls of new readers reach their full length within this time. */
const WARM_UP_SECONDS = 6
const DELIVERY_TIMEOUT_MS = 30_000

class Readers {
  count = 0
  sent = 0
  received = 0
  failure: unknown = null

  async growTo(count: number, clients: readonly Client[]): Promise<void> {
    while (this.count < count)
      await Promise.all(clients.slice(0, count - this.count).map((client) => this.#add(client)))
  }

  nextKey(): string {
    return `user-${this.sent++ % this.count}`
  }

  async whenDelivered(): Promise<void> {
    const deadlineMs = performance.now() + DELIVERY_TIMEOUT_MS
    while (this.received < this.sent && this.failure === null && performance.now() < deadlineMs)
      await delay(5)
    if (this.received !== this.sent || this.failure !== null)
      throw new Error(`the readers got ${this.received} of ${this.sent} records`, { cause: this.failure })
  }

  #add(client: Client): Promise<void> {
    const consumer = client.consumer({ topic: TOPIC, keys: [`user-${this.count++}`] })
    const read = async (): Promise<void> => {
      for await (const _ of consumer) this.received++
    }
    read().catch((error: unknown) => {
      this.failure = error
    })
    return consumer.ready()
  }
}

export function benchmarkKeyReaders({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  return withReadyCluster(1, async ({ bootstrap, nodes }) => {
    const { pid } = nodes[0]!.process!
    const writer = createClient({ bootstrap })
    const clients = Array.from({ length: small ? 2 : CONNECTIONS }, () => createClient({ bootstrap }))
    try {
      await writer.admin.createTopic({
        name: TOPIC,
        partitions: 1,
        replicationFactor: 1,
        configs: { 'key.index': 'true' },
      })
      const producer = writer.producer()
      const readers = new Readers()
      const rows: Readonly<Record<string, number>>[] = []
      for (const count of small ? [4, 40] : [100, 5_000]) {
        await readers.growTo(count, clients)
        await write(producer, readers, MATCHES_PER_SECOND.at(-1)!, small ? 0.1 : WARM_UP_SECONDS)
        for (const matchesPerSecond of MATCHES_PER_SECOND) {
          const seconds = small ? 0.1 : MEASURED_SECONDS
          const before = processCpuSeconds(pid)
          await write(producer, readers, matchesPerSecond, seconds)
          const corePercent = Math.round((1_000 * (processCpuSeconds(pid) - before)) / seconds) / 10
          print(
            `key-readers: ${count} readers, ${matchesPerSecond} of ${TICKS_PER_SECOND * RECORDS_PER_TICK} records/s match: the broker uses ${corePercent} % of a core`,
          )
          rows.push({ readers: count, matchesPerSecond, corePercent })
        }
      }
      return { rows }
    } finally {
      await Promise.all([writer, ...clients].map((client) => client.close()))
    }
  })
}

async function write(
  producer: Producer,
  readers: Readers,
  matchesPerSecond: number,
  seconds: number,
): Promise<void> {
  const startMs = performance.now()
  for (let tick = 1; tick <= seconds * TICKS_PER_SECOND; tick++) {
    const keys = Array.from({ length: RECORDS_PER_TICK }, (_, i) =>
      i < matchesPerSecond / TICKS_PER_SECOND ? readers.nextKey() : `other-${i}`,
    )
    await Promise.all(keys.map((key) => producer.send({ topic: TOPIC, key, value: VALUE })))
    await delay(Math.max(0, startMs + (1_000 * tick) / TICKS_PER_SECOND - performance.now()))
  }
  await readers.whenDelivered()
}
