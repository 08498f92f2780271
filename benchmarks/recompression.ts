// Measures what compression.type and LogAppendTime cost a leader: megabytes of records per CPU second of one broker process, with
// all its threads. CPU time is largely unaffected by other load on the machine.
import { type Client, createClient } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median, withReadyCluster } from './cluster.js'
import { readLines } from './compression.js'
import { processCpuSeconds } from './cpu-time.js'

const CASES: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  default: {},
  LogAppendTime: { 'message.timestamp.type': 'LogAppendTime' },
  bounds: { 'message.timestamp.after.max.ms': '3600000' },
  lz4: { 'compression.type': 'lz4' },
  gzip: { 'compression.type': 'gzip' },
  zstd: { 'compression.type': 'zstd' },
}

export function benchmarkRecompression({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const { roundBytes, rounds } = small ? { roundBytes: 200_000, rounds: 1 } : { roundBytes: 50e6, rounds: 5 }
  const values = readLines(process.env['BENCH_LOGS']).map((line) => Buffer.from(line))
  return withReadyCluster(1, async (cluster) => {
    await using client = createClient({ bootstrap: cluster.bootstrap })
    const { pid } = cluster.node(1).process!
    const results: Record<string, number> = {}
    for (const [topic, configs] of Object.entries(CASES)) {
      await client.admin.createTopic({ name: topic, partitions: 6, configs })
      const rates: number[] = []
      for (let round = 0; round <= rounds; round++) {
        const beforeSeconds = processCpuSeconds(pid)
        await produce(client, { topic, values, roundBytes })
        // The first round warms up. CPU time has a resolution of 10 ms.
        if (round > 0) rates.push(roundBytes / 1e6 / Math.max(0.01, processCpuSeconds(pid) - beforeSeconds))
      }
      results[topic] = Math.round(median(rates))
      print(
        `recompression: ${topic}: ${results[topic]} MB of uncompressed values per CPU second of the broker`,
      )
    }
    return results
  })
}

async function produce(
  client: Client,
  load: { readonly topic: string; readonly values: readonly Uint8Array[]; readonly roundBytes: number },
): Promise<void> {
  const { topic, values, roundBytes } = load
  const producer = client.producer()
  const errors: Error[] = []
  const onSettled = (error: Error | null): void => {
    if (error !== null) errors.push(error)
  }
  for (let i = 0, sentBytes = 0; sentBytes < roundBytes; i++) {
    const value = values[i % values.length]!
    while (!producer.enqueue({ topic, value }, onSettled)) await producer.writable()
    sentBytes += value.length
  }
  await producer.close()
  if (errors.length > 0) throw errors[0]
}
