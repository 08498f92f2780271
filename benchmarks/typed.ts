// Measures what typed topics cost beside hand-written JSON on the plain client. Each round runs both ways, in alternating order.
import { z } from 'zod'
import { type Client, createClient, json, type Producer, type Topic } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median, withReadyCluster } from './cluster.js'

const TARGET_PERCENT = 10
/** How many records are sent before the caller awaits them together. */
const WINDOW_RECORDS = 5_000

const Order = z.object({
  id: z.number(),
  customer: z.string(),
  currency: z.string(),
  items: z.array(z.object({ sku: z.string(), quantity: z.number(), cents: z.number() })),
})
type Order = z.infer<typeof Order>

const WINDOW: readonly Order[] = Array.from({ length: WINDOW_RECORDS }, (_, id) => ({
  id,
  customer: `customer-${id % 1_000}`,
  currency: 'EUR',
  items: [{ sku: `sku-${id % 97}`, quantity: 1 + (id % 3), cents: 100 + id }],
}))

interface Setup {
  readonly client: Client
  readonly producer: Producer
  readonly topic: Topic<Order>
  readonly records: number
  /** The validation of the hand-written side. */
  readonly check: (value: unknown) => Order
}

type Run = (setup: Setup, group: string) => Promise<void>

const utf8 = new TextDecoder()
const textOf = (bytes: Uint8Array | null): string => utf8.decode(bytes!)

async function inWindows({ records }: Setup, send: () => Promise<unknown>): Promise<void> {
  for (let sent = 0; sent < records; sent += WINDOW_RECORDS) await send()
}

const sendPlain: Run = (setup) => {
  const { producer, topic, check } = setup
  const send = (order: Order): Promise<unknown> =>
    producer.send({ topic: topic.name, key: order.customer, value: JSON.stringify(check(order)) })
  return inWindows(setup, () => Promise.all(WINDOW.map(send)))
}

/** Returns a function that checks each record, and says whether it was the last. */
function counter(records: number): (key: string | null, value: Order) => boolean {
  let count = 0
  return (key, value) => {
    if (key !== value.customer) throw new Error(`the key ${key} does not match its order`)
    return ++count === records
  }
}

const WORKLOADS: Readonly<Record<string, { readonly plain: Run; readonly typed: Run }>> = {
  send: {
    plain: sendPlain,
    typed: (setup) =>
      inWindows(setup, () =>
        Promise.all(WINDOW.map((order) => setup.topic.send(order, { key: order.customer }))),
      ),
  },
  sendAll: {
    plain: sendPlain,
    typed: (setup) =>
      inWindows(setup, () => setup.topic.sendAll(WINDOW.map((value) => ({ value, key: value.customer })))),
  },
  records: {
    plain: async ({ client, topic, records, check }) => {
      const isLast = counter(records)
      await using consumer = client.consumer({ topic: topic.name, from: 'beginning' })
      for await (const { key, value } of consumer)
        if (isLast(textOf(key), check(JSON.parse(textOf(value))))) break
    },
    typed: async ({ topic, records }) => {
      const isLast = counter(records)
      for await (const { key, value } of topic.records({ from: 'beginning' })) if (isLast(key, value)) break
    },
  },
  consume: {
    plain: async ({ client, topic, records, check }, group) => {
      const isLast = counter(records)
      const finished = new AbortController()
      const consumer = client.consumer({
        group,
        topics: [topic.name],
        from: 'beginning',
        signal: finished.signal,
      })
      await consumer.run(({ key, value }) => {
        if (isLast(textOf(key), check(JSON.parse(textOf(value))))) finished.abort()
      })
    },
    typed: async ({ topic, records }, group) => {
      const isLast = counter(records)
      const finished = new AbortController()
      const handler = ({ key, value }: { key: string | null; value: Order }): void => {
        if (isLast(key, value)) finished.abort()
      }
      const worker = topic.consume(group, handler, {
        from: 'beginning',
        onError: console.error,
        signal: finished.signal,
      })
      await worker.done
    },
  },
}

interface Cost {
  readonly wallMs: number
  readonly cpuMs: number
}

async function measure(run: () => Promise<void>): Promise<Cost> {
  const [startMs, startCpu] = [performance.now(), process.cpuUsage()]
  await run()
  const { user, system } = process.cpuUsage(startCpu)
  return { wallMs: performance.now() - startMs, cpuMs: (user + system) / 1_000 }
}

/** The costs are medians of the ratios within a round, which cancels most of the machine's drift. */
async function compare(
  setup: Setup,
  workload: string,
  rounds: number,
): Promise<Readonly<Record<string, number>>> {
  const costs = { plain: [] as Cost[], typed: [] as Cost[] }
  for (let round = 0; round <= rounds; round++) {
    for (const side of round % 2 === 0 ? (['plain', 'typed'] as const) : (['typed', 'plain'] as const)) {
      const cost = await measure(() =>
        WORKLOADS[workload]![side](setup, `${setup.topic.name}-${side}-${round}`),
      )
      // The first round warms up.
      if (round > 0) costs[side].push(cost)
    }
  }
  const rate = (side: readonly Cost[]): number =>
    Math.round((setup.records * 1_000) / median(side.map(({ wallMs }) => wallMs)))
  const percent = (of: keyof Cost): number =>
    Math.round((median(costs.typed.map((typed, round) => typed[of] / costs.plain[round]![of])) - 1) * 100)
  return {
    plainRate: rate(costs.plain),
    typedRate: rate(costs.typed),
    timePercent: percent('wallMs'),
    cpuPercent: percent('cpuMs'),
  }
}

export function benchmarkTyped({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const { records, rounds } = small
    ? { records: WINDOW_RECORDS, rounds: 1 }
    : { records: 200_000, rounds: 11 }
  return withReadyCluster(1, async (cluster) => {
    await using client = createClient({ bootstrap: cluster.bootstrap })
    const producer = client.producer()
    const results: Record<string, unknown> = { records, rounds }
    const codecs = [
      { name: 'unchecked', value: json<Order>(), check: (value: unknown) => value as Order },
      { name: 'zod', value: json(Order), check: (value: unknown) => Order.parse(value) },
    ]
    for (const { name, value, check } of codecs) {
      const topic = client.topic(name, { value })
      await topic.create({ partitions: 6 })
      for (const workload of Object.keys(WORKLOADS)) {
        const result = await compare({ client, producer, topic, records, check }, workload, rounds)
        results[`${name}-${workload}`] = result
        print(
          `typed: ${workload}, ${name}: ${result['typedRate']!.toLocaleString('en-US')} records/s, by hand ${result['plainRate']!.toLocaleString('en-US')}; ` +
            `costs ${result['timePercent']} % in time and ${result['cpuPercent']} % in the client's CPU (target: at most ${TARGET_PERCENT} %)`,
        )
      }
    }
    return results
  })
}
