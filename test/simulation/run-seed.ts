// One seed inside of this process, with everything that is real out of its reach (SIM-2).

import {
  NondeterministicApiGuard,
  type PoisonError,
} from '../../src/io/platform/node/nondeterministic-api-guard.ts'
import { runGray } from './gray/gray-run.ts'
import type { RunReport } from './messages.ts'
import { type OperationsResult, runOperations } from './operations/operations-run.ts'
import { runFairness } from './queues/fairness/fairness-run.ts'
import { runSimulation, type SimulationOptions } from './run/simulation-run.ts'
import { faultedKindOf, isFairnessSeed, loadKindOf } from './seed-ranges.ts'
import { runSlow } from './slow/slow-run.ts'
import { runStandby } from './standby/standby-run.ts'

export function runKindOfSeed(options: SimulationOptions): Promise<OperationsResult> {
  const kind = loadKindOf(options.seed)
  if (isFairnessSeed(options.seed)) return runFairness(options)
  if (kind === 'slow' && faultedKindOf(options.seed) === null) return runSlow(options)
  if (kind === 'gray' && faultedKindOf(options.seed) === null) return runGray(options)
  if (kind === 'standby') return runStandby(options)
  return kind === 'operations' ? runOperations(options) : runSimulation(options)
}

/** A run ends inside an immediate, but need not begin in one. Node opens its standard streams at their first use. */
const NOT_LEAKED = new Set(['Immediate', 'PipeWrap', 'TTYWrap'])

const openHandles = (): string[] => process.getActiveResourcesInfo().filter((name) => !NOT_LEAKED.has(name))

export async function runSeed(options: Omit<SimulationOptions, 'onTurn'>): Promise<RunReport> {
  const strays: string[] = []
  const poison = new NondeterministicApiGuard((error: PoisonError) =>
    strays.push(error.stack ?? error.message),
  )
  const onRejection = (reason: unknown): void => {
    strays.push(`unhandled rejection: ${reason instanceof Error ? reason.stack : String(reason)}`)
  }
  const resourcesBefore = openHandles().length
  process.on('unhandledRejection', onRejection)
  const startUs = process.cpuUsage()
  try {
    const result = await runKindOfSeed({
      ...options,
      onTurn: { begin: () => poison.startEnforcing(), end: () => poison.stopEnforcing() },
    })
    const cpu = process.cpuUsage(startUs)
    if (openHandles().length > resourcesBefore)
      strays.push(`real handles are left open: ${openHandles().join(', ')}`)
    const { failure, plan, marks } = result
    const stray =
      strays.length === 0
        ? null
        : { what: `POISON: ${strays[0]}`, atEvent: result.events, atMs: result.virtualMs }
    return {
      seed: result.seed,
      failure: failure ?? stray,
      digest: result.digest,
      prefixes: result.prefixes,
      events: result.events,
      virtualMs: result.virtualMs,
      cpuMs: (cpu.user + cpu.system) / 1_000,
      marks: Object.fromEntries(marks),
      acknowledged: result.acknowledged,
      faults: plan.faults,
      recent: failure === null && stray === null ? [] : result.recent,
    }
  } finally {
    process.off('unhandledRejection', onRejection)
    poison.uninstall()
  }
}
