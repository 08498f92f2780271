// OBJ-27: the acknowledgement time of a steady producer, while the uploads of a backlog on the same broker are paused and resumed in turn.
import { setTimeout as delay } from 'node:timers/promises'
import { median } from '../cluster.js'
import { againstGoal } from '../groups/common.js'
import { fill } from '../replication.js'
import { benchmarkWithMinio, type Client, type Stage, sumOfSizes, TOPIC } from './stage.js'

const LIVE_TOPIC = 'live'
const RECORDS_PER_MS = 5
const VALUE = new Uint8Array(100)
const RATE_LIMIT = 'remote.log.manager.copy.max.bytes.per.second'
/** In MB/s; null is the broker's default. It comes last, so that the upload in flight ends soon after the pause. */
const RATE_LIMITS = [20, null]
/** A baseline this far above its best round would make any upload look harmless. */
const DISTURBED_FACTOR = 2
/** DIRECT_ONLY=1 skips the route with added latency, which halves the run. */
const IS_DIRECT_ONLY = process.env['DIRECT_ONLY'] === '1'

const FULL = { backlogBytes: 3e9, rounds: 3, windowMs: 3_000, settleMs: 1_000 }
const SMALL = { backlogBytes: 4e6, rounds: 1, windowMs: 100, settleMs: 50 }

export const benchmarkUploadLatency = benchmarkWithMinio({ brokers: 1, inMemory: true }, async (stage) => {
  const { print, client } = stage
  const { admin } = client
  const { backlogBytes, rounds, windowMs, settleMs } = stage.small ? SMALL : FULL
  print(
    `tiering-upload: p99 of ${RECORDS_PER_MS * 1_000} records/s with fsync, while their broker uploads a backlog`,
  )
  await admin.createTopic({ name: LIVE_TOPIC, partitions: 1, replicationFactor: 1 })
  const configs = { 'remote.storage.enable': 'true', 'remote.log.copy.disable': 'true' }
  await admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 1, configs })
  const pause = (isPaused: boolean): Promise<void> =>
    admin.alterConfigs({ topic: TOPIC, set: { 'remote.log.copy.disable': String(isPaused) } })
  const measureP99 = (): Promise<number> =>
    produceSteadily(client, settleMs).then(() => produceSteadily(client, windowMs))
  const results = []
  let writtenBytes = 0
  for (const route of IS_DIRECT_ONLY ? stage.routes.slice(0, 1) : stage.routes) {
    await stage.useRoute(route)
    const bytes = Math.max(0, backlogBytes - writtenBytes + (await uploadedBytes(stage)))
    await fill(client, { topic: TOPIC, bytes })
    writtenBytes += bytes
    await measureP99()
    const pausedMs: number[] = []
    const variants = RATE_LIMITS.map((limit) => ({ limit, uploadingMs: [] as number[], bytes: 0 }))
    for (let round = 0; round < rounds; round++) {
      for (const variant of variants) {
        const { limit } = variant
        const change =
          limit === null ? { delete: [RATE_LIMIT] } : { set: { [RATE_LIMIT]: String(limit * 1e6) } }
        await admin.brokers.alterConfigs({ broker: null, ...change })
        const startBytes = await uploadedBytes(stage)
        await pause(false)
        variant.uploadingMs.push(await measureP99())
        variant.bytes += (await uploadedBytes(stage)) - startBytes
      }
      if (!stage.small && (await uploadedBytes(stage)) >= writtenBytes)
        throw new Error('the backlog was uploaded before the round ended; raise backlogBytes')
      await pause(true)
      pausedMs.push(await measureP99())
    }
    print(`  +${route.latencyMs} ms: ${median(pausedMs)} ms without uploads (rounds: ${pausedMs.join(', ')})`)
    const isDisturbed = median(pausedMs) > DISTURBED_FACTOR * Math.min(...pausedMs)
    for (const { limit, uploadingMs, bytes } of variants) {
      const megabytesPerSecond = Math.round(bytes / 1e3 / rounds / (settleMs + windowMs))
      const ratio = median(uploadingMs) / median(pausedMs)
      const setting = limit === null ? 'default settings' : `a limit of ${limit} MB/s`
      const rise = isDisturbed
        ? 'the baseline was disturbed, so run it again'
        : againstGoal(100 * (ratio - 1), '% higher', { atMost: 20 })
      print(`    ${setting}: ${median(uploadingMs)} ms at ${megabytesPerSecond} MB/s; ${rise}`)
      results.push({ latencyMs: route.latencyMs, limit, uploadingMs, pausedMs, megabytesPerSecond, ratio })
    }
  }
  return { backlogBytes, results }
})

async function uploadedBytes(stage: Stage): Promise<number> {
  return sumOfSizes(await stage.dataObjects())
}

/** Resolves to the p99. Times count from when a record was due, so a stall of this process does not hide itself. */
async function produceSteadily(client: Client, durationMs: number): Promise<number> {
  const producer = client.producer()
  const record = { topic: LIVE_TOPIC, value: VALUE }
  await producer.send(record)
  // Keeping a promise for each record would lengthen this process's GC pauses, which count towards the times.
  const timesMs = new Float64Array(durationMs * RECORDS_PER_MS)
  const startMs = performance.now()
  let failure: Error | null = null
  for (let index = 0; index < timesMs.length; index++) {
    const dueMs = startMs + index / RECORDS_PER_MS
    const onSettled = (error: Error | null): void => {
      failure ??= error
      timesMs[index] = performance.now() - dueMs
    }
    while (dueMs > performance.now()) await delay(1)
    while (!producer.enqueue(record, onSettled)) await producer.writable()
  }
  await producer.flush()
  await producer.close()
  if (failure !== null) throw failure
  return Number(timesMs.sort()[Math.floor(0.99 * timesMs.length)]!.toFixed(2))
}
