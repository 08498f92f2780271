// Queues and timers: beside BullMQ and Kafka's share groups, with many workers, after a crash, and with many pending timers.

import { startVltava, type Vltava } from '../kafka/systems.js'
import { chosen, type Flags, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { rowsReport, saveScenario } from '../report/publish.js'
import type { Row } from '../report/rows.js'
import { measureBacklog, measureFlow, measureIds, measureLoneJob } from './beside-bullmq.js'
import { measureShareConsumer } from './beside-kafka.js'
import { measureDueSchedules } from './due-schedules.js'
import { measureLargeBatch, measureManyWorkers } from './many-workers.js'
import { measureOneKey } from './one-key.js'
import { measurePendingTimers } from './pending-timers.js'
import { measureRateLimit } from './rate-limit.js'
import { measureRedelivery } from './redelivery.js'
import type { Stage } from './stage.js'

const SCENARIOS = {
  backlog: measureBacklog,
  flow: measureFlow,
  lone: measureLoneJob,
  java: measureShareConsumer,
  workers: measureManyWorkers,
  'large-batch': measureLargeBatch,
  'rate-limit': measureRateLimit,
  'one-key': measureOneKey,
  redelivery: measureRedelivery,
  schedules: measureDueSchedules,
  timers: measurePendingTimers,
} as const

const ID_SCENARIOS = {
  new: (stage: Stage) => measureIds(stage, 'new'),
  reused: (stage: Stage) => measureIds(stage, 'reused'),
} as const

export function benchmarkQueues(
  benchmark: 'queues' | 'job-ids',
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags)
  const all: Record<string, (stage: Stage) => Promise<readonly Row[]>> =
    benchmark === 'queues' ? SCENARIOS : ID_SCENARIOS
  const scenarios = chosen('--scenarios', flags.scenarios, all)
  const peers = chosen('--with', flags.with, { vltava: null, bullmq: null, kafka: null })
  return withProcessGroups(async (group) => {
    let vltava: Promise<Vltava> | null = null
    const stage: Stage = {
      vltava: () => (vltava ??= startVltava(group())),
      pace,
      peers: pace.small ? [] : peers,
      versions: new Set(),
      group,
      print,
    }
    const rows: Row[] = []
    for (const name of scenarios) {
      const measured = await all[name]!(stage)
      rows.push(...measured)
      if (pace.write) saveScenario(benchmark, name, measured, stage.versions)
    }
    print(rowsReport(rows, stage.versions))
    return { rows }
  })
}
