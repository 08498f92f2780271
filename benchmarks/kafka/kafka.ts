// Kafka's clients and tools against Vltava and against Apache Kafka, in one run.
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { Missing, type Processes, versionOf } from '../peers/processes.js'
import { rowsReport, saveScenario } from '../report/publish.js'
import type { Row } from '../report/rows.js'
import { warmUp } from '../warm-up.js'
import { measureFailover } from './failover.js'
import { Figures } from './figures.js'
import { measureIdle } from './idle.js'
import { type JavaTools, startJavaTools } from './java-tools.js'
import { measureSessions } from './sessions.js'
import { type System, startApacheKafka, startVltava } from './systems.js'
import { LOADS, type LoadName, Turns } from './throughput.js'

type Print = (line: string) => void
type Result = Readonly<Record<string, unknown>>

export function benchmarkKafka(flags: Flags, print: Print): Promise<Result> {
  return withProcessGroups((group) => run(flags, group, print))
}

async function run(flags: Flags, group: () => Processes, print: Print): Promise<Result> {
  const pace = paceOf(flags)
  const parts = chosen('--scenarios', flags.scenarios, {
    idle: null,
    ...LOADS,
    sessions: null,
    failover: null,
  })
  const isBeside = chosen('--with', flags.with, { vltava: null, kafka: null }).includes('kafka')
  const rows: Row[] = []
  const versions: string[] = []
  const measure = async (
    part: (typeof parts)[number],
    task: (figures: Figures) => Promise<void>,
  ): Promise<void> => {
    if (!parts.includes(part)) return
    const figures = new Figures(print)
    await task(figures)
    rows.push(...figures.rows())
    if (pace.write) saveScenario('kafka', part, figures.rows(), versions)
  }
  const vltava = await startVltava(group())
  await measure('idle', (figures) => measureIdle(vltava, pace.small ? 200 : 2_000, figures))
  const tools = group()
  const java =
    pace.small || parts.every((part) => part === 'idle') ? null : await javaIfInstalled(tools, print)
  const kafka = java !== null && isBeside ? await startApacheKafka(group()) : null
  if (kafka !== null) versions.push(kafka.version)
  const systems: readonly System[] = kafka === null ? [vltava] : [vltava, kafka]
  if (java !== null)
    for (const load of Object.keys(LOADS) as LoadName[])
      await measure(load, (figures) => {
        print(`kafka: warming up for ${load}`)
        const turns = systems.map((system) => new Turns(system, load, java, tools.pids))
        return takeRounds(turns, pace, figures)
      })
  await measure('sessions', async (figures) => {
    const load = pace.small ? { partitions: 20, fetches: 20 } : { partitions: 1_000, fetches: 1_000 }
    for (const system of systems) await measureSessions(system, load, figures)
  })
  await measure('failover', async (figures) => {
    // Each broker once, so the active controller is among them.
    for (const broker of pace.small ? [0] : [0, 1, 2]) {
      await vltava.revive()
      await measureFailover(vltava, broker, { java, figures })
    }
    // Not Kafka's controller, whose election is slowed down for busy cores.
    if (kafka !== null)
      await measureFailover(kafka, (Number(await java!('controller', kafka)) + 1) % 3, { java, figures })
  })
  print(rowsReport(rows, versions))
  return { rows }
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

async function takeRounds(
  turns: readonly Turns[],
  { rounds, turnMs, warmMaxMs }: Pace,
  figures: Figures,
): Promise<void> {
  for (const one of turns) await warmUp(() => one.take(turnMs, null), { minTurns: 2, maxMs: warmMaxMs })
  for (let round = 0; round < rounds; round++) for (const one of turns) await one.take(turnMs, figures)
  for (const one of turns) await one.close()
}
