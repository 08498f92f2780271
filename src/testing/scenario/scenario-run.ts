// Runs one seed of `simulate()`: starts the simulated cluster, then the faults and the scenario, which is the user's test function, and
// reports the result. While simulated code runs, a guard makes real timers, clocks and random numbers throw, because they would make the
// run unrepeatable.
//
// The environment's `kernel` runs the events in virtual time, and its `nemesis` injects the faults of brokers, disks and the network.
// `ProcessCrasher` kills the processes that the scenario has started.

import { NondeterministicApiGuard, PoisonError } from '../../io/platform/node/nondeterministic-api-guard.ts'
import { VltavaError } from '../../model/errors.ts'
import { unhealthyReason } from '../simulation/cluster-health.ts'
import { RandomStreams } from '../simulation/random-streams.ts'
import { SimulationEnvironment } from '../simulation/simulation-environment.ts'
import { ProcessCrasher } from './process-crasher.ts'
import { scenarioEnvironmentConfig } from './scenario-config.ts'
import type { ScenarioProcess } from './scenario-process.ts'
import type { ResolvedScenarioOptions, SimulateOptions } from './simulate-options.ts'
import { Simulation } from './simulation.ts'
import { SimulationError, type SimulationErrorDetails, userCodeLocation } from './simulation-error.ts'

/** The virtual time allowed for cluster startup and topic creation, during which no faults are injected. */
const SETUP_TIMEOUT_MS = 120_000
const NODE_START_JITTER_MS = 100
const EVENTS_PER_HEALTH_CHECK = 20

const REAL_IO_ERROR_MESSAGE =
  'code of the scenario ran outside of the simulation: it waited for something real, such as I/O, a timer or a worker of ' +
  'this machine, which a simulation knows nothing of'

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

export interface ScenarioRunOptions<T> {
  /** The options as the user passed them, for the reproduction hint in errors. */
  readonly options: SimulateOptions
  readonly resolvedOptions: ResolvedScenarioOptions
  readonly scenario: Scenario<T>
}

export class ScenarioRun<T> {
  readonly #options: ScenarioRunOptions<T>
  readonly #realIoGuard: NondeterministicApiGuard
  readonly #environment: SimulationEnvironment
  readonly #processes: ScenarioProcess[] = []
  readonly #crasher: ProcessCrasher
  readonly #faultCounts: Record<string, number> = {}
  #isSimulating = false
  #firstFailure: Pick<SimulationErrorDetails, 'description' | 'cause'> | null = null

  constructor(options: ScenarioRunOptions<T>) {
    this.#options = options
    const { seed, settings, onLine } = options.resolvedOptions
    const streams = new RandomStreams(seed)
    const onFault = (name: string): void => {
      this.#faultCounts[name] = (this.#faultCounts[name] ?? 0) + 1
    }
    this.#environment = new SimulationEnvironment({
      canSkipTime: true,
      streams,
      config: scenarioEnvironmentConfig(streams, options.resolvedOptions),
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
    this.#crasher = new ProcessCrasher({
      environment: this.#environment,
      processes: this.#processes,
      onFault,
    })
    this.#realIoGuard = new NondeterministicApiGuard((error) =>
      this.#fail(this.#messageWithLocation(error), error),
    )
  }

  /** @throws SimulationError on any failure. The patched globals are always restored. */
  async run(): Promise<SimulationReport<T>> {
    const { kernel, trace, nemesis } = this.#environment
    const { resolvedOptions, scenario } = this.#options
    try {
      await this.#setUp()
      this.#environment.log('the scenario begins')
      nemesis.start()
      if (resolvedOptions.faults.includes('crash-process')) this.#crasher.start()
      const sim = new Simulation({
        seed: resolvedOptions.seed,
        environment: this.#environment,
        processes: this.#processes,
        endFaults: () => this.#endFaults(),
        onFailure: (what, cause) => this.#fail(what, cause),
      })
      const value = await this.#simulateUntilSettled(async () => scenario(sim), {
        limitMs: resolvedOptions.limitMs,
        what: 'the scenario',
      })
      return {
        value,
        seed: resolvedOptions.seed,
        digest: trace.digest(),
        events: kernel.executedEventCount,
        virtualMs: kernel.nowMs,
        faults: this.#faultCounts,
      }
    } catch (thrown) {
      throw this.#asSimulationError(thrown)
    } finally {
      this.#realIoGuard.uninstall()
      this.#tearDown()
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
    const { topics } = this.#options.resolvedOptions
    if (topics.length === 0) return
    await this.#simulateUntilSettled(
      async () => {
        const { client } = cluster.client()
        for (const topic of topics) await client.admin.createTopic(topic)
        await client.close()
      },
      { limitMs: SETUP_TIMEOUT_MS, what: 'making the topics' },
    )
  }

  /** Starts `work` as a simulation event, and runs the simulation until its promise settles. */
  async #simulateUntilSettled<R>(
    work: () => Promise<R>,
    { limitMs, what }: { readonly limitMs: number; readonly what: string },
  ): Promise<R> {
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

  #endFaults(): void {
    this.#environment.nemesis.stop()
    this.#crasher.stop()
  }

  #tearDown(): void {
    const { nodes, clients } = this.#environment.cluster
    for (const node of nodes) node.kill()
    for (const { clock } of clients) clock.halt()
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
      options: this.#options.options,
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
