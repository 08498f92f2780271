// Durable Streams through `vltava gateway`, on three brokers with fsync.
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { UsageError } from '../../dist/cli/terminal/terminal.js'
import { bytes, createClient } from '../../dist/client/node.js'
import { withReadyCluster } from '../cluster.js'
import { chosen, type Flags } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { markdown } from '../peers/tables.js'
import { writeSection } from '../report/publish.js'
import { BENCHMARKS_DIRECTORY } from '../report/saved-runs.js'
import { measureAppends } from './appends.js'
import { measureLeaderKills } from './leader-kills.js'
import { measureLiveReaders } from './live-readers.js'
import { measureSlowReaders } from './slow-readers.js'
import { PARTITIONS, type Stage, type Table, TOPIC } from './stage.js'

/** `kills` comes last, because it leaves a broker down. */
const SCENARIOS = {
  appends: measureAppends,
  readers: measureLiveReaders,
  slow: measureSlowReaders,
  kills: measureLeaderKills,
} as const

export function benchmarkHttp(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const names = chosen('--scenarios', flags.scenarios, SCENARIOS)
  if (flags.write && (flags.small || flags.scenarios !== undefined))
    throw new UsageError('--write replaces all tables of http; give it without --small and --scenarios')
  return withProcessGroups((group) =>
    withReadyCluster(3, async (cluster) => {
      const cancelKill = cluster.killAtExit()
      const client = createClient({ bootstrap: cluster.bootstrap })
      try {
        await client
          .topic(TOPIC, { value: bytes() })
          .create({ partitions: PARTITIONS, replicationFactor: 3, keyIndex: true })
        const stage: Stage = { small: flags.small ?? false, print, cluster, client, group }
        const tables: Record<string, Table> = {}
        for (const name of names) tables[name] = await SCENARIOS[name](stage)
        const conditions = `All processes share ${availableParallelism()} cores: Node ${process.versions.node}.`
        const report = [...Object.values(tables).map(markdown), conditions].join('\n\n')
        print(`\n${report}\n`)
        if (flags.write) writeSection(join(BENCHMARKS_DIRECTORY, 'http/README.md'), 'http', report)
        return tables
      } finally {
        await client.close()
        for (const { id } of cluster.nodes) cluster.signal(id, 'SIGKILL')
        cancelKill()
      }
    }),
  )
}
