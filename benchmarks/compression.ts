// Measures the compression ratio and speed of each codec on full batches. Records are the lines of the `.log` files in the
// directory BENCH_LOGS, or synthetic lines if it is not set.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ChecksumsAndCodecs } from '../dist/base/cpu.js'
import { seededRandom } from '../dist/base/random.js'
import { BatchBuilder } from '../dist/formats/record/batch-builder.js'
import { compressBatch, decompressRecords } from '../dist/formats/record/batch-compression.js'
import { validateBatches } from '../dist/formats/record/batch-validation.js'
import { createNodeClientCpu } from '../dist/io/platform/node/node-cpu.js'
import { createWebCpu } from '../dist/io/platform/web/web-cpu.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median } from './cluster.js'

const BATCH_BYTES = 256 * 1024
const ROUNDS = 7
const ROUND_BYTES = 16_000_000

export function readLines(directory: string | undefined): readonly string[] {
  if (directory === undefined) {
    const random = seededRandom(1)
    return Array.from(
      { length: 8_000 },
      (_, i) =>
        `INFO order ${i} of customer ${random.below(50_000)} was paid with ${random.below(99_999)} cents`,
    )
  }
  const names = readdirSync(directory).filter((name) => name.endsWith('.log'))
  if (names.length === 0) throw new Error(`BENCH_LOGS is ${directory}, which holds no .log file`)
  return names.flatMap((name) => readFileSync(join(directory, name), 'utf8').split(/\r?\n/))
}

function buildBatches(lines: readonly string[], cpu: ChecksumsAndCodecs): readonly Uint8Array[] {
  const builders: BatchBuilder[] = []
  for (const [i, line] of lines.entries()) {
    const record = { key: null, value: cpu.encodeUtf8(line), timestampMs: Math.floor(i / 100) }
    if (builders.at(-1)?.tryAppend(record)) continue
    builders.push(new BatchBuilder({ cpu, maxBytes: BATCH_BYTES }))
    builders.at(-1)!.tryAppend(record)
  }
  return builders.map((builder) => builder.build())
}

function totalBytes(batches: readonly Uint8Array[]): number {
  return batches.reduce((sum, { length }) => sum + length, 0)
}

/** Uncompressed megabytes per CPU second. CPU time is largely unaffected by other load on the machine. */
function megabytesPerCpuSecond(pass: () => unknown, plainBytes: number, small: boolean): number {
  const passes = small ? 1 : Math.ceil(ROUND_BYTES / plainBytes)
  const rates = Array.from({ length: small ? 1 : ROUNDS }, () => {
    const before = process.cpuUsage()
    for (let i = 0; i < passes; i++) pass()
    const { user, system } = process.cpuUsage(before)
    return (passes * plainBytes) / Math.max(1, user + system)
  })
  return Math.round(median(rates))
}

export function benchmarkCompression({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const cpu = createNodeClientCpu()
  const webCpu = createWebCpu()
  const plain = buildBatches(readLines(process.env['BENCH_LOGS']), cpu)
  const plainBytes = totalBytes(plain)
  const results: Record<string, unknown> = { plainBytes }
  for (const name of ['gzip', 'snappy', 'lz4', 'zstd'] as const) {
    if (cpu.codec(name).compress === null) {
      print(`compression: ${name} is skipped, because this Node cannot write it`)
      continue
    }
    const compress = (): Uint8Array[] => plain.map((batch) => compressBatch(batch, name, cpu))
    const compressed = compress()
    const sizePercent = Math.round((100 * totalBytes(compressed)) / plainBytes)
    const writeRate = megabytesPerCpuSecond(compress, plainBytes, small)
    const measure = (read: (batch: Uint8Array) => unknown): number =>
      megabytesPerCpuSecond(() => compressed.map(read), plainBytes, small)
    const validateRate = measure((batch) =>
      validateBatches(batch, { cpu, maxBytes: BATCH_BYTES, origin: 'producer' }),
    )
    const readRate = measure((batch) => decompressRecords(batch, cpu))
    const portableRate = measure((batch) => decompressRecords(batch, webCpu))
    print(
      `compression: ${name} leaves ${sizePercent} % of the bytes; a core writes ${writeRate} MB/s, validates ${validateRate} MB/s, ` +
        `and reads ${readRate} MB/s, or ${portableRate} MB/s with the decoder for browsers`,
    )
    results[name] = {
      sizePercent,
      writeMegabytesPerSecond: writeRate,
      validateMegabytesPerSecond: validateRate,
      readMegabytesPerSecond: readRate,
      portableReadMegabytesPerSecond: portableRate,
    }
  }
  return Promise.resolve(results)
}
