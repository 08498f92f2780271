// The produce, latency and consume benchmarks. They update a BenchStats, so partial results survive an error or Ctrl-C.
//
// The load is a schedule. `dueMs` is the time at which a record should be sent, and its latency counts from then.

import { setTimeout as delay } from 'node:timers/promises'
import { operand, plural } from '../../base/display.ts'
import type { OnSettled } from '../../client/common/records.ts'
import type { Consumer } from '../../client/consumer/consumer.ts'
import type { Producer } from '../../client/producer/producer.ts'
import { VltavaError } from '../../model/errors.ts'
import { readTopics } from '../records/topic-reader.ts'
import type { BenchStats } from './bench-stats.ts'
import { type BenchKeys, type BenchLimits, type BenchValues, type LoadSpec, scheduleSends } from './load.ts'

/** The latency benchmark gives up after this long without a record: records sent with acks 0 or 1 may be lost. */
const IDLE_TIMEOUT_MS = 30_000

interface WriteBenchmarkRun {
  readonly topic: string
  readonly load: LoadSpec
  readonly keys: BenchKeys
  readonly values: BenchValues
  readonly producers: readonly Producer[]
}

/** Rejects with the error of the first failed record. */
export function runProduce(run: WriteBenchmarkRun, stats: BenchStats): Promise<void> {
  return sendLoad(run, {
    stats,
    valueAt: () => run.values.next(),
    onAcknowledged: (dueMs) => stats.record(run.keys.sizeBytes + run.load.sizeBytes, dueMs),
    shouldStop: () => false,
  })
}

/**
 * Measures the time from each record's scheduled send, which its value carries, until the consumer receives it. The consumer must start at
 * the end of the topic, and is closed after the benchmark.
 */
export async function runLatency(
  run: WriteBenchmarkRun,
  consumer: Consumer,
  stats: BenchStats,
  idleTimeoutMs = IDLE_TIMEOUT_MS,
): Promise<void> {
  const { keys, values, load } = run
  let acknowledged = 0
  let activeMs = 0
  const receive = async (): Promise<void> => {
    for await (const batch of consumer.batches()) {
      for (const { value } of batch.records) {
        const dueMs = values.scheduledSendTimeMsOf(value)
        // A value without a send time was not written by this run.
        if (dueMs === null) continue
        stats.record(keys.sizeBytes + load.sizeBytes, dueMs)
        activeMs = performance.now()
      }
    }
  }
  const send = async (): Promise<void> => {
    await sendLoad(run, {
      stats,
      valueAt: (dueMs) => values.nextWithSendTime(dueMs),
      onAcknowledged: () => acknowledged++,
      shouldStop: () => consumer.isClosed,
    })
    activeMs = performance.now()
    // `stats.record` raises `stats.records`, so here that is the number of records that the consumer has received.
    while (stats.records < acknowledged && !consumer.isClosed) {
      if (performance.now() - activeMs >= idleTimeoutMs) {
        stats.failed = acknowledged - stats.records
        const detail = `${plural(stats.failed, 'record')} did not reach the consumer within ${idleTimeoutMs / 1_000} s. See "vltava topic describe ${operand(run.topic)}".`
        throw new VltavaError('REQUEST_TIMED_OUT', detail)
      }
      await delay(1)
    }
  }
  try {
    // Normally sending finishes first; receiving ends early only on an error or Ctrl-C.
    await Promise.race([receive(), send()])
  } finally {
    await consumer.close()
  }
}

/** Benchmarks reading up to the topic's current end, decoding each record as an application would. */
export async function runConsume(consumer: Consumer, limits: BenchLimits, stats: BenchStats): Promise<void> {
  const reading = readTopics([consumer], {
    from: 'beginning',
    exitAtEnd: true,
    remainingRecords: { left: limits.records },
    isOutputClosed: () => false,
    print: async (records) => {
      stats.records += records.length
      for (const { key, value } of records) stats.bytes += (key?.length ?? 0) + (value?.length ?? 0)
    },
  })
  const timeUp = Number.isFinite(limits.durationMs)
    ? [delay(limits.durationMs, undefined, { ref: false })]
    : []
  await Promise.race([reading, ...timeUp])
}

interface SendHooks {
  readonly stats: BenchStats
  readonly valueAt: (dueMs: number) => Uint8Array
  readonly onAcknowledged: (dueMs: number) => void
  readonly shouldStop: () => boolean
}

/** Sends round-robin across the producers. Ctrl-C closes them, which fails the next record and ends the loop. */
async function sendLoad(
  { topic, load, keys, producers }: WriteBenchmarkRun,
  hooks: SendHooks,
): Promise<void> {
  let firstError: VltavaError | null = null
  let nextProducer = 0
  const onSettledFor =
    (dueMs: number): OnSettled =>
    (error) => {
      if (error === null) hooks.onAcknowledged(dueMs)
      else if (error.code !== 'CLOSED') hooks.stats.failed++
      firstError ??= error
    }
  try {
    for await (const { count, firstDueMs, recordIntervalMs } of scheduleSends(load)) {
      if (firstError !== null || hooks.shouldStop()) break
      const producer = producers[nextProducer++ % producers.length]!
      // The interval is 0 if the load has no rate limit. These records then have the same due time, and can share a callback.
      const shared = recordIntervalMs === 0 ? onSettledFor(firstDueMs) : null
      for (let i = 0; i < count; i++) {
        const dueMs = firstDueMs + i * recordIntervalMs
        const record = { topic, key: keys.next(), value: hooks.valueAt(dueMs) }
        const onSettled = shared ?? onSettledFor(dueMs)
        while (!producer.enqueue(record, onSettled)) await producer.writable()
      }
    }
  } finally {
    await Promise.all(producers.map((producer) => producer.flush()))
  }
  if (firstError !== null) throw firstError
}
