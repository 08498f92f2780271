// The latency of sends and of transactions without a standby, and with its link up, stalled and cut.
import { Latencies } from '../../dist/cli/bench/bench-stats.js'
import type { Client } from '../../dist/client/client.js'
import type { Benchmark } from '../benchmark.js'
import { paced } from './paced.js'
import { Regions, roundedSeconds, STANDBY } from './regions.js'

const PARTITIONS = 6
const SENDS_PER_SECOND = 500
const TRANSACTIONS_PER_SECOND = 20
const VALUE = new Uint8Array(100).fill(120)

interface Percentiles {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

type Turn = Readonly<Record<'sends' | 'transactions' | 'deliveries', Percentiles>>

export const benchmarkStandbyLatency: Benchmark = ({ small, print }) =>
  Regions.run(small, async (regions) => {
    const { client } = regions
    const durationMs = small ? 500 : 20_000
    const turns: Record<string, Turn> = {}
    const measure = async (name: string): Promise<void> => {
      const turn = await runTurn(client, durationMs)
      const ageMs = await regions.pointAgeMs()
      const age = Number.isFinite(ageMs) ? `; the point is then ${roundedSeconds(ageMs)} s old` : ''
      print(`  ${name}: ${Object.entries(turn).map(text).join('; ')}${age}`)
      if (['link stalled', 'link cut'].includes(name) && ageMs < durationMs / 2)
        throw new Error('The point has moved, so some traffic bypasses the link.')
      turns[name] = turn
    }
    print(
      `standby-latency: p50 / p99 / max of ${SENDS_PER_SECOND} sends and ${TRANSACTIONS_PER_SECOND} transactions a second, for ${durationMs / 1_000} s each`,
    )
    for (const name of ['events', 'debits', 'credits'])
      await client.admin.createTopic({ name, partitions: PARTITIONS, replicationFactor: 3 })
    await runTurn(client, durationMs)
    await measure('no standby')
    await regions.addStandby()
    await measure('link up')
    await regions.setLink('stalled')
    await measure('link stalled')
    await regions.setLink('up')
    await regions.untilPoint()
    await regions.setLink('cut')
    await measure('link cut')
    if (small) return turns
    // The same turn as the first shows how much the machine drifts.
    await regions.kill([STANDBY])
    await client.admin.standbys.remove({ nodeId: STANDBY })
    await measure('no standby again')
    return turns
  })

async function runTurn(client: Client, durationMs: number): Promise<Turn> {
  const [sends, transactions, deliveries] = [new Latencies(), new Latencies(), new Latencies()]
  // A commit resolves before its markers are written, so a cut that holds them shows only in the deliveries.
  const consumer = client.consumer({ topic: 'credits', from: 'end' })
  await consumer.ready()
  const consume = async (): Promise<void> => {
    let remaining = (TRANSACTIONS_PER_SECOND * durationMs) / 1_000
    for await (const { value } of consumer) {
      deliveries.add(performance.now() - Number(new TextDecoder().decode(value!)))
      if (--remaining === 0) break
    }
  }
  const producer = client.producer()
  await Promise.all([
    consume(),
    paced({ perSecond: SENDS_PER_SECOND, durationMs }, async (i, dueMs) => {
      await producer.send({ topic: 'events', partition: i % PARTITIONS, value: VALUE })
      sends.add(performance.now() - dueMs)
    }),
    paced({ perSecond: TRANSACTIONS_PER_SECOND, durationMs }, async (i, dueMs) => {
      await client.transaction(async (tx) => {
        const record = { partition: i % PARTITIONS, value: String(dueMs) }
        await Promise.all(['debits', 'credits'].map((topic) => tx.send({ topic, ...record })))
      })
      transactions.add(performance.now() - dueMs)
    }),
  ])
  await Promise.all([producer.close(), consumer.close()])
  return {
    sends: percentiles(sends),
    transactions: percentiles(transactions),
    deliveries: percentiles(deliveries),
  }
}

function percentiles(latencies: Latencies): Percentiles {
  const { p50Ms, p99Ms, maxMs } = latencies.summary()!
  return { p50Ms, p99Ms, maxMs }
}

function text([name, { p50Ms, p99Ms, maxMs }]: [string, Percentiles]): string {
  return `${name} ${[p50Ms, p99Ms, maxMs].map((ms) => ms.toFixed(1)).join(' / ')} ms`
}
