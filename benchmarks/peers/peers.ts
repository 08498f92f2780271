// Vltava beside its peers. Each round gives every contender one turn in every scenario, so a slow minute of the machine costs a
// figure at most one of its turns.
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/cli/terminal/output.js'
import { Arena } from './arena.js'
import type { ClientRequest } from './clients/protocol.js'
import { Entry } from './entry.js'
import { CONTENDERS, type Plan, SCENARIOS } from './plan.js'
import { Missing } from './processes.js'
import { publish } from './publish.js'
import { figureText, type Result, type Sample, spreadOf } from './results.js'
import { figuresTable, goalsTable } from './tables.js'

type Print = (line: string) => void

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** Each failure may cost a whole timeout, so a contender leaves the run after this many. */
const FAILURES_MAX = 2
/** Four JVMs compile for long on few cores, and again when a new topic or load takes another branch. */
const WARM_CYCLES = { kafka: 4, vltava: 1 } as const

export async function benchmarkPeers(plan: Plan, print: Print): Promise<Readonly<Record<string, unknown>>> {
  const arena = new Arena(!plan.small)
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
    await runRounds(entries, plan, print)
    report()
  } finally {
    end()
    process.off('exit', end)
    for (const signal of SIGNALS) process.off(signal, interrupt)
  }
  if (plan.write) publish(fileURLToPath(new URL('../../benchmarks', import.meta.url)), summary(), entries)
  // The code of this repository must work; a peer may fail.
  if (
    entries.some(({ contender, problem }) => problem !== null && ['vltava', 'pipeline'].includes(contender))
  )
    process.exitCode = 1
  return { versions: [...arena.versions], results: entries }
}

async function runRounds(entries: readonly Entry[], plan: Plan, print: Print): Promise<void> {
  const startMs = performance.now()
  const take = async (
    entry: Entry,
    phase: string,
    changes: Partial<ClientRequest> = {},
  ): Promise<readonly Sample[]> => {
    if (entry.problem !== null) return []
    const log = (text: string): void =>
      print(
        `peers, ${Math.round((performance.now() - startMs) / 1_000)} s, ${phase}: ${entry.scenario}, ${entry.contender}: ${text}`,
      )
    try {
      const sample = await entry.turn(changes)
      log(sampleText(sample))
      return [sample]
    } catch (error) {
      entry.problem = error instanceof Missing ? 'skipped' : 'failed'
      log(`${entry.problem}: ${(error as Error).message}`)
      const same = entries.filter(({ contender }) => contender === entry.contender)
      if (error instanceof Missing || same.filter(({ problem }) => problem !== null).length >= FAILURES_MAX)
        for (const other of same) other.problem ??= entry.problem
      return []
    }
  }
  if (!plan.small)
    for (const [entry, changes] of warmUps(entries, plan)) await take(entry, 'warming up', changes)
  for (let round = 1; round <= plan.rounds; round++) {
    const roundStartMs = performance.now()
    for (const scenario of Object.keys(SCENARIOS)) {
      const rivals = entries.filter((entry) => entry.scenario === scenario)
      for (const entry of round % 2 === 0 ? rivals.toReversed() : rivals)
        entry.samples.push(...(await take(entry, `round ${round}`)))
    }
    const nextEndMs = 2 * performance.now() - roundStartMs
    if (round < plan.rounds && nextEndMs - startMs > plan.budgetMs) {
      print(
        `peers: another round would end after ${plan.budgetMs / 60_000} minutes; --rounds ${plan.rounds} lifts that limit`,
      )
      return
    }
  }
}

function* warmUps(
  entries: readonly Entry[],
  plan: Plan,
): Generator<readonly [Entry, Partial<ClientRequest>]> {
  // A compiler counts calls, and large batches make few. Many small requests warm up the servers sooner.
  for (const [system, cycles] of Object.entries(WARM_CYCLES)) {
    const first = entries.find(({ contender }) => contender === system)
    for (let cycle = 0; first !== undefined && cycle < cycles; cycle++) {
      const fsync = cycle % 2 === 1
      yield [first, { verb: 'produce', fsync }]
      yield [first, { verb: 'latency', fsync, lingerMs: 0, durationMs: 3 * plan.turnMs }]
    }
  }
  // Then each client runs each of its loops once, with and without fsync.
  const warm = new Set<string>()
  for (const entry of entries) {
    const { verb, fsync } = SCENARIOS[entry.scenario]
    const key = `${entry.contender} ${verb} ${fsync}`
    if (!warm.has(key)) yield [entry, {}]
    warm.add(key)
  }
}

function sampleText({ recordsPerSecond, serverSeconds, p50Ms, p99Ms, compilingShare }: Sample): string {
  const cold = compilingShare ? `, ${Math.round(100 * compilingShare)} % compiling` : ''
  const latency =
    p50Ms === undefined ? '' : `, p50 ${figureText(p50Ms, 'p50Ms')}, p99 ${figureText(p99Ms!, 'p99Ms')}`
  return `${figureText(recordsPerSecond, 'recordsPerSecond')}/s, servers ${figureText(serverSeconds, 'serverSeconds')}${latency}${cold}`
}

function summaryOf(results: readonly Result[], versions: readonly string[], plan: Plan): string {
  const turns = Math.max(...results.map(({ samples }) => samples.length))
  const problems = results.flatMap(({ contender, scenario, problem }) =>
    problem === null
      ? []
      : [
          `${CONTENDERS[contender].title} ${problem === 'skipped' ? 'was skipped' : `failed in ${scenario}`}.`,
        ],
  )
  return [
    goalsTable(results),
    '',
    `Medians of ${plural(turns, 'turn')} of up to ${plan.turnMs / 1_000} s. Processor time is for a million records. A ratio above 1 means that Vltava is ahead.`,
    `All processes share ${plural(availableParallelism(), 'core')}: ${[`Node ${process.versions.node}`, ...versions].join(', ')}.`,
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
