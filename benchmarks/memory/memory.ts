// Whether brokers with a memory limit of 256 MiB stay within it, and within the sizing formula of docs/operations/sizing.md, under a
// mixed workload. The benchmark fails if one does not, if a client gets an error, or if an acknowledged record is missing.
import { formatCount } from '../../dist/base/display.js'
import { createClient } from '../../dist/client/node.js'
import type { MemoryBudgetName } from '../../dist/model/memory-budgets.js'
import type { Benchmark } from '../benchmark.js'
import { processCpuSeconds } from '../cpu-time.js'
import {
  countWarnings,
  LIMIT_BYTES,
  type MemorySample,
  MIB,
  sampleMemory,
  withLimitedCluster,
} from './container.js'
import { Ledger } from './ledger.js'
import {
  activitiesOf,
  createTopics,
  repeat,
  type Stage,
  startResidentClients,
  type Workload,
} from './workload.js'

const MINUTES = Number(process.env['BENCH_MINUTES'] ?? 10)
const SCRAPE_INTERVAL_MS = 3_000

const FULL: Workload = {
  eventPartitions: 48,
  largeBurst: 36,
  backlogReaders: 15,
  backlogBytes: 20_000_000,
  tailingConsumers: 8,
  idleConnections: 300,
}
const SMALL: Workload = {
  eventPartitions: 6,
  largeBurst: 2,
  backlogReaders: 1,
  backlogBytes: 2_000_000,
  tailingConsumers: 1,
  idleConnections: 5,
}

/** The sizing formula of docs/operations/sizing.md: a base, a share of the limit for traffic, and the budgets that count items. */
const BASE_BYTES = 120 * MIB
const TRAFFIC_SHARE = 0.4
const ITEM_BUDGETS: readonly MemoryBudgetName[] = [
  'replicas',
  'connections',
  'groups',
  'group_members',
  'fetch_sessions',
  'waiting_fetches',
  'traffic_history',
  'group_history',
]

function formulaBytes({ usedBytes }: MemorySample): number {
  return ITEM_BUDGETS.reduce(
    (sum, name) => sum + usedBytes.get(name)!,
    BASE_BYTES + TRAFFIC_SHARE * LIMIT_BYTES,
  )
}

const mib = (bytes: number): number => Math.round((10 * bytes) / MIB) / 10

export const benchmarkBrokerMemory: Benchmark = ({ small, print }) =>
  withLimitedCluster(3, async (cluster) => {
    const durationMs = small ? 2_000 : MINUTES * 60_000
    print(
      `memory: three brokers with a limit of ${mib(LIMIT_BYTES)} MiB each, three replicas, ${durationMs / 1_000} s`,
    )
    const client = createClient({ bootstrap: cluster.bootstrap })
    const stage: Stage = { cluster, client, ledger: new Ledger(), workload: small ? SMALL : FULL }
    const samples: MemorySample[] = []
    const scrape = async (): Promise<void> => {
      samples.push(...(await Promise.all(cluster.nodes.map(sampleMemory))))
    }
    try {
      await createTopics(stage)
      const closeResidents = await startResidentClients(stage)
      const endMs = performance.now() + durationMs
      const activities = [
        ...activitiesOf(stage),
        { name: 'scrapes', intervalMs: SCRAPE_INTERVAL_MS, step: scrape },
      ]
      const rounds = await Promise.all(activities.map((activity) => repeat(activity, endMs)))
      await closeResidents()
      print(`  ${activities.map(({ name }, i) => `${formatCount(rounds[i]!)} ${name}`).join(', ')}`)
      const missing = await stage.ledger.countMissing(client)
      await scrape()
      const { acknowledgedRecords, acknowledgedBytes } = stage.ledger
      const cpuSeconds = cluster.nodes.reduce((sum, node) => sum + processCpuSeconds(node.process!.pid), 0)
      print(
        `  ${formatCount(acknowledgedRecords)} records with ${formatCount(acknowledgedBytes / 1e6)} MB were acknowledged, ${missing} are missing; the brokers took ${formatCount(cpuSeconds)} s of processor time`,
      )
      if (missing > 0) throw new Error(`${missing} acknowledged records are missing.`)
      return { seconds: durationMs / 1_000, acknowledgedRecords, ...judge(samples, print) }
    } finally {
      const warnings = Array.from(countWarnings(cluster), ([event, times]) => `${times} ${event}`)
      print(`  warnings of the brokers: ${warnings.join(', ') || 'none'}`)
      await client.close()
    }
  })

function judge(samples: readonly MemorySample[], print: (line: string) => void): Record<string, number> {
  const highest = (bytesOf: (sample: MemorySample) => number | undefined): number =>
    samples.reduce((most, sample) => Math.max(most, bytesOf(sample) ?? 0), 0)
  const budgets = Array.from(
    samples.at(-1)!.limitBytes,
    ([name, limit]) => `${name} ${mib(highest(({ usedBytes }) => usedBytes.get(name)))} of ${mib(limit)}`,
  )
  print(`  highest use of each budget at a scrape, in MiB: ${budgets.join(', ')}`)
  const peakBytes = highest((sample) => sample.peakBytes)
  const formula = highest(formulaBytes)
  const verdict = `peak resident memory ${mib(peakBytes)} MiB; the formula gives ${mib(formula)} MiB, the limit is ${mib(LIMIT_BYTES)} MiB`
  print(`  ${verdict}`)
  if (peakBytes > Math.min(formula, LIMIT_BYTES))
    throw new Error(`A broker took too much memory: ${verdict}.`)
  return { peakMebibytes: mib(peakBytes), formulaMebibytes: mib(formula) }
}
