// Soak test: appends at a steady rate for minutes while old segments are deleted. Memory and open files must not grow.
import { readdirSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { PartitionLog } from '../dist/io/storage/partition-log/partition-log.js'
import type { BenchmarkOptions } from './benchmark.js'
import {
  countingFileSystem,
  MEBIBYTE,
  makeBatches,
  openBenchLog,
  round,
  withDirectory,
} from './storage-fixtures.js'

const BATCH_BYTES = 64 * 1024
const BYTES_PER_SECOND = 50e6
const MINUTES = Number(process.env['BENCH_MINUTES'] ?? 2)
const STEP_MS = 20
const SAMPLE_MS = 1_000
/** The segment size, and the number of segments retained. */
const SEGMENT_BYTES = 32 * MEBIBYTE
const KEPT_SEGMENTS = 4

interface Sample {
  readonly minutes: number
  readonly rssMebibytes: number
  readonly files: number
}

export async function benchmarkSteady(options: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const durationMs = options.small ? 3_000 : MINUTES * 60_000
  return withDirectory(async (path) => {
    const settings = { segmentBytes: options.small ? 4 * MEBIBYTE : SEGMENT_BYTES }
    const { fileSystem } = countingFileSystem()
    const { log, close } = await openBenchLog({ fileSystem, path, settings })
    const { samples, megabytes } = await run(log, durationMs)
    await close()
    // Skip the first third, which warms up caches and the JIT.
    const settled = samples.slice(Math.floor(samples.length / 3))
    const rssSlope = round(
      slopePerMinute(settled, ({ rssMebibytes }) => rssMebibytes),
      2,
    )
    const filesSlope = round(
      slopePerMinute(settled, ({ files }) => files),
      2,
    )
    const { rssMebibytes, files } = samples.at(-1)!
    const seconds = round(durationMs / 1_000, 0)
    options.print(
      `storage-steady: ${round(megabytes / seconds, 1)} MB/s for ${seconds} s, ${KEPT_SEGMENTS} segments kept; RSS ${rssMebibytes} MiB, ` +
        `${rssSlope} MiB a minute; ${files} open files, ${filesSlope} a minute`,
    )
    return {
      seconds,
      megabytesPerSecond: megabytes / seconds,
      rssMebibytes,
      rssSlope,
      files,
      filesSlope,
    }
  })
}

async function run(
  log: PartitionLog,
  durationMs: number,
): Promise<{ readonly samples: readonly Sample[]; readonly megabytes: number }> {
  const [batch] = makeBatches(1, BATCH_BYTES)
  const samples: Sample[] = []
  const startMs = performance.now()
  let bytes = 0
  let sampledMs = 0
  for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs = performance.now() - startMs) {
    const waiting: Promise<unknown>[] = []
    while (bytes < (BYTES_PER_SECOND * elapsedMs) / 1_000) {
      waiting.push(log.appendAsLeader(batch!.slice(), 1).written)
      bytes += batch!.length
      if (waiting.length >= 64) break
    }
    await Promise.all(waiting)
    if (elapsedMs - sampledMs >= SAMPLE_MS) {
      sampledMs = elapsedMs
      await log.deleteRecordsBefore(retainedStartOffset(log))
      const rssMebibytes = Math.round(process.memoryUsage.rss() / MEBIBYTE)
      const files = process.platform === 'win32' ? Number.NaN : readdirSync('/dev/fd').length
      samples.push({ minutes: elapsedMs / 60_000, rssMebibytes, files })
    }
    await delay(STEP_MS)
  }
  return { samples, megabytes: bytes / 1e6 }
}

/** Estimates the first offset of the last KEPT_SEGMENTS segments, given that all batches are identical. */
function retainedStartOffset(log: PartitionLog): number {
  const recordsPerByte = 550 / BATCH_BYTES
  const kept = Math.round(KEPT_SEGMENTS * SEGMENT_BYTES * recordsPerByte)
  return Math.max(log.logStartOffset, log.logEndOffset - kept)
}

/** The growth of a value per minute, by least-squares regression. */
function slopePerMinute(samples: readonly Sample[], metric: (sample: Sample) => number): number {
  const n = samples.length
  const meanX = samples.reduce((sum, { minutes }) => sum + minutes, 0) / n
  const meanY = samples.reduce((sum, sample) => sum + metric(sample), 0) / n
  let covariance = 0
  let variance = 0
  for (const sample of samples) {
    covariance += (sample.minutes - meanX) * (metric(sample) - meanY)
    variance += (sample.minutes - meanX) ** 2
  }
  return variance === 0 ? 0 : covariance / variance
}
