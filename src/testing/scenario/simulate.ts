import { VltavaError } from '../../model/errors.ts'
import { NondeterministicApiGuard } from '../../platform/node/nondeterministic-api-guard.ts'
import { checkRealTimers } from '../cluster/real-timers-check.ts'
import { type Scenario, ScenarioRun, type SimulationReport } from './scenario-run.ts'
import {
  resolveSimulateManyOptions,
  resolveSimulateOptions,
  type SimulateManyOptions,
  type SimulateOptions,
} from './simulate-options.ts'

/**
 * Runs a scenario against a simulated cluster: the real client and broker code on a simulated clock, network and disks. Time is
 * virtual, the seed determines the faults, and the same seed reproduces the same run.
 *
 * The scenario must get time, timers, random numbers and I/O from `sim`. The real ones (`Date`, `setTimeout`, `Math.random` and
 * so on) throw a PoisonError meanwhile. Only one simulation can run at a time in a Node process.
 * @param scenario the test function. Fault injection starts when it is called.
 * @throws SimulationError if the scenario throws, times out, or uses real time or I/O. It includes the seed, the call that
 * reproduces the failure, and the original error as `cause`. VltavaError INVALID_ARGUMENT or INVALID_CONFIG for bad options.
 */
export async function simulate<T>(
  options: SimulateOptions,
  scenario: Scenario<T>,
): Promise<SimulationReport<T>> {
  checkScenario(scenario, 'simulate')
  const resolvedOptions = resolveSimulateOptions(options)
  if (NondeterministicApiGuard.isInstalled) {
    const detail = 'simulate: another simulation runs in this process; await it before the next one begins.'
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  checkRealTimers('simulate')
  return await new ScenarioRun({ options, resolvedOptions, scenario }).run()
}

/** The totals of `simulateMany`, over all seeds. */
export interface SimulationSummary {
  readonly seeds: number
  readonly events: number
  readonly virtualMs: number
  /** How many times each fault was injected. */
  readonly faults: Readonly<Record<string, number>>
}

/**
 * Runs a scenario once for each of `seeds` consecutive seeds, starting at `from`, and stops at the first failure.
 * @throws SimulationError for the first failing seed; VltavaError like `simulate`
 */
export async function simulateMany<T>(
  options: SimulateManyOptions,
  scenario: Scenario<T>,
): Promise<SimulationSummary> {
  checkScenario(scenario, 'simulateMany')
  const { seeds, from, scenario: shared } = resolveSimulateManyOptions(options)
  const faults: Record<string, number> = {}
  let events = 0
  let virtualMs = 0
  for (let seed = from; seed < from + seeds; seed++) {
    const report = await simulate({ ...shared, seed }, scenario)
    events += report.events
    virtualMs += report.virtualMs
    for (const [name, count] of Object.entries(report.faults)) faults[name] = (faults[name] ?? 0) + count
  }
  return { seeds, events, virtualMs, faults }
}

function checkScenario(scenario: unknown, what: string): void {
  if (typeof scenario === 'function') return
  throw new VltavaError('INVALID_ARGUMENT', `${what}: the second argument must be a function, the scenario.`)
}
