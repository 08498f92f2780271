// The client process of every contender in Node: node-client.js DRIVER PORT,... [LOGIN_FILE].
// Keep its loops equal to those of kafka-client.java.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import { deferred } from '../../../dist/base/async/promises.js'
import { Latencies } from '../../../dist/cli/bench/bench-stats.js'
import { BenchValues, scheduleSends } from '../../../dist/cli/bench/load.js'
import { type AwaitedProducer, type Driver, PARTITIONS } from './driver.js'
import { sendKeyed } from './keyed-load.js'
import { openProduction } from './production-load.js'
import type { ClientRequest, ClientResponse, Login } from './protocol.js'

const [name, ports, loginFile] = process.argv.slice(2)
const library: { connect(ports: readonly number[], login?: Login): Promise<Driver> } = await import(
  `./${name}.js`
)
const login = loginFile === undefined ? undefined : JSON.parse(readFileSync(loginFile, 'utf8'))
const driver = await library.connect(ports!.split(',').map(Number), login)
/** By topic. These stay open from turn to turn, until their topic is removed. */
const tails = new Map<string, Tail>()
const awaitedProducers = new Map<string, readonly AwaitedProducer[]>()
const productions = new Map<string, (request: ClientRequest) => Promise<ClientResponse>>()

interface Tail {
  onValue: (value: Uint8Array) => void
  stop: () => Promise<void>
}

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
    records += left
    await all.promise
    elapsedMs += performance.now() - startMs
    await stop()
  } while (performance.now() < endMs)
  return { records, elapsedMs }
}

/** Resolves when the consumer has read the first record of each partition. */
async function openTail(topic: string): Promise<Tail> {
  let read = 0
  const tail: Tail = { onValue: () => read++, stop: async () => {} }
  tail.stop = await driver.read!(topic, (value) => tail.onValue(value), 'batches')
  while (read < PARTITIONS.length) await delay(5)
  tails.set(topic, tail)
  return tail
}

/** The deadline of the request bounds the waits. */
async function latency(request: ClientRequest, values: BenchValues): Promise<ClientResponse> {
  const tail = tails.get(request.topic) ?? (await openTail(request.topic))
  const latencies = new Latencies()
  let read = 0
  tail.onValue = (value) => {
    const dueMs = values.scheduledSendTimeMsOf(value)
    if (dueMs !== null) latencies.add(performance.now() - dueMs)
    read++
  }
  const sent = await produce(request, values, request.rate)
  while (read < sent.records) await delay(5)
  const { p50Ms, p99Ms } = latencies.summary()!
  return { ...sent, p50Ms, p99Ms }
}

async function openProducers(
  request: ClientRequest,
  values: BenchValues,
): Promise<readonly AwaitedProducer[]> {
  const producers = Array.from({ length: request.producers }, () => driver.producer!(request.topic))
  // Connecting to the leaders does not count.
  await Promise.all(
    producers.map(async (producer) => {
      for (const _ of PARTITIONS) await producer.send(values.next())
    }),
  )
  awaitedProducers.set(request.topic, producers)
  return producers
}

/** Each producer sends its next record when the last one is acknowledged. */
async function awaited(request: ClientRequest, values: BenchValues): Promise<ClientResponse> {
  const producers = awaitedProducers.get(request.topic) ?? (await openProducers(request, values))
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
  const { p50Ms, p99Ms } = latencies.summary()!
  return { records, elapsedMs, p50Ms, p99Ms }
}

async function production(request: ClientRequest): Promise<ClientResponse> {
  const { topic } = request
  if (!productions.has(topic))
    productions.set(topic, await openProduction(await driver.jsonTopic!(topic), topic))
  return productions.get(topic)!(request)
}

function create({ topic, fsync, partitions }: ClientRequest): Promise<void> {
  return driver.create!(topic, fsync, partitions)
}

function trim(request: ClientRequest): Promise<void> {
  return driver.trim?.(request.topic) ?? remove(request).then(() => create(request))
}

async function remove({ topic }: ClientRequest): Promise<void> {
  await tails.get(topic)?.stop()
  await Promise.all((awaitedProducers.get(topic) ?? []).map((producer) => producer.close()))
  tails.delete(topic)
  awaitedProducers.delete(topic)
  await driver.remove!(topic)
}

async function execute(request: ClientRequest): Promise<ClientResponse> {
  if (request.verb === 'produce') return produce(request, new BenchValues(request.sizeBytes), null)
  if (request.verb === 'latency') return latency(request, new BenchValues(request.sizeBytes))
  if (request.verb === 'awaited') return awaited(request, new BenchValues(request.sizeBytes))
  if (request.verb === 'keyed')
    return sendKeyed(driver.keyedWriter!(request.topic), request, AbortSignal.timeout(request.durationMs))
  if (request.verb === 'consume') return consume(request)
  if (request.verb === 'production') return production(request)
  await { create, trim, remove }[request.verb](request)
  return { records: 0, elapsedMs: 0 }
}

for await (const line of createInterface(process.stdin))
  console.log(JSON.stringify(await execute(JSON.parse(line))))
process.exit(0)
