// `simulate()` and `simulateMany()` run a user's test function, the *scenario*, against a cluster in virtual time, with faults that a seed
// chooses.
import { NondeterministicApiGuard, PoisonError } from '../../io/platform/node/nondeterministic-api-guard.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkRealTimers } from '../cluster/test-settings.ts'
import { RandomStreams, randomElement } from '../process/random-choices.ts'
import { unhealthyReason } from '../simulation/simulated-cluster.ts'
import { type EnvironmentConfig, SimulationEnvironment } from '../simulation/simulation-environment.ts'
import { ProcessCrasher, type ScenarioProcess } from './scenario-process.ts'
import {
  type ResolvedScenarioOptions,
  resolveSimulateManyOptions,
  resolveSimulateOptions,
  type SimulateManyOptions,
  type SimulateOptions,
} from './simulate-options.ts'
import { Simulation } from './simulation.ts'
import { SimulationError, type SimulationErrorDetails, userCodeLocation } from './simulation-error.ts'

/** The test function to simulate. The simulation ends when it returns or its promise settles. */
export type Scenario<T> = (sim: Simulation) => Promise<T> | T

/** The report of a successful simulation. */
export interface SimulationReport<T> {
  /** The scenario's return value. */
  readonly value: T
  /** The seed of the run. */
  readonly seed: number
  /** SHA-256 of the trace. Equal for all runs with the same seed, options and code. */
  readonly digest: string
  /** The number of simulated events. */
  readonly events: number
  /** Virtual milliseconds from the start of the cluster to the end of the scenario. */
  readonly virtualMs: number
  /** How many times each fault was injected. */
  readonly faults: Readonly<Record<string, number>>
}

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
  return await new ScenarioRun(options, resolvedOptions).run(scenario)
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

/** The virtual time allowed for cluster startup and topic creation, during which no faults are injected. */
const SETUP_TIMEOUT_MS = 120_000
const NODE_START_JITTER_MS = 100
const EVENTS_PER_HEALTH_CHECK = 20

const REAL_IO_ERROR_MESSAGE =
  'code of the scenario ran outside of the simulation: it waited for something real, such as I/O, a timer or a worker of ' +
  'this machine, which a simulation knows nothing of'

/**
 * Runs one seed of `simulate()`: starts the simulated cluster, then the faults and the scenario, which is the user's test function, and
 * reports the result. While simulated code runs, a guard makes real timers, clocks and random numbers throw, because they would make the
 * run unrepeatable.
 *
 * The environment's `kernel` runs the events in virtual time, and its `nemesis` injects the faults of brokers, disks and the network.
 * `ProcessCrasher` kills the processes that the scenario has started.
 */
class ScenarioRun {
  /** The options as the user passed them, for the reproduction hint in errors. */
  readonly #given: SimulateOptions
  readonly #options: ResolvedScenarioOptions
  readonly #realIoGuard: NondeterministicApiGuard
  readonly #environment: SimulationEnvironment
  readonly #processes: ScenarioProcess[] = []
  readonly #crasher: ProcessCrasher
  readonly #faultCounts: Record<string, number> = {}
  #isSimulating = false
  #firstFailure: Pick<SimulationErrorDetails, 'description' | 'cause'> | null = null

  constructor(given: SimulateOptions, options: ResolvedScenarioOptions) {
    this.#given = given
    this.#options = options
    const { seed, settings, onLine } = options
    const streams = new RandomStreams(seed)
    const onFault = (name: string): void => {
      this.#faultCounts[name] = (this.#faultCounts[name] ?? 0) + 1
    }
    this.#environment = new SimulationEnvironment({
      canSkipTime: true,
      streams,
      config: scenarioEnvironmentConfig(streams, options),
      settings: settings as Readonly<Record<string, string | number>>,
      faultHooks: { onFault },
      onTraceLine: onLine ?? undefined,
      onTurn: { begin: () => this.#setSimulating(true), end: () => this.#setSimulating(false) },
      onStray: () => this.#failOnRealIo(),
      onFailure: ({ node, reason, error }) => {
        const environment = this.#environment
        if (environment.hasRecentDiskFault(node))
          environment.nemesis.restartCrashedNode(environment.cluster.node(node))
        else this.#fail(`broker ${node} ended itself, which is a bug of Vltava: ${reason}`, error)
      },
    })
    this.#environment.log(`seed ${seed} ${JSON.stringify(this.#environment.config)}`)
    this.#crasher = new ProcessCrasher(this.#environment, this.#processes, onFault)
    this.#realIoGuard = new NondeterministicApiGuard((error) =>
      this.#fail(this.#messageWithLocation(error), error),
    )
  }

  /** @throws SimulationError on any failure. The patched globals are always restored. */
  async run<T>(scenario: Scenario<T>): Promise<SimulationReport<T>> {
    const { kernel, trace, nemesis, cluster } = this.#environment
    const { seed, faults, limitMs } = this.#options
    try {
      await this.#setUp()
      this.#environment.log('the scenario begins')
      nemesis.start()
      if (faults.includes('crash-process')) this.#crasher.start()
      const sim = new Simulation({
        seed,
        environment: this.#environment,
        processes: this.#processes,
        endFaults: () => {
          nemesis.stop()
          this.#crasher.stop()
        },
        onFailure: (what, cause) => this.#fail(what, cause),
      })
      const value = await this.#simulateUntilSettled('the scenario', limitMs, async () => scenario(sim))
      return {
        value,
        seed,
        digest: trace.digest(),
        events: kernel.executedEventCount,
        virtualMs: kernel.nowMs,
        faults: this.#faultCounts,
      }
    } catch (thrown) {
      throw this.#asSimulationError(thrown)
    } finally {
      this.#realIoGuard.uninstall()
      for (const node of cluster.nodes) node.kill()
      for (const { clock } of cluster.clients) clock.halt()
    }
  }

  async #setUp(): Promise<void> {
    const { kernel, randomStreams, cluster } = this.#environment
    const random = randomStreams.stream('start')
    for (const node of cluster.nodes) kernel.schedule(random.below(NODE_START_JITTER_MS), () => node.start())
    let events = 0
    await this.#simulateUntil({
      untilMs: SETUP_TIMEOUT_MS,
      isDone: () => ++events % EVENTS_PER_HEALTH_CHECK === 0 && unhealthyReason(cluster) === null,
      timeoutMessage: () => `the cluster did not come up: ${unhealthyReason(cluster)}`,
    })
    const { topics } = this.#options
    if (topics.length === 0) return
    await this.#simulateUntilSettled('making the topics', SETUP_TIMEOUT_MS, async () => {
      const { client } = cluster.client()
      for (const topic of topics) await client.admin.createTopic(topic)
      await client.close()
    })
  }

  /** Starts `work` as a simulation event, and runs the simulation until its promise settles. */
  async #simulateUntilSettled<R>(what: string, limitMs: number, work: () => Promise<R>): Promise<R> {
    const { kernel } = this.#environment
    let outcome: { readonly value: R } | null = null
    kernel.schedule(kernel.nowMs, () => {
      work().then(
        (value) => {
          if (!this.#isSimulating) this.#failOnRealIo()
          outcome = { value }
        },
        (error: unknown) => this.#fail(`${what} threw ${showError(error)}`, error),
      )
    })
    await this.#simulateUntil({
      untilMs: kernel.nowMs + limitMs,
      isDone: () => outcome !== null,
      timeoutMessage: () =>
        `${what} did not end within ${limitMs} ms of virtual time (limitMs). It waits for something that does not ` +
        'happen, or for something real, which a simulation does not wait for',
    })
    return outcome!.value
  }

  async #simulateUntil(until: {
    readonly untilMs: number
    readonly isDone: () => boolean
    readonly timeoutMessage: () => string
  }): Promise<void> {
    const { untilMs, isDone, timeoutMessage } = until
    const end = await this.#environment.kernel.run({
      untilMs,
      afterEvent: () => this.#firstFailure !== null || isDone(),
    })
    if (this.#firstFailure === null && end !== 'condition' && !isDone())
      this.#fail(timeoutMessage(), undefined)
    if (this.#firstFailure !== null)
      throw new Error(this.#firstFailure.description, { cause: this.#firstFailure.cause })
  }

  #setSimulating(isSimulating: boolean): void {
    this.#isSimulating = isSimulating
    if (isSimulating) this.#realIoGuard.startEnforcing()
    else this.#realIoGuard.stopEnforcing()
  }

  #failOnRealIo(): void {
    const error = new Error(REAL_IO_ERROR_MESSAGE)
    this.#fail(this.#messageWithLocation(error), error)
  }

  #messageWithLocation(error: Error): string {
    const location = userCodeLocation(error)
    return location === null ? error.message : `${error.message} It was at ${location}.`
  }

  #fail(description: string, cause: unknown): void {
    this.#firstFailure ??= { description, cause }
  }

  #asSimulationError(thrown: unknown): unknown {
    const { kernel, trace, recentNonIoTraceLines } = this.#environment
    const failure = this.#firstFailure ?? { description: showError(thrown), cause: thrown }
    return new SimulationError({
      ...failure,
      options: this.#given,
      virtualMs: kernel.nowMs,
      events: kernel.executedEventCount,
      recentNonIoTraceLines,
      trace: trace.recentLines,
    })
  }
}

function showError(thrown: unknown): string {
  if (thrown instanceof VltavaError) return `${thrown.name} ${thrown.code}: ${thrown.message}`
  if (thrown instanceof PoisonError) return thrown.message
  return String(thrown)
}

const VOTERS_MAX = 3

/** Combines the user's options with network and disk speeds chosen by the seed. */
function scenarioEnvironmentConfig(
  streams: RandomStreams,
  scenario: ResolvedScenarioOptions,
): EnvironmentConfig {
  const random = streams.stream('plan')
  const { brokers, faults, faultEveryMs, faultLastsMs } = scenario
  const everyMs = randomElement(random, [1_000, 2_000, 5_000])
  const lastsMs = randomElement(random, [300, 1_000, 3_000])
  return {
    nodes: brokers,
    voters: brokers < VOTERS_MAX ? 1 : VOTERS_MAX,
    latency: randomElement(random, [
      { minMs: 0.1, meanMs: 0.5 },
      { minMs: 0.5, meanMs: 3 },
      { minMs: 2, meanMs: 20 },
    ]),
    bytesPerMs: 100_000,
    disk: randomElement(random, [
      { syncMs: 0.5, otherMs: 0.05 },
      { syncMs: 3, otherMs: 0.3 },
      { syncMs: 25, otherMs: 1 },
    ]),
    faults: faults.filter((name) => name !== 'crash-process'),
    faultEveryMs: faultEveryMs ?? everyMs,
    faultLastsMs: faultLastsMs ?? lastsMs,
  }
}
