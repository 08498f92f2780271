// Queues and timers: beside BullMQ and Kafka's share groups, with many workers, after a crash, and with many pending timers.
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/cli/terminal/output.js'
import { withProcessGroups } from '../kafka/kafka.js'
import { startVltava, type Vltava } from '../kafka/systems.js'
import { chosen, type Flags, paceOf } from '../peers/plan.js'
import { writeSection } from '../peers/publish.js'
import { markdown } from '../peers/tables.js'
import { measureBacklog, measureFlow, measureLoneJob } from './beside-bullmq.js'
import { measureShareConsumer } from './beside-kafka.js'
import { measureLargeBatch, measureManyWorkers } from './many-workers.js'
import { measurePendingTimers } from './pending-timers.js'
import { measureRedelivery } from './redelivery.js'
import { HEADER, type Row, type Stage } from './stage.js'

const SCENARIOS = {
  backlog: measureBacklog,
  flow: measureFlow,
  lone: measureLoneJob,
  java: measureShareConsumer,
  workers: measureManyWorkers,
  'large-batch': measureLargeBatch,
  redelivery: measureRedelivery,
  timers: measurePendingTimers,
} as const

export function benchmarkQueues(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags, { seconds: 3, budgetMs: Number.POSITIVE_INFINITY })
  const scenarios = chosen('--scenarios', flags.scenarios, SCENARIOS)
  const peers = chosen('--with', flags.with, { vltava: null, bullmq: null, kafka: null })
  return withProcessGroups(async (group) => {
    let vltava: Promise<Vltava> | null = null
    const stage: Stage = {
      vltava: () => (vltava ??= startVltava(group())),
      pace,
      peers: pace.small ? [] : peers,
      versions: new Set([`Node ${process.versions.node}`]),
      group,
      print,
    }
    const rows: Row[] = []
    for (const name of scenarios) rows.push(...(await SCENARIOS[name](stage)))
    const summary = [
      `${markdown([HEADER, ...rows])}\n`,
      `Medians of ${plural(pace.rounds, 'turn')} of about ${pace.turnMs / 1_000} s. A ratio above 1 means that Vltava is ahead.`,
      `All processes share ${plural(availableParallelism(), 'core')}: ${[...stage.versions].join(', ')}.`,
    ].join('\n')
    print(`\n${summary}\n`)
    if (pace.write)
      writeSection(
        fileURLToPath(new URL('../../benchmarks/README.md', import.meta.url)),
        'queues',
        () => summary,
      )
    return { rows }
  })
}
