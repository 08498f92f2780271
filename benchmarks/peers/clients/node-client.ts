// The client process of every contender in Node: node-client.js DRIVER PORT... Keep its loops equal to those of kafka-client.java.
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { deferred } from '../../../dist/base/async/deferred.js'
import { BenchValues } from '../../../dist/cli/bench/bench-values.js'
import { Latencies } from '../../../dist/cli/bench/latencies.js'
import { scheduleSends } from '../../../dist/cli/bench/load.js'
import { type Driver, PARTITIONS } from './driver.js'
import type { Answer, Order } from './order.js'

const [name, ...ports] = process.argv.slice(2)
const library: { connect(ports: readonly number[]): Promise<Driver> } = await import(`./${name}.js`)
const driver = await library.connect(ports.map(Number))

async function produce(order: Order, values: BenchValues, rate: number | null): Promise<Answer> {
  const writer = driver.writer(order.topic, order.fsync)
  const startMs = performance.now()
  let records = 0
  for await (const { count, firstDueMs, recordIntervalMs } of scheduleSends({ ...order, rate })) {
    const due: Buffer[] = []
    for (let i = 0; i < count; i++)
      due.push(rate === null ? values.next() : values.nextWithSendTime(firstDueMs + i * recordIntervalMs))
    await writer.write(due)
    records += count
  }
  await writer.end()
  return { records, elapsedMs: performance.now() - startMs }
}

/** Reads the whole topic again and again until the time is up. */
async function consume(order: Order): Promise<Answer> {
  const startMs = performance.now()
  let records = 0
  do {
    const all = deferred<void>()
    let left = order.records
    const stop = await driver.read!(order.topic, (value) => {
      if (value.length === order.sizeBytes && --left === 0) all.resolve()
    })
    await all.promise
    await stop()
    records += order.records
  } while (performance.now() - startMs < order.durationMs)
  return { records, elapsedMs: performance.now() - startMs }
}

/** The deadline of the order bounds both waits. */
async function latency(order: Order, values: BenchValues): Promise<Answer> {
  const latencies = new Latencies()
  let read = 0
  const stop = await driver.read!(order.topic, (value) => {
    const dueMs = values.scheduledSendTimeMsOf(value)
    if (dueMs !== null) latencies.add(performance.now() - dueMs)
    read++
  })
  while (read < PARTITIONS.length) await delay(5)
  const sent = await produce(order, values, order.rate)
  while (read < PARTITIONS.length + sent.records) await delay(5)
  await stop()
  const { p50Ms, p99Ms } = latencies.summary()!
  return { ...sent, p50Ms, p99Ms }
}

async function carryOut(order: Order): Promise<Answer> {
  if (order.verb === 'produce') return produce(order, new BenchValues(order.sizeBytes), null)
  if (order.verb === 'latency') return latency(order, new BenchValues(order.sizeBytes))
  if (order.verb === 'consume') return consume(order)
  await driver[order.verb]!(order.topic, order.fsync)
  return { records: 0, elapsedMs: 0 }
}

for await (const line of createInterface(process.stdin))
  console.log(JSON.stringify(await carryOut(JSON.parse(line))))
process.exit(0)
