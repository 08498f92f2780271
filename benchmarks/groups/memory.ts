// Whether the byte limit of a consumer holds over all partitions while its handler is slow.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { formatByteSize } from '../../dist/base/display.js'
import type { Benchmark } from '../benchmark.js'
import { againstGoal, fill, withStage } from './common.js'
import type { Growth, SlowOrder } from './slow-process.js'

const MIB = 2 ** 20
const VALUE_BYTES = 1_000
const TIMEOUT_MS = 900_000

export const benchmarkMemory: Benchmark = ({ small, print }) => {
  const { partitions, totalBytes } = small
    ? { partitions: 2, totalBytes: 1e7 }
    : { partitions: 100, totalBytes: 1e10 }
  const topicBytes = totalBytes / 10
  return withStage({ brokers: 1, partitions }, async ({ cluster, client }) => {
    print(
      `groups-memory: a member with maxBufferedBytes of 16 MiB reads ${totalBytes / 1e9} GB, in rounds through ${topicBytes / 1e9} GB in ${partitions} partitions, and sleeps 1 ms in each batch; growth of heap and external memory`,
    )
    await fill(client, {
      partitions,
      records: topicBytes / partitions / VALUE_BYTES,
      valueBytes: VALUE_BYTES,
    })
    const order: SlowOrder = { bootstrap: cluster.bootstrap, totalBytes, maxBufferedBytes: 16 * MIB }
    const args = [
      '--expose-gc',
      fileURLToPath(new URL('./slow-process.js', import.meta.url)),
      JSON.stringify(order),
    ]
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: TIMEOUT_MS })
    const growth = JSON.parse(stdout) as Growth
    print(
      `  the highest after ten full collections: ${againstGoal(growth.liveBytes / MIB, 'MiB', { atMost: 64 })}; the buffer held up to ${formatByteSize(growth.bufferedBytes)}`,
    )
    print(
      `  the highest at any batch, with garbage: ${againstGoal(growth.peakBytes / MIB, 'MiB', { atMost: 64 })}`,
    )
    return { totalBytes, ...growth }
  })
}
