// The client process of every contender in Node: node-client.js DRIVER PORT... Keep its loops equal to those of kafka-client.java.
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { deferred } from '../../../dist/base/async/deferred.js'
import { BenchValues } from '../../../dist/cli/bench/bench-values.js'
import { Latencies } from '../../../dist/cli/bench/latencies.js'
import { scheduleSends } from '../../../dist/cli/bench/load.js'
import { type Driver, PARTITIONS } from './driver.js'
import { sendKeyed } from './keyed-load.js'
import type { ClientRequest, ClientResponse } from './protocol.js'

const [name, ...ports] = process.argv.slice(2)
const library: { connect(ports: readonly number[]): Promise<Driver> } = await import(`./${name}.js`)
const driver = await library.connect(ports.map(Number))

async function produce(
  request: ClientRequest,
  values: BenchValues,
  rate: number | null,
): Promise<ClientResponse> {
  const writer = driver.writer(request.topic, request.fsync)
  const startMs = performance.now()
  let records = 0
  for await (const { count, firstDueMs, recordIntervalMs } of scheduleSends({ ...request, rate })) {
    const due: Buffer[] = []
    for (let i = 0; i < count; i++)
      due.push(rate === null ? values.next() : values.nextWithSendTime(firstDueMs + i * recordIntervalMs))
    await writer.write(due)
    records += count
  }
  await writer.end()
  return { records, elapsedMs: performance.now() - startMs }
}

/** Reads the whole topic again and again until the time is up. Opening and closing a consumer do not count, as in Java. */
async function consume(request: ClientRequest): Promise<ClientResponse> {
  const endMs = performance.now() + request.durationMs
  let records = 0
  let elapsedMs = 0
  do {
    const all = deferred<void>()
    let left = request.records
    const onValueLength = (bytes: number): void => {
      if (bytes === request.sizeBytes && --left === 0) all.resolve()
    }
    const stop =
      request.readApi === 'cursor'
        ? await driver.walk!(request.topic, onValueLength)
        : await driver.read!(request.topic, (value) => onValueLength(value.length), request.readApi)
    const startMs = performance.now()
    await all.promise
    elapsedMs += performance.now() - startMs
    await stop()
    records += request.records
  } while (performance.now() < endMs)
  return { records, elapsedMs }
}

/** The deadline of the request bounds both waits. */
async function latency(request: ClientRequest, values: BenchValues): Promise<ClientResponse> {
  const latencies = new Latencies()
  let read = 0
  const stop = await driver.read!(
    request.topic,
    (value) => {
      const dueMs = values.scheduledSendTimeMsOf(value)
      if (dueMs !== null) latencies.add(performance.now() - dueMs)
      read++
    },
    'batches',
  )
  while (read < PARTITIONS.length) await delay(5)
  const sent = await produce(request, values, request.rate)
  while (read < PARTITIONS.length + sent.records) await delay(5)
  await stop()
  const { p50Ms, p99Ms } = latencies.summary()!
  return { ...sent, p50Ms, p99Ms }
}

/** Each producer sends its next record when the last one is acknowledged. */
async function awaited(request: ClientRequest, values: BenchValues): Promise<ClientResponse> {
  const producers = Array.from({ length: request.producers }, () => driver.producer!(request.topic))
  // Connecting to the leaders does not count.
  await Promise.all(
    producers.map(async (producer) => {
      for (const _ of PARTITIONS) await producer.send(values.next())
    }),
  )
  const latencies = new Latencies()
  const startMs = performance.now()
  let records = 0
  await Promise.all(
    producers.map(async (producer) => {
      for (
        let sentMs = performance.now();
        records < request.records && sentMs - startMs < request.durationMs;
      ) {
        records++
        await producer.send(values.next())
        const nowMs = performance.now()
        latencies.add(nowMs - sentMs)
        sentMs = nowMs
      }
    }),
  )
  const elapsedMs = performance.now() - startMs
  await Promise.all(producers.map((producer) => producer.close()))
  const { p50Ms, p99Ms } = latencies.summary()!
  return { records, elapsedMs, p50Ms, p99Ms }
}

async function execute(request: ClientRequest): Promise<ClientResponse> {
  if (request.verb === 'produce') return produce(request, new BenchValues(request.sizeBytes), null)
  if (request.verb === 'latency') return latency(request, new BenchValues(request.sizeBytes))
  if (request.verb === 'awaited') return awaited(request, new BenchValues(request.sizeBytes))
  if (request.verb === 'keyed')
    return sendKeyed(driver.keyedWriter!(request.topic), request, AbortSignal.timeout(request.durationMs))
  if (request.verb === 'consume') return consume(request)
  await driver[request.verb]!(request.topic, request.fsync, request.partitions)
  return { records: 0, elapsedMs: 0 }
}

for await (const line of createInterface(process.stdin))
  console.log(JSON.stringify(await execute(JSON.parse(line))))
process.exit(0)
