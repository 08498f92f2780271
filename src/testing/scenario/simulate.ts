import { NondeterministicApiGuard } from '../../io/platform/node/nondeterministic-api-guard.ts'
import { VltavaError } from '../../model/errors.ts'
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
 * @example
 * ```ts
 * import { simulate } from 'vltava/testing'
 *
 * const report = await simulate({ seed: 7, topics: [{ name: 'orders' }] }, async (sim) => {
 *   const { offset } = await sim.client().producer().send({ topic: 'orders', value: '3 apples' })
 *   return offset
 * })
 * console.log(report.value, report.virtualMs)
 * ```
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
  /** The number of seeds that were run. */
  readonly seeds: number
  /** The number of simulated events. */
  readonly events: number
  /** The sum of the virtual milliseconds of all runs. */
  readonly virtualMs: number
  /** How many times each fault was injected. */
  readonly faults: Readonly<Record<string, number>>
}

/**
 * Runs a scenario once for each of `seeds` consecutive seeds, starting at `from`, and stops at the first failure.
 * @throws SimulationError for the first failing seed; VltavaError like `simulate`
 * @example
 * ```ts
 * import assert from 'node:assert/strict'
 * import { simulateMany } from 'vltava/testing'
 *
 * await simulateMany({ seeds: 20, topics: [{ name: 'orders' }] }, async (sim) => {
 *   const producer = sim.client().producer()
 *   for (let n = 0; n < 10; n++) {
 *     const { offset } = await producer.send({ topic: 'orders', value: `order ${n}` })
 *     assert.equal(offset, n) // No retry has stored a duplicate.
 *     await sim.sleep(500)
 *   }
 * })
 * ```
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
