// Measures TLS overhead: alternates the rounds of produce.ts between a plaintext cluster and one with client and inter-broker
// TLS.
import { localClientTls } from '../dist/cli/local/local-tls.js'
import { type Client, createClient } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median, READY_MS, withCluster } from './cluster.js'
import { PARTITIONS, produceRound, RECORD_BYTES } from './produce.js'

const TARGET_PERCENT = 35

export function benchmarkTls({ small, print }: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const { brokers, records, rounds } = small
    ? { brokers: 1, records: 5_000, rounds: 1 }
    : { brokers: 3, records: 1_000_000, rounds: 5 }
  return withClient({ brokers, hasTls: false }, (plainClient) =>
    withClient({ brokers, hasTls: true }, async (tlsClient) => {
      const sides = [plainClient, tlsClient].map((client) => ({ client, rates: [] as number[] }))
      for (let round = 0; round <= rounds; round++) {
        for (const { client, rates } of round % 2 === 0 ? sides : sides.toReversed()) {
          const { recordsPerSecond, failed } = await produceRound(client, records)
          if (failed > 0) throw new Error(`${failed} records failed`)
          // The first round warms up.
          if (round > 0) rates.push(Math.round(recordsPerSecond))
        }
      }
      const [plain, tls] = sides.map(({ rates }) => median(rates)) as [number, number]
      const costPercent = Math.round((1 - tls / plain) * 100)
      print(
        `tls: ${tls.toLocaleString('en-US')} records/s of ${RECORD_BYTES} B (RF ${brokers}, acks=all, fsync), ` +
          `plain ${plain.toLocaleString('en-US')}: costs ${costPercent} % (target: below ${TARGET_PERCENT} %)`,
      )
      return { plainRecordsPerSecond: plain, tlsRecordsPerSecond: tls, costPercent, records, rounds }
    }),
  )
}

function withClient<T>(
  { brokers, hasTls }: { readonly brokers: number; readonly hasTls: boolean },
  task: (client: Client) => Promise<T>,
): Promise<T> {
  return withCluster(brokers, async (cluster) => {
    if (hasTls) cluster.useTls()
    for (const { id } of cluster.nodes) cluster.start(id)
    await cluster.whenReady(READY_MS)
    const client = createClient({ bootstrap: cluster.bootstrap, tls: await localClientTls(cluster.dataDir) })
    try {
      await client.admin.createTopic({ name: 'bench', partitions: PARTITIONS, replicationFactor: brokers })
      return await task(client)
    } finally {
      await client.close()
    }
  })
}
