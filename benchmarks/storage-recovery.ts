// Measures recovery of one large segment after an unclean shutdown with no recovery point: the scan, compared with reading and
// checksumming the file, and the cost of rewriting the valid batches.
import { closeSync, openSync, read, rmSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { BenchmarkOptions } from './benchmark.js'
import {
  compare,
  countingFileSystem,
  cpu,
  MEBIBYTE,
  makeBatches,
  medianOf,
  medianSeconds,
  openBenchLog,
  round,
  type Timed,
  timed,
  toMegabytesPerSecond,
  withDirectory,
} from './storage-fixtures.js'

const readAsync = promisify(read)
const BATCH_BYTES = 64 * 1024
const ROUNDS = 5
const SEGMENT = `${'0'.padStart(20, '0')}.log`

export async function benchmarkRecovery(
  options: BenchmarkOptions,
): Promise<Readonly<Record<string, unknown>>> {
  return withDirectory(async (directory) => {
    const wanted = options.small ? 4 * MEBIBYTE : 512 * MEBIBYTE
    const { bytes, path } = await write(directory, wanted)
    const scans: Timed[] = []
    const bare: Timed[] = []
    const rewrites: number[] = []
    const rounds = options.small ? 1 : ROUNDS
    for (let i = 0; i <= rounds; i++) {
      const { scan, rewriteSeconds } = await recover(directory)
      const read = await timed(() => readAndCheck(path, bytes))
      if (i === 0) continue
      scans.push(scan)
      rewrites.push(rewriteSeconds)
      bare.push(read)
    }
    const { ratio, cpuRatio } = compare(scans, bare)
    const scanRate = toMegabytesPerSecond(bytes, medianSeconds(scans))
    const bareRate = toMegabytesPerSecond(bytes, medianSeconds(bare))
    const rewriteRate = toMegabytesPerSecond(bytes, medianOf(rewrites))
    options.print(
      `storage-recovery: scans ${scanRate} MB/s of a segment of ${Math.round(bytes / MEBIBYTE)} MiB, ${ratio} of reading it with ` +
        `CRC-32C (${bareRate} MB/s; target 0.5; ${cpuRatio} by processor time); writing it again and syncing ${rewriteRate} MB/s`,
    )
    return {
      scanMegabytesPerSecond: scanRate,
      bareMegabytesPerSecond: bareRate,
      ratio,
      cpuRatio,
      rewriteMegabytesPerSecond: rewriteRate,
      rewriteSeconds: round(medianOf(rewrites), 2),
    }
  })
}

async function write(
  path: string,
  wanted: number,
): Promise<{ readonly bytes: number; readonly path: string }> {
  const settings = { flushMessages: Number.MAX_SAFE_INTEGER }
  const { fileSystem } = countingFileSystem()
  const { log, logPath, close } = await openBenchLog({ fileSystem, path, settings, tailCacheBytes: 0 })
  const batches = makeBatches(64, BATCH_BYTES)
  let bytes = 0
  for (let i = 0; bytes < wanted; i++) {
    const batch = batches[i % batches.length]!
    await log.appendAsLeader(batch, 1).written
    bytes += batch.length
  }
  await close()
  return { bytes, path: join(logPath, SEGMENT) }
}

/** Recovers the log. The first segment write marks the end of the scan. */
async function recover(path: string): Promise<{ readonly scan: Timed; readonly rewriteSeconds: number }> {
  // Without a recovery point, the whole log must be scanned.
  rmSync(join(path, 'recovery-points'))
  const { fileSystem } = countingFileSystem()
  const cpuBefore = process.cpuUsage()
  const startMs = performance.now()
  let scanCpu = 0
  let writeMs = 0
  const watched: typeof fileSystem = {
    ...fileSystem,
    async open(file, mode) {
      const handle = await fileSystem.open(file, mode)
      if (!file.endsWith('.log')) return handle
      return {
        ...handle,
        write(parts, position) {
          if (writeMs === 0) {
            writeMs = performance.now()
            const { user, system } = process.cpuUsage(cpuBefore)
            scanCpu = (user + system) / 1e6
          }
          return handle.write(parts, position)
        },
      }
    },
  }
  const { close } = await openBenchLog({ fileSystem: watched, path })
  const endMs = performance.now()
  await close()
  return {
    scan: { seconds: (writeMs - startMs) / 1_000, cpuSeconds: scanCpu },
    rewriteSeconds: (endMs - writeMs) / 1_000,
  }
}

async function readAndCheck(path: string, bytes: number): Promise<void> {
  const fd = openSync(path, 'r')
  const buffer = Buffer.allocUnsafeSlow(MEBIBYTE)
  let crc = 0
  for (let position = 0; position < bytes; ) {
    const { bytesRead } = await readAsync(fd, buffer, 0, buffer.length, position)
    crc = cpu.crc32c(buffer.subarray(0, bytesRead), crc)
    position += bytesRead
  }
  closeSync(fd)
}
