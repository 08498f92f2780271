// Measures event loop delay with and without log compaction. A 1 GiB log on disk is compacted while another log in the same
// process receives a steady load of batches, each validated, written and fsynced.
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { TaskScope } from '../dist/base/async/task-scope.js'
import { LogCleaner } from '../dist/broker/upkeep/log-cleaner.js'
import { EMPTY_IMAGE } from '../dist/core/metadata/cluster-image.js'
import { BatchBuilder } from '../dist/formats/record/batch-builder.js'
import { validateBatches } from '../dist/formats/record/batch-validation.js'
import { createNodeClock } from '../dist/io/platform/node/node-clock.js'
import { createNodeCpu } from '../dist/io/platform/node/node-cpu.js'
import { createNodeRandom } from '../dist/io/platform/node/node-crypto.js'
import { createNodeProcess } from '../dist/io/platform/node/node-process.js'
import {
  makeTemporaryDirectory,
  removeTemporaryDirectory,
} from '../dist/io/platform/node/temporary-directory.js'
import { NodeFileSystem } from '../dist/io/storage/files/node-file-system.js'
import { LOG_DIRECTORY_SETTINGS_DEFAULT, LogDirectory } from '../dist/io/storage/log-directory.js'
import { LOG_SETTINGS_DEFAULT } from '../dist/io/storage/partition-log/log-context.js'
import type { PartitionLog } from '../dist/io/storage/partition-log/partition-log.js'
import type { BenchmarkOptions } from './benchmark.js'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAAAA'
const VALUE_BYTES = 100
const BATCH_BYTES = 64 * 1024
const MIB = 1024 * 1024
/** The background load appends one 64 KiB batch per period (13 MB/s). */
const LOAD_PERIOD_MS = 5
const LOAD_KEYS = 1_000
const silentLogger = { debug() {}, info() {}, warn() {}, error() {}, child: () => silentLogger }

interface Delay {
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
}

const cpu = createNodeCpu()
const clock = createNodeClock()

export async function benchmarkCompaction(
  options: BenchmarkOptions,
): Promise<Readonly<Record<string, unknown>>> {
  const logBytes = options.small ? 8 * MIB : 1024 * MIB
  const keys = options.small ? 5_000 : 500_000
  // The active segment is never compacted, so the log needs several segments.
  const segmentBytes = logBytes / 16
  const path = await makeTemporaryDirectory('vltava-compaction-')
  try {
    const directory = await openDirectory(path)
    const compacted = await openLog(directory, { partition: 0, segmentBytes })
    const loaded = await openLog(directory, { partition: 1, segmentBytes })
    await fill(compacted, { logBytes, keys })
    const idle = await underLoad(loaded, () => wait(options.small ? 500 : 10_000))
    const startMs = performance.now()
    const { delay, outcome } = await compactUnderLoad({ compacted, loaded })
    const seconds = (performance.now() - startMs) / 1_000
    await directory.close({ cleanBrokerEpoch: null })
    options.print(
      `compaction: ${Math.round(logBytes / MIB)} MiB in ${seconds.toFixed(1)} s, event-loop delay p99 ${delay.p99Ms.toFixed(1)} ms, ` +
        `max ${delay.maxMs.toFixed(1)} ms (without: p99 ${idle.p99Ms.toFixed(1)} ms, max ${idle.maxMs.toFixed(1)} ms)`,
    )
    return { logBytes, keys, seconds, delay, without: idle, outcome }
  } finally {
    await removeTemporaryDirectory(path)
  }
}

function openDirectory(path: string): Promise<LogDirectory> {
  return LogDirectory.open({
    fileSystem: new NodeFileSystem(),
    path,
    clock,
    process: createNodeProcess(),
    random: createNodeRandom(),
    cpu,
    log: silentLogger,
    nodeId: 1,
    settings: LOG_DIRECTORY_SETTINGS_DEFAULT,
    onFailure: (error) => {
      throw error
    },
  })
}

function openLog(
  directory: LogDirectory,
  { partition, segmentBytes }: { readonly partition: number; readonly segmentBytes: number },
): Promise<PartitionLog> {
  const settings = { ...LOG_SETTINGS_DEFAULT, segmentBytes, cleanupCompacts: partition === 0 }
  return directory.openPartition({ topicId: TOPIC_ID, partition }, { create: true, settings })
}

/** Builds a batch whose record keys cycle through `keys` values. */
function buildBatch(
  firstKey: number,
  keys: number,
): { readonly batch: Uint8Array; readonly nextKey: number } {
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_BYTES })
  const value = new Uint8Array(VALUE_BYTES)
  let key = firstKey
  while (builder.tryAppend({ key: cpu.encodeUtf8(`key-${key}`), value, timestampMs: 1 }))
    key = (key + 1) % keys
  return { batch: builder.build(), nextKey: key }
}

async function fill(
  log: PartitionLog,
  { logBytes, keys }: { readonly logBytes: number; readonly keys: number },
): Promise<void> {
  let key = 0
  for (let bytes = 0; bytes < logBytes; ) {
    const { batch, nextKey } = buildBatch(key, keys)
    key = nextKey
    bytes += batch.length
    await log.appendAsLeader(batch, 1).written
  }
  await log.flush()
}

/** Runs `work` under the background load and returns the event loop delay during it. */
async function underLoad(log: PartitionLog, work: () => Promise<void>): Promise<Delay> {
  const { batch } = buildBatch(0, LOAD_KEYS)
  let isOver = false
  const load = async (): Promise<void> => {
    while (!isOver) {
      const copy = batch.slice()
      validateBatches(copy, { cpu, maxBytes: MIB, origin: 'producer' })
      await log.appendAsLeader(copy, 1).written
      await wait(LOAD_PERIOD_MS)
    }
    await log.flush()
  }
  const histogram = monitorEventLoopDelay({ resolution: 1 })
  histogram.enable()
  const loading = load()
  await work()
  histogram.disable()
  isOver = true
  await loading
  const ms = (nanoseconds: number): number => nanoseconds / 1e6
  return {
    p50Ms: ms(histogram.percentile(50)),
    p99Ms: ms(histogram.percentile(99)),
    maxMs: ms(histogram.max),
  }
}

/** Runs the broker's log cleaner on one log until it finishes. */
async function compactUnderLoad(logs: {
  readonly compacted: PartitionLog
  readonly loaded: PartitionLog
}): Promise<{ readonly delay: Delay; readonly outcome: unknown }> {
  const { compacted, loaded } = logs
  let outcome: unknown = null
  const tasks = new TaskScope({ clock, process: createNodeProcess() })
  const delay = await underLoad(loaded, async () => {
    await new Promise<void>((resolve, reject) => {
      const log = {
        ...silentLogger,
        info: (_event: string, fields: unknown) => {
          outcome = fields
          resolve()
        },
        error: (_event: string, fields: unknown) => reject(new Error(JSON.stringify(fields))),
      }
      // Only the parts of a broker that the cleaner uses.
      const context = {
        tasks,
        environment: { clock, cpu, log, random: createNodeRandom(), process: createNodeProcess() },
        settings: {
          cleaner: {
            backoffMs: 1_000,
            dedupeBufferBytes: 128 * MIB,
            ioMaxBytesPerSecond: Number.MAX_SAFE_INTEGER,
          },
        },
        registry: {
          appliedImage: EMPTY_IMAGE,
          find: () => null,
          get hostedPartitions() {
            const partition = { key: 'compacted', log: compacted, compactableBelow: compacted.logEndOffset }
            return outcome === null ? [partition] : []
          },
        },
      }
      const cleaner = new LogCleaner(context as never, {
        clockCheck: {
          now: async () => ({ wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs(), isTrusted: true }),
        },
      })
      cleaner.partitionsChanged()
    }).finally(() => tasks.cancel())
  })
  return { delay, outcome }
}

function wait(delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(delayMs, resolve))
}
