// Counts the elections under conditions that look like a half-broken node, but must move nothing. Each runs for BENCH_MINUTES, default 10.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { BenchmarkOptions } from '../benchmark.js'
import { type BreakableCluster, withBreakableCluster } from './breakable-cluster.js'

const TOPIC = 'calm'
const PARTITIONS = 12
/** Retention keeps the disk from filling up. */
const SETTINGS = { 'log.retention.check.interval.ms': '5000' }
const CONFIGS = { 'retention.bytes': '33554432', 'segment.bytes': '16777216', 'file.delete.delay.ms': '0' }

type Result = Promise<Record<string, number>>

export function benchmarkOverload(options: BenchmarkOptions): Result {
  return countElections(options, { what: 'overload by 6 clients', clients: 6, syncMs: null })
}

export function benchmarkSlowDisks(options: BenchmarkOptions): Result {
  return countElections(options, { what: 'every fsync of every node takes 3 s', clients: 1, syncMs: 3_000 })
}

function countElections(
  { small, print }: BenchmarkOptions,
  {
    what,
    clients,
    syncMs,
  }: { readonly what: string; readonly clients: number; readonly syncMs: number | null },
): Result {
  const seconds = small ? 1 : 60 * Number(process.env['BENCH_MINUTES'] ?? 10)
  return withBreakableCluster(SETTINGS, async (cluster) => {
    const { admin } = cluster.client
    await admin.cluster.health({ waitMs: 60_000 })
    await admin.createTopic({ name: TOPIC, partitions: PARTITIONS, configs: CONFIGS })
    const before = await epochsOf(cluster)
    if (syncMs !== null) for (const { id } of cluster.processes.nodes) cluster.inject(id, { syncMs })
    const loads = Array.from({ length: small ? 1 : clients }, (_, i) =>
      fork(new URL('load-process.js', import.meta.url), [cluster.processes.bootstrap, TOPIC, String(i)]),
    )
    await delay(1_000 * seconds)
    await Promise.all(loads.filter((load) => load.kill()).map((load) => once(load, 'exit')))
    for (const { id } of cluster.processes.nodes) cluster.inject(id, {})
    const after = await epochsOf(cluster)
    const offsets = await admin.listOffsets({ topic: TOPIC })
    const logs = cluster.processes.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8')).join('')
    const result = {
      seconds,
      records: [...offsets.values()].reduce((sum, { highWatermark }) => sum + highWatermark, 0),
      leaderElections: after.leaders - before.leaders,
      controllerElections: after.controller - before.controller,
      sidelinedNodes: logs.split('node-sidelined').length - 1,
    }
    print(
      `calm, ${what}: ${result.records} records in ${seconds} s, ${result.leaderElections} elections of leaders, ` +
        `${result.controllerElections} of controllers, ${result.sidelinedNodes} nodes sidelined`,
    )
    return result
  })
}

async function epochsOf({ client }: BreakableCluster): Promise<{ leaders: number; controller: number }> {
  const { term } = await client.admin.quorum.describe()
  const { partitions } = await client.admin.describeTopic(TOPIC)
  return { leaders: partitions.reduce((sum, { leaderEpoch }) => sum + leaderEpoch, 0), controller: term }
}
