// How the capacity of a cluster grows with its brokers, and that of one partition with the replicas that serve its readers.
import type { Client } from '../../dist/client/node.js'
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { saveScenario } from '../report/publish.js'
import type { Series } from '../report/rows.js'
import { conditionsText, currentConditions } from '../report/saved-runs.js'
import { type Contender, takeTurns } from '../turns.js'
import { bulkWrites, hotReads, keyedWrites } from './loads.js'
import { type ScaleResult, scaleTable } from './report.js'
import { type Load, SmallMachines } from './small-machines.js'

const SCENARIOS = {
  bulk: { title: 'bulk writes', open: bulkWrites },
  keyed: { title: 'keyed writes, 1 producer', open: (client: Client) => keyedWrites(client, 1) },
  'keyed-10': { title: 'keyed writes, 10 producers', open: (client: Client) => keyedWrites(client, 10) },
  reads: { title: 'reads of one partition', open: null },
} as const
const SIZES = [3, 6, 9] as const
const READ_SOURCES = [
  { title: 'the leader', brokers: 1 },
  { title: '3 replicas', brokers: 3 },
  { title: '3 replicas and 2 observers', brokers: 5 },
] as const

interface Point {
  readonly title: string
  /** The brokers that share the load. */
  readonly brokers: number
  readonly machines: SmallMachines
  readonly load: Load
}

export function benchmarkScale(
  flags: Flags,
  print: (line: string) => void,
): Promise<Record<string, unknown>> {
  const pace = paceOf(flags)
  const names = chosen('--scenarios', flags.scenarios, SCENARIOS)
  return withProcessGroups(async (group) => {
    const clusters = new Map<number, SmallMachines>()
    const clusterOf = async (size: number): Promise<SmallMachines> =>
      clusters.get(size) ?? clusters.set(size, await SmallMachines.start(group(), size)).get(size)!
    const results: ScaleResult[] = []
    try {
      for (const name of names) {
        const measured = await measure(
          { pace, print },
          SCENARIOS[name].title,
          await pointsOf(name, clusterOf, pace),
        )
        results.push(...measured)
        if (pace.write) saveScenario('scale', name, measured, [])
      }
    } finally {
      await Promise.all([...clusters.values()].map(({ client }) => client.close()))
    }
    print(`\n${scaleTable(results)}\n\n${conditionsText([currentConditions([])])}\n`)
    return { results }
  })
}

async function pointsOf(
  name: keyof typeof SCENARIOS,
  clusterOf: (size: number) => Promise<SmallMachines>,
  { small }: Pace,
): Promise<readonly Point[]> {
  const { open } = SCENARIOS[name]
  if (open === null) {
    const machines = await clusterOf(6)
    const loadOf = await hotReads(machines.client)
    return READ_SOURCES.map((source) => ({ ...source, machines, load: loadOf(source.brokers) }))
  }
  const points: Point[] = []
  for (const brokers of small ? [6] : SIZES) {
    const machines = await clusterOf(brokers)
    points.push({ title: `${brokers} brokers`, brokers, machines, load: await open(machines.client) })
  }
  return points
}

async function measure(
  stage: Parameters<typeof takeTurns>[0],
  measure: string,
  points: readonly Point[],
): Promise<readonly ScaleResult[]> {
  const contenders = points.map(
    ({ title, brokers, machines, load }): Contender => ({
      title,
      // The brokers share the cores during a warm-up, and each needs the same time to compile.
      warmTurns: Math.max(3, 2 * brokers),
      isHeadline: true,
      turn: (turnMs, isWarmUp) => machines.turn(load, turnMs, isWarmUp),
    }),
  )
  const series: readonly Series[] = await takeTurns(stage, { scenario: measure, unit: '/s' }, contenders)
  return points.map(({ brokers, machines }, i) => ({
    ...series[i]!,
    measure,
    brokers,
    isEstimate: !machines.isLimited,
  }))
}
