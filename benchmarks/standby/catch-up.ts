// A standby with a memory limit of 256 MiB that was away while 2 GB were written. The benchmark fails if it passes that limit.
import { formatCount } from '../../dist/base/display.js'
import type { Client } from '../../dist/client/client.js'
import type { VltavaError } from '../../dist/model/errors.js'
import type { Benchmark } from '../benchmark.js'
import { READY_MS } from '../cluster.js'
import { LIMIT_BYTES, MIB, sampleMemory, withMemoryLimit } from '../memory/container.js'
import { Regions, roundedSeconds, STANDBY } from './regions.js'

const TOPIC = 'events'
const PARTITIONS = 12
const VALUE = new Uint8Array(1_000).fill(120)

export const benchmarkStandbyCatchUp: Benchmark = ({ small, print }) =>
  Regions.run(small, async (regions) => {
    const { client, cluster } = regions
    const bytes = small ? 5e6 : 2e9
    await client.admin.createTopic({ name: TOPIC, partitions: PARTITIONS, replicationFactor: 3 })
    await regions.addStandby()
    await cluster.stop(READY_MS, [cluster.node(STANDBY)])
    await write(client, bytes / VALUE.length)

    const startMs = performance.now()
    withMemoryLimit(() => regions.startStandby())
    await regions.untilPoint()
    const elapsedMs = performance.now() - startMs
    const { peakBytes } = await sampleMemory(cluster.node(STANDBY))
    const result = {
      megabytes: bytes / 1e6,
      seconds: roundedSeconds(elapsedMs),
      megabytesPerSecond: Math.round(bytes / 1e3 / elapsedMs),
      peakMebibytes: Math.round(peakBytes / MIB),
    }
    print(
      `standby-catch-up: ${formatCount(result.megabytes)} MB in ${PARTITIONS} partitions; a new point ${result.seconds} s after the start, ` +
        `${result.megabytesPerSecond} MB/s; peak resident memory ${result.peakMebibytes} MiB of ${LIMIT_BYTES / MIB}`,
    )
    if (peakBytes > LIMIT_BYTES) throw new Error('The standby took too much memory.')
    return result
  })

async function write(client: Client, records: number): Promise<void> {
  const producer = client.producer({ batchBytes: 256 * 1024 })
  const errors: VltavaError[] = []
  const settled = (error: VltavaError | null): void => {
    if (error !== null) errors.push(error)
  }
  for (let i = 0; i < records && errors.length === 0; i++) {
    const record = { topic: TOPIC, value: VALUE, partition: i % PARTITIONS }
    while (!producer.enqueue(record, settled)) await producer.writable()
  }
  await producer.close()
  if (errors.length > 0) throw errors[0]
}
