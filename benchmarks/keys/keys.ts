// Conditional appends and gets: beside NATS KV, and at sizes that do not fit into a broker's memory.
import { chosen, type Flags, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { rowsReport, saveScenario } from '../report/publish.js'
import type { Row } from '../report/rows.js'
import { measureCreate, measureGet, measureReplace } from './beside-nats.js'
import { measureManyKeys, measureManyPartitions, measureOneKey } from './scale.js'
import type { Stage } from './stage.js'

const SCENARIOS = {
  create: measureCreate,
  replace: measureReplace,
  get: measureGet,
  scale: measureManyKeys,
  'one-key': measureOneKey,
  partitions: measureManyPartitions,
} as const

/** Each scenario starts a cluster, and these two run nearly all of the code. */
const SMALL_SCENARIOS = 'replace,scale'

export function benchmarkKeys(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags)
  const scenarios = chosen(
    '--scenarios',
    flags.scenarios ?? (pace.small ? SMALL_SCENARIOS : undefined),
    SCENARIOS,
  )
  const peers = chosen('--with', flags.with ?? (pace.small ? 'vltava' : undefined), {
    vltava: null,
    nats: null,
  })
  return withProcessGroups(async (group) => {
    const stage: Stage = { pace, withNats: peers.includes('nats'), versions: new Set(), group, print }
    const rows: Row[] = []
    for (const name of scenarios) {
      const measured = await SCENARIOS[name](stage)
      rows.push(...measured)
      if (pace.write) saveScenario('keys', name, measured, stage.versions)
    }
    print(rowsReport(rows, stage.versions))
    return { rows }
  })
}
