// The work that three servers do for one operation. Counts show gains that the noise of a machine hides in times.
import { resolve } from 'node:path'
import { API_BY_KEY } from '../../dist/formats/protocol/wire/api-table.js'
import { stopwatch } from '../cpu-time.js'
import { chosen, type Flags, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { type Counts, countEvents } from './counters.js'
import { LOADS, type Load, type LoadName } from './loads.js'
import { meterProbes, meterSystemCalls, type StopMeter, sumCounts } from './meters.js'
import { type System, startCheckout, startProbedPipeline, THIS_CHECKOUT } from './systems.js'

/** The systems alternate this often, so that a slow moment of the machine costs all of them alike. */
const SLICE_MS = 1_000

type Print = (line: string) => void

interface Contender {
  readonly title: string
  readonly system: System
  readonly load: Load
}

export async function benchmarkWork(flags: Flags, print: Print): Promise<Record<string, Counts>> {
  const { headlineTurnMs, small } = paceOf(flags)
  const turnMs = small ? 200 : headlineTurnMs
  const results: Record<string, Counts> = {}
  for (const name of chosen('--scenarios', flags.scenarios ?? (small ? 'send,queue' : undefined), LOADS))
    await withContenders(name, async (contenders) => {
      // The first pass is the warm-up.
      await measureCpuMs(contenders, name, turnMs)
      const cpuMs = await measureCpuMs(contenders, name, turnMs)
      for (const [index, contender] of contenders.entries()) {
        const counts: Counts = { cpuMs: cpuMs[index]!, ...(await count(contender, turnMs / 4)) }
        if (!counts['messages']) throw new Error(`the probe saw no message of ${contender.title}`)
        results[`${contender.title}: ${name}`] = counts
        print(`work: ${contender.title}, ${LOADS[name].title}: ${formatCounts(counts)}`)
      }
    })
  return results
}

/** Each load gets new servers, because V8 keeps its promises slow once they have been counted. */
function withContenders(
  name: LoadName,
  task: (contenders: readonly Contender[]) => Promise<void>,
): Promise<void> {
  return withProcessGroups(async (group) => {
    const contenders: Contender[] = []
    const add = async (title: string, system: System): Promise<void> => {
      contenders.push({ title, system, load: await system.open(name) })
    }
    const baseline = process.env['BENCH_BASELINE']
    await add('Vltava', await startCheckout(group(), THIS_CHECKOUT))
    if (baseline) await add('baseline', await startCheckout(group(), resolve(baseline)))
    if (LOADS[name].worker === null) await add('stripped pipeline', await startProbedPipeline(group()))
    await task(contenders)
    for (const { system, load } of contenders) {
      await load.close()
      await system.close()
    }
  })
}

async function measureCpuMs(
  contenders: readonly Contender[],
  name: LoadName,
  turnMs: number,
): Promise<number[]> {
  const totals = contenders.map(() => ({ cpuMs: 0, operations: 0 }))
  const run = async (index: number, durationMs: number): Promise<void> => {
    const { system, load } = contenders[index]!
    const elapsed = stopwatch(system.processes.pids)
    totals[index]!.operations += await load.run(durationMs)
    totals[index]!.cpuMs += 1_000 * elapsed().all
  }
  // Idle systems do not compete, so they need no turns. They get more time, because their rare work takes long to warm up.
  if (LOADS[name].ratePerSecond === 0) await Promise.all(contenders.map((_, index) => run(index, 2 * turnMs)))
  else
    for (let leftMs = turnMs; leftMs > 0; leftMs -= SLICE_MS)
      for (const index of contenders.keys()) await run(index, Math.min(leftMs, SLICE_MS))
  return totals.map(({ cpuMs, operations }) => cpuMs / operations)
}

async function count({ system: { processes }, load }: Contender, durationMs: number): Promise<Counts> {
  const perOperation = async (...meters: StopMeter[]): Promise<Counts> => {
    const operations = await load.run(durationMs)
    const totals = sumCounts(await Promise.all(meters.map((stop) => stop())))
    return Object.fromEntries(Object.entries(totals).map(([name, total]) => [name, total / operations]))
  }
  return {
    ...(await perOperation(await meterSystemCalls(processes), await meterProbes(processes, 'allocations'))),
    ...(await perOperation(await meterProbes(processes, 'events'), meterClient())),
  }
}

/** Messages are counted where they are sent, so the client adds its own. */
function meterClient(): StopMeter {
  const stop = countEvents()
  return async () => {
    const { promises, timers, poolTrips: _, ...messages } = stop()
    return { ...messages, clientPromises: promises!, clientTimers: timers! }
  }
}

function formatCounts(counts: Counts): string {
  const label = (name: string): string =>
    name.replace(/^api:(\d+)$/, (_, key) => `${API_BY_KEY.get(Number(key))?.name ?? name} messages`)
  return Object.entries(counts)
    .map(([name, count]) => `${label(name)} ${Number(count.toPrecision(3))}`)
    .join(', ')
}
