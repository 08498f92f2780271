// Kafka's clients and tools against Vltava and against Apache Kafka, in one run.
import { availableParallelism, tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/cli/terminal/output.js'
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { Missing, Processes, versionOf } from '../peers/processes.js'
import { writeSection } from '../peers/publish.js'
import { measureFailover } from './failover.js'
import { Figures } from './figures.js'
import { measureIdle } from './idle.js'
import { type JavaTools, startJavaTools } from './java-tools.js'
import { measureSessions } from './sessions.js'
import { type System, startApacheKafka, startVltava } from './systems.js'
import { LOADS, type LoadName, Turns } from './throughput.js'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** JVMs compile for long on few cores. */
const WARM_ROUNDS = { kafka: 3, vltava: 1 } as const
/** No round begins that would end later. The failovers take the rest of five minutes. */
const BUDGET_MS = 265_000

type Print = (line: string) => void
type Result = Readonly<Record<string, unknown>>

export function benchmarkKafka(flags: Flags, print: Print): Promise<Result> {
  return withProcessGroups((group) => run(flags, group, print))
}

/** Ends every group that the task has made, also after a signal. */
export async function withProcessGroups(task: (group: () => Processes) => Promise<Result>): Promise<Result> {
  const groups: Processes[] = []
  const group = (): Processes => {
    groups.push(new Processes(resolve(process.env['BENCH_DIR'] ?? tmpdir())))
    return groups.at(-1)!
  }
  const end = (): void => {
    for (const processes of groups.splice(0)) processes.end()
  }
  const interrupt = (): void => process.exit(130)
  process.on('exit', end)
  for (const signal of SIGNALS) process.on(signal, interrupt)
  try {
    return await task(group)
  } finally {
    end()
    process.off('exit', end)
    for (const signal of SIGNALS) process.off(signal, interrupt)
  }
}

async function run(flags: Flags, group: () => Processes, print: Print): Promise<Result> {
  const pace = paceOf(flags, { seconds: 3, budgetMs: BUDGET_MS })
  const deadlineMs = performance.now() + pace.budgetMs
  const parts = chosen('--scenarios', flags.scenarios, {
    idle: null,
    ...LOADS,
    sessions: null,
    failover: null,
  })
  const isBeside = chosen('--with', flags.with, { vltava: null, kafka: null }).includes('kafka')
  const figures = new Figures(print)
  const vltava = await startVltava(group())
  if (parts.includes('idle')) await measureIdle(vltava, pace.small ? 200 : 2_000, figures)
  const java =
    pace.small || parts.every((part) => part === 'idle') ? null : await javaIfInstalled(group(), print)
  const kafka = java !== null && isBeside ? await startApacheKafka(group()) : null
  const systems: readonly System[] = kafka === null ? [vltava] : [vltava, kafka]
  const loads = parts.filter((part): part is LoadName => part in LOADS)
  const turns =
    java === null ? [] : loads.flatMap((load) => systems.map((system) => new Turns(system, load, java)))
  if (turns.length > 0) print('kafka: warming up, for about two minutes')
  const rounds = await takeRounds(turns, { ...pace, deadlineMs }, figures)
  if (parts.includes('sessions')) {
    const load = pace.small ? { partitions: 20, fetches: 20 } : { partitions: 1_000, fetches: 1_000 }
    for (const system of systems) await measureSessions(system, load, figures)
  }
  if (parts.includes('failover')) {
    // Each broker once, so the active controller is among them.
    for (const broker of pace.small ? [0] : [0, 1, 2]) {
      await vltava.revive()
      await measureFailover(vltava, broker, { java, figures })
    }
    // Not Kafka's controller, whose election is slowed down for busy cores.
    if (kafka !== null)
      await measureFailover(kafka, (Number(await java!('controller', kafka)) + 1) % 3, { java, figures })
  }
  const summary = [
    `${figures.table()}\n`,
    ...(turns.length === 0
      ? []
      : [
          `Medians of ${plural(rounds, 'turn')}, in records. Processor time is for a million records, without that of Java's compiler. A ratio above 1 means that Vltava is ahead.`,
        ]),
    `All processes share ${availableParallelism()} cores: ${systems.map(({ version }) => version).join(', ')}.`,
  ].join('\n')
  print(`\n${summary}\n`)
  if (pace.write)
    writeSection(
      fileURLToPath(new URL('../../benchmarks/README.md', import.meta.url)),
      'kafka',
      () => summary,
    )
  return { results: figures.rows }
}

export async function javaIfInstalled(processes: Processes, print: Print): Promise<JavaTools | null> {
  try {
    await versionOf('java', '17')
    return await startJavaTools(processes)
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    print(`kafka: Kafka and its tools are skipped: ${error.message}`)
    return null
  }
}

/** @returns the number of rounds that count. */
async function takeRounds(
  turns: readonly Turns[],
  { rounds, turnMs, deadlineMs }: Pace & { readonly deadlineMs: number },
  figures: Figures,
): Promise<number> {
  for (let round = 0; round < WARM_ROUNDS.kafka; round++)
    for (const one of turns)
      if (round >= WARM_ROUNDS.kafka - WARM_ROUNDS[one.system.name]) await one.take(turnMs, null)
  for (let round = 1; ; round++) {
    const startMs = performance.now()
    for (const one of turns) await one.take(turnMs, figures)
    const endMs = performance.now()
    if (round === rounds || endMs + (endMs - startMs) > deadlineMs) return round
  }
}
