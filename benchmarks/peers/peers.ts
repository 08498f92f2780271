// Vltava beside its peers: runs the rounds, and reports their figures.
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/cli/terminal/output.js'
import { Arena } from './arena.js'
import { Entry } from './entry.js'
import { goalsTable } from './goals.js'
import type { Plan } from './plan.js'
import { publish } from './publish.js'
import { keyedResults, type Result, spreadOf } from './results.js'
import { Rounds } from './rounds.js'
import { figuresTable, keyedTable } from './tables.js'

type Print = (line: string) => void

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export async function benchmarkPeers(plan: Plan, print: Print): Promise<Readonly<Record<string, unknown>>> {
  const arena = new Arena(plan)
  const entries = plan.pairs.map((pair) => new Entry(pair, arena, plan))
  const summary = (): string => summaryOf(entries, [...arena.versions], plan)
  const report = (): void => print(`\n${figuresTable(entries)}\n\n${summary()}\n`)
  const end = (): void => arena.end()
  const interrupt = (): void => {
    report()
    process.exit(130)
  }
  process.on('exit', end)
  for (const signal of SIGNALS) process.on(signal, interrupt)
  try {
    await new Rounds(entries, plan, print).run()
    report()
  } finally {
    end()
    process.off('exit', end)
    for (const signal of SIGNALS) process.off(signal, interrupt)
  }
  if (plan.write) publish(fileURLToPath(new URL('../../benchmarks', import.meta.url)), summary(), entries)
  // The code of this repository must work; a peer may fail.
  if (
    entries.some(
      ({ contender, problem }) =>
        problem === 'failed' && ['vltava', 'vltava-second-node', 'pipeline'].includes(contender),
    )
  )
    process.exitCode = 1
  return { versions: [...arena.versions], results: entries }
}

function summaryOf(results: readonly Result[], versions: readonly string[], plan: Plan): string {
  const turns = Math.max(...results.map(({ samples }) => samples.length))
  const problems = results.flatMap(({ title, scenario, problem }) =>
    problem === null ? [] : [`${title} ${problem === 'skipped' ? 'was skipped' : `failed in ${scenario}`}.`],
  )
  const keyed = keyedResults(results)
  const nodes = `Node ${process.versions.node}${plan.secondNode === null ? '' : ` and ${plan.secondNode.version}`}`
  return [
    `${goalsTable(results)}\n`,
    ...(keyed.length === 0 ? [] : [`${keyedTable(keyed)}\n`]),
    `Medians of up to ${plural(turns, 'turn')} of up to ${plan.turnMs / 1_000} s. Processor time is for a million records.`,
    'A ratio above 1 means that Vltava is ahead; one with an x is a multiple of its own time on one partition.',
    `All processes share ${plural(availableParallelism(), 'core')}: ${[nodes, ...versions].join(', ')}.`,
    ...warmthOf(results),
    ...new Set(problems),
  ].join('\n')
}

function warmthOf(results: readonly Result[]): readonly string[] {
  const shares = results.flatMap((result) => {
    const { median } = spreadOf(result, 'compilingShare')
    return result.contender === 'kafka' && median >= 0
      ? [`${result.scenario} ${Math.round(100 * median)} %`]
      : []
  })
  return shares.length === 0
    ? []
    : [
        `Kafka's processor times leave out the share that its JVMs still spent on compiling: ${shares.join(', ')}.`,
      ]
}
