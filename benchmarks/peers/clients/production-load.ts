// Keyed JSON at a fixed rate, which three groups read. Keep it equal to `production` in kafka-client.java.
import { setTimeout as delay } from 'node:timers/promises'
import { Latencies } from '../../../dist/cli/bench/bench-stats.js'
import { type LoadSpec, scheduleSends } from '../../../dist/cli/bench/load.js'
import { type JsonTopic, PARTITIONS } from './driver.js'
import type { ClientResponse } from './protocol.js'

const GROUPS = 3
/** They bring an order to 1 kB. */
const ITEMS = 11

interface Order {
  readonly dueMs: number
  readonly customer: string
  readonly items: readonly object[]
}

/** The deadline of the request bounds the waits. @returns a function that takes one turn. */
export async function openProduction(
  topic: JsonTopic,
  name: string,
): Promise<(load: LoadSpec) => Promise<ClientResponse>> {
  let latencies = new Latencies()
  let written = PARTITIONS.length
  const groups = Array.from({ length: GROUPS }, (_, i) => ({ name: `${name}-${i}`, read: 0 }))
  const untilRead = async (): Promise<void> => {
    while (groups.some(({ read }) => read < written)) await delay(5)
    if (groups.some(({ read }) => read > written)) throw new Error('a group has read a record twice')
  }
  for (const group of groups)
    await topic.consume(group.name, (value) => {
      // Each partition begins with a 0.
      if (value !== 0) latencies.add(performance.now() - (value as Order).dueMs)
      group.read++
    })
  await untilRead()
  return async (load) => {
    latencies = new Latencies()
    const [before, startMs] = [written, performance.now()]
    for await (const { count, firstDueMs, recordIntervalMs } of scheduleSends(load))
      for (let i = 0; i < count; i++, written++) {
        const order = randomOrder(firstDueMs + i * recordIntervalMs)
        topic.send(order.customer, order)
      }
    await untilRead()
    const { p50Ms, p99Ms } = latencies.summary()!
    return { records: written - before, elapsedMs: performance.now() - startMs, p50Ms, p99Ms }
  }
}

function randomOrder(dueMs: number): Order {
  const digits = (count: number): number => Math.floor((1 + 9 * Math.random()) * 10 ** (count - 1))
  const items: object[] = []
  for (let i = 0; i < ITEMS; i++)
    items.push({
      sku: `S${digits(7)}`,
      name: `Article ${digits(4)} of the catalogue`,
      quantity: digits(1),
      cents: digits(5),
    })
  return { dueMs, customer: `customer-${digits(6)}`, items }
}
