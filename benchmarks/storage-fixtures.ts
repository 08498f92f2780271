// Fixtures for the storage benchmarks: batches, on-disk logs, and a file system that counts operations.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { silentLog } from '../dist/base/log.js'
import { BatchBuilder } from '../dist/formats/record/batch-builder.js'
import { createNodeClock } from '../dist/io/platform/node/node-clock.js'
import { createNodeCpu } from '../dist/io/platform/node/node-cpu.js'
import { createNodeRandom } from '../dist/io/platform/node/node-crypto.js'
import { createNodeProcess } from '../dist/io/platform/node/node-process.js'
import type { FileHandle, FileSystem } from '../dist/io/storage/files/file-system.js'
import { NodeFileSystem } from '../dist/io/storage/files/node-file-system.js'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, LogDirectory } from '../dist/io/storage/log-directory.js'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from '../dist/io/storage/partition-log/log-context.js'
import type { PartitionLog } from '../dist/io/storage/partition-log/partition-log.js'
import { benchDirectory } from './peers/process-groups.js'

export const cpu = createNodeCpu()
export const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAA'
export const MEBIBYTE = 1024 * 1024

/** Runs the task with a directory that is removed afterwards. */
export async function withDirectory<T>(task: (directory: string) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(benchDirectory(), 'vltava-storage-'))
  try {
    return await task(directory)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Builds batches of 100-byte records, up to `batchBytes` each. Each has its own buffer, like batches from the network. */
export function makeBatches(count: number, batchBytes: number): Uint8Array[] {
  const builder = new BatchBuilder({ cpu, maxBytes: batchBytes })
  const value = new Uint8Array(100).fill(120)
  while (builder.tryAppend({ key: null, value, timestampMs: 1_700_000_000_000 }));
  const batch = builder.build()
  return Array.from({ length: count }, () => {
    const copy = new Uint8Array(new ArrayBuffer(batch.length))
    copy.set(batch)
    return copy
  })
}

export interface OperationCounts {
  opens: number
  /** Open file handles: the current and the peak count. */
  handles: number
  handlesMax: number
  reads: number
  readBytes: number
  writes: number
  writtenParts: number
  writtenBytes: number
  syncs: number
}

/** Wraps a file system to count its operations, with negligible overhead. */
export function countingFileSystem(fileSystem: FileSystem = new NodeFileSystem()): {
  readonly fileSystem: FileSystem
  readonly counts: OperationCounts
} {
  const counts: OperationCounts = {
    opens: 0,
    handles: 0,
    handlesMax: 0,
    reads: 0,
    readBytes: 0,
    writes: 0,
    writtenParts: 0,
    writtenBytes: 0,
    syncs: 0,
  }
  const counted: FileSystem = {
    async open(path, mode) {
      const handle = await fileSystem.open(path, mode)
      counts.opens++
      counts.handlesMax = Math.max(counts.handlesMax, ++counts.handles)
      return countingHandle(handle, counts)
    },
    list: (path) => fileSystem.list(path),
    exists: (path) => fileSystem.exists(path),
    space: (path) => fileSystem.space(path),
    link: (path, newPath) => fileSystem.link(path, newPath),
    rename: (path, newPath) => fileSystem.rename(path, newPath),
    remove: (path) => fileSystem.remove(path),
    makeDirectory: (path) => fileSystem.makeDirectory(path),
    removeDirectory: (path) => fileSystem.removeDirectory(path),
    syncDirectory: (path) => fileSystem.syncDirectory(path),
  }
  return { fileSystem: counted, counts }
}

function countingHandle(handle: FileHandle, counts: OperationCounts): FileHandle {
  return {
    read(target, position) {
      counts.reads++
      counts.readBytes += target.length
      return handle.read(target, position)
    },
    write(parts, position) {
      counts.writes++
      counts.writtenParts += parts.length
      for (const part of parts) counts.writtenBytes += part.length
      return handle.write(parts, position)
    },
    sync() {
      counts.syncs++
      return handle.sync()
    },
    truncate: (sizeBytes) => handle.truncate(sizeBytes),
    size: () => handle.size(),
    close() {
      counts.handles--
      return handle.close()
    },
  }
}

export interface BenchLogOptions {
  readonly fileSystem: FileSystem
  /** The data directory, which holds one log. */
  readonly path: string
  readonly settings?: Partial<LogSettings>
  readonly tailCacheBytes?: number
}

export interface BenchLog {
  readonly log: PartitionLog
  /** The directory of the log's files. */
  readonly logPath: string
  readonly close: () => Promise<void>
}

export function openDataDirectory(options: {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly tailCacheBytes?: number
  /** Maximum concurrent fsyncs. Default 3, which suits Node's default thread pool. */
  readonly flushesMax?: number
}): Promise<LogDirectory> {
  const { fileSystem, path, tailCacheBytes = 64 * MEBIBYTE, flushesMax = 3 } = options
  const directoryOptions = {
    fileSystem,
    path,
    process: createNodeProcess(),
    random: createNodeRandom(),
    cpu,
    log: silentLog,
    nodeId: 1,
    settings: { ...LOG_DIRECTORY_SETTINGS_DEFAULT, tailCacheBytes, flushesMax },
    clock: createNodeClock(),
    onFailure: (error: unknown) => {
      throw error
    },
  }
  return LogDirectory.open(directoryOptions)
}

/** Opens or creates a log inside a `LogDirectory`, as a broker does. */
export async function openBenchLog(options: BenchLogOptions): Promise<BenchLog> {
  const directory = await openDataDirectory(options)
  const partition = { topicId: TOPIC_ID, partition: 0 }
  const settings = { ...LOG_SETTINGS_DEFAULT, ...options.settings }
  const log = await directory.openPartition(partition, { create: true, settings })
  return {
    log,
    logPath: join(options.path, 'topics', TOPIC_ID, '0'),
    close: () => directory.close({ cleanBrokerEpoch: 1 }),
  }
}

export interface Timed {
  readonly seconds: number
  /** User and system CPU time of all threads of this process. */
  readonly cpuSeconds: number
}

/** Measures a task's wall-clock and CPU time. */
export async function timed(task: () => Promise<void>): Promise<Timed> {
  const cpuBefore = process.cpuUsage()
  const startMs = performance.now()
  await task()
  const seconds = (performance.now() - startMs) / 1_000
  const { user, system } = process.cpuUsage(cpuBefore)
  return { seconds, cpuSeconds: (user + system) / 1e6 }
}

/** Throughput relative to the baseline, by wall-clock and by CPU time: medians over interleaved rounds. */
export function compare(ours: readonly Timed[], bare: readonly Timed[]) {
  const rounds = ours.map((round, i) => ({
    time: bare[i]!.seconds / round.seconds,
    cpu: bare[i]!.cpuSeconds / round.cpuSeconds,
  }))
  return {
    ratio: round(medianOf(rounds.map(({ time }) => time)), 2),
    cpuRatio: round(medianOf(rounds.map(({ cpu }) => cpu)), 2),
  }
}

export function medianOf(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)]!
}

export function medianSeconds(rounds: readonly Timed[]): number {
  return medianOf(rounds.map(({ seconds }) => seconds))
}

export function round(value: number, digits: number): number {
  return Math.round(value * 10 ** digits) / 10 ** digits
}

/** Rounded throughput in MB/s (10^6 bytes). */
export function toMegabytesPerSecond(bytes: number, seconds: number): number {
  return Math.round(bytes / 1e6 / seconds)
}
