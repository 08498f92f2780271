// Vltava beside its peers: runs the rounds, and reports their figures.
import { saveScenario } from '../report/publish.js'
import { conditionsText, currentConditions } from '../report/saved-runs.js'
import { Arena } from './arena.js'
import { peersTables } from './comparisons.js'
import { Entry } from './entry.js'
import type { Plan, ScenarioName } from './plan.js'
import { withProcessGroups } from './process-groups.js'
import { Rounds } from './rounds.js'

type Print = (line: string) => void

export async function benchmarkPeers(plan: Plan, print: Print): Promise<Readonly<Record<string, unknown>>> {
  const { entries, versions } = await withProcessGroups(async (group, interruption) => {
    const arena = new Arena(plan, group)
    const entries = plan.pairs.map((pair) => new Entry(pair, arena, plan))
    const report = (): void =>
      print(`\n${peersTables(entries)}\n\n${conditionsText([currentConditions(arena.versions)])}\n`)
    const save = (name: ScenarioName): void => {
      const results = entries.filter(({ scenario }) => scenario === name)
      if (plan.write) saveScenario('peers', name, results, arena.versions)
    }
    interruption.addEventListener('abort', report)
    await new Rounds(entries, plan, print).run(save)
    report()
    return { entries, versions: [...arena.versions] }
  })
  // The code of this repository must work; a peer may fail.
  if (
    entries.some(
      ({ contender, problem }) =>
        problem === 'failed' && ['vltava', 'vltava-second-node', 'pipeline'].includes(contender),
    )
  )
    process.exitCode = 1
  return { versions, results: entries }
}
