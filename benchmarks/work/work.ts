// The work that three servers do for one operation. Counts show gains that the noise of a machine hides in times.
import { tmpdir } from 'node:os'
import { resolve } from 'node:path'
import { API_BY_KEY } from '../../dist/protocol/wire/api-table.js'
import { chosen, type Flags, paceOf } from '../peers/plan.js'
import { Processes } from '../peers/processes.js'
import { type Counts, countEvents } from './counters.js'
import { LOADS, type Load, type LoadName } from './loads.js'
import { meterCpu, meterProbes, meterSystemCalls, type StopMeter, sumCounts } from './meters.js'
import { type System, startCheckout, startProbedPipeline, THIS_CHECKOUT } from './systems.js'

interface Contender {
  readonly title: string
  readonly loads: readonly LoadName[]
  start(processes: Processes): Promise<System>
}

export async function benchmarkWork(
  flags: Flags,
  print: (line: string) => void,
): Promise<Record<string, Counts>> {
  const { headlineTurnMs: turnMs, small } = paceOf(flags)
  const results: Record<string, Counts> = {}
  for (const { title, loads, start } of listContenders(chosen('--scenarios', flags.scenarios, LOADS))) {
    const processes = new Processes(process.env['BENCH_DIR'] ?? tmpdir())
    const end = (): void => processes.end()
    const exit = (): never => process.exit(1)
    process.once('exit', end).once('SIGINT', exit).once('SIGTERM', exit)
    try {
      const system = await start(processes)
      for (const name of loads) {
        const load = await system.open(name)
        const counts = await measure(system, load, small ? 200 : turnMs)
        await load.close()
        results[`${title}: ${name}`] = counts
        print(`work: ${title}, ${LOADS[name].title}: ${formatCounts(counts)}`)
      }
      await system.close()
    } finally {
      process.off('exit', end).off('SIGINT', exit).off('SIGTERM', exit)
      end()
    }
  }
  return results
}

function listContenders(loads: readonly LoadName[]): readonly Contender[] {
  const baseline = process.env['BENCH_BASELINE']
  const contenders: Contender[] = [
    { title: 'Vltava', loads, start: (processes) => startCheckout(processes, THIS_CHECKOUT) },
  ]
  if (baseline)
    contenders.push({
      title: 'baseline',
      loads,
      start: (processes) => startCheckout(processes, resolve(baseline)),
    })
  if (loads.includes('send'))
    contenders.push({ title: 'stripped pipeline', loads: ['send'], start: startProbedPipeline })
  return contenders
}

async function measure({ processes, checkout }: System, load: Load, turnMs: number): Promise<Counts> {
  const perOperation = async (durationMs: number, ...meters: StopMeter[]): Promise<Counts> => {
    const operations = await load.run(durationMs)
    const counts = sumCounts(await Promise.all(meters.map((stop) => stop())))
    return Object.fromEntries(Object.entries(counts).map(([name, count]) => [name, count / operations]))
  }
  await load.run(turnMs / 2)
  return {
    ...(await perOperation(turnMs, meterCpu(processes))),
    ...(await perOperation(
      turnMs / 2,
      await meterSystemCalls(processes),
      await meterProbes(processes, 'allocations'),
    )),
    ...(await perOperation(turnMs / 2, await meterProbes(processes, 'events'), meterClient(checkout))),
  }
}

/** Messages are counted where they arrive, so the client adds those that it receives. */
function meterClient(checkout: string): StopMeter {
  const stop = countEvents(checkout)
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
