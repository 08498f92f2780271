// npm run bench [-- <name> ...] [--small]: runs the benchmarks and prints one line of text and one of JSON for each.

import { parseArgs } from 'node:util'
import { UsageError } from '../dist/cli/terminal/terminal.js'
import type { Benchmark } from './benchmark.js'
import { benchmarkCompaction } from './compaction.js'
import { benchmarkCompression } from './compression.js'
import { benchmarkConsole } from './console/console.js'
import { benchmarkOverload, benchmarkSlowDisks } from './failover/calm.js'
import { benchmarkFailover } from './failover/failover.js'
import { benchmarkHalfBroken } from './failover/half-broken.js'
import { benchmarkCommits } from './groups/commits.js'
import { benchmarkCoordinator } from './groups/coordinator.js'
import { benchmarkIdle } from './groups/idle.js'
import { benchmarkMemory } from './groups/memory.js'
import { benchmarkRebalance } from './groups/rebalance.js'
import { benchmarkWait } from './groups/wait.js'
import { benchmarkHttp } from './http/http.js'
import { benchmarkImport } from './import.js'
import { benchmarkKafka } from './kafka/kafka.js'
import { benchmarkTransactions } from './kafka/transactions.js'
import { benchmarkKeyReaders } from './key-readers.js'
import { benchmarkKeys } from './keys/keys.js'
import { benchmarkLogin } from './login.js'
import { benchmarkBrokerMemory } from './memory/memory.js'
import { benchmarkPartitions } from './partitions.js'
import { benchmarkPeers } from './peers/peers.js'
import { PEER_FLAGS, planOf } from './peers/plan.js'
import { benchmarkProduce } from './produce.js'
import { benchmarkQueues } from './queues/queues.js'
import { benchmarkQuotas } from './quotas/quotas.js'
import { benchmarkReads } from './reads.js'
import { benchmarkRecompression } from './recompression.js'
import { benchmarkReplication } from './replication.js'
import { publish } from './report/publish.js'
import { benchmarkRoundTrips } from './round-trips/round-trips.js'
import { benchmarkRules } from './rules.js'
import { benchmarkScale } from './scale/scale.js'
import { benchmarkStandbyCatchUp } from './standby/catch-up.js'
import { benchmarkStandbyLatency } from './standby/latency.js'
import { benchmarkStandbyPoint } from './standby/point-age.js'
import { benchmarkStandbyRecovery } from './standby/recovery.js'
import { benchmarkStart } from './start.js'
import { benchmarkAppend } from './storage-append.js'
import { benchmarkRead } from './storage-read.js'
import { benchmarkRecovery } from './storage-recovery.js'
import { benchmarkStorageStart } from './storage-start.js'
import { benchmarkSteady } from './storage-steady.js'
import { benchmarkTestCluster } from './test-cluster.js'
import { benchmarkHistoryRead } from './tiering/history-read.js'
import { benchmarkManyObjects } from './tiering/many-objects.js'
import { benchmarkNewReplica } from './tiering/new-replica.js'
import { benchmarkUploadLatency } from './tiering/upload-latency.js'
import { benchmarkTls } from './tls.js'
import { benchmarkTyped } from './typed.js'
import { benchmarkWork } from './work/work.js'

const BENCHMARKS: Readonly<Record<string, Benchmark>> = {
  compaction: benchmarkCompaction,
  compression: benchmarkCompression,
  console: benchmarkConsole,
  failover: benchmarkFailover,
  'failover-half-broken': benchmarkHalfBroken,
  'calm-overload': benchmarkOverload,
  'calm-slow-disks': benchmarkSlowDisks,
  'groups-commits': benchmarkCommits,
  'groups-coordinator': benchmarkCoordinator,
  'groups-idle': benchmarkIdle,
  'groups-memory': benchmarkMemory,
  'groups-rebalance': benchmarkRebalance,
  'groups-wait': benchmarkWait,
  import: benchmarkImport,
  'key-readers': benchmarkKeyReaders,
  login: benchmarkLogin,
  memory: benchmarkBrokerMemory,
  partitions: benchmarkPartitions,
  produce: benchmarkProduce,
  quotas: benchmarkQuotas,
  reads: benchmarkReads,
  recompression: benchmarkRecompression,
  replication: benchmarkReplication,
  rules: benchmarkRules,
  'standby-catch-up': benchmarkStandbyCatchUp,
  'standby-latency': benchmarkStandbyLatency,
  'standby-point': benchmarkStandbyPoint,
  'standby-recovery': benchmarkStandbyRecovery,
  start: benchmarkStart,
  'storage-append': benchmarkAppend,
  'storage-read': benchmarkRead,
  'storage-recovery': benchmarkRecovery,
  'storage-start': benchmarkStorageStart,
  'storage-steady': benchmarkSteady,
  'test-cluster': benchmarkTestCluster,
  'tiering-objects': benchmarkManyObjects,
  'tiering-read': benchmarkHistoryRead,
  'tiering-replica': benchmarkNewReplica,
  'tiering-upload': benchmarkUploadLatency,
  tls: benchmarkTls,
  typed: benchmarkTyped,
}

async function main(args: readonly string[]): Promise<void> {
  const options = {
    small: { type: 'boolean', default: false },
    rewrite: { type: 'boolean' },
    ...PEER_FLAGS,
  } as const
  const { values, positionals: names } = parseArgs({ args: [...args], options, allowPositionals: true })
  if (values.rewrite) {
    if (args.length > 1) throw new UsageError('--rewrite measures nothing; give it without other arguments')
    return publish()
  }
  const { small } = values
  // Validate the flags before running any benchmark.
  if (
    !['http', 'job-ids', 'kafka', 'keys', 'queues', 'round-trips', 'scale', 'transactions', 'work'].some(
      (name) => names.includes(name),
    )
  )
    planOf(values)
  const all: typeof BENCHMARKS = {
    ...BENCHMARKS,
    http: ({ print }) => benchmarkHttp(names.includes('http') ? values : { small }, print),
    kafka: ({ print }) => benchmarkKafka(names.includes('kafka') ? values : { small }, print),
    keys: ({ print }) => benchmarkKeys(names.includes('keys') ? values : { small }, print),
    peers: ({ print }) => benchmarkPeers(planOf(values), print),
    queues: ({ print }) => benchmarkQueues('queues', names.includes('queues') ? values : { small }, print),
    'job-ids': ({ print }) =>
      benchmarkQueues('job-ids', names.includes('job-ids') ? values : { small }, print),
    'round-trips': ({ print }) =>
      benchmarkRoundTrips(names.includes('round-trips') ? values : { small }, print),
    scale: ({ print }) => benchmarkScale(names.includes('scale') ? values : { small }, print),
    transactions: ({ print }) =>
      benchmarkTransactions(names.includes('transactions') ? values : { small }, print),
    work: ({ print }) => benchmarkWork(names.includes('work') ? values : { small }, print),
  }
  const unknown = names.filter((name) => !Object.keys(all).some((other) => matchesName(other, name)))
  if (unknown.length > 0)
    throw new UsageError(`unknown benchmark: ${unknown.join(', ')}; there are ${Object.keys(all).join(', ')}`)
  for (const [name, benchmark] of Object.entries(all)) {
    if (names.length > 0 && !names.some((requested) => matchesName(name, requested))) continue
    const result = await benchmark({ small, print: (line) => console.log(line) })
    console.log(JSON.stringify({ benchmark: name, node: process.version, small, ...result }))
  }
}

/** Matches a name or a prefix: `storage` selects all `storage-*` benchmarks. */
function matchesName(name: string, requested: string): boolean {
  return name === requested || name.startsWith(`${requested}-`)
}

await main(process.argv.slice(2)).catch((error: NodeJS.ErrnoException) => {
  if (!(error instanceof UsageError || String(error.code).startsWith('ERR_PARSE_ARGS'))) throw error
  console.error(error.message)
  process.exitCode = 2
})
