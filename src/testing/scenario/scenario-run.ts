// Runs a scenario with one seed: starts the cluster, then the faults and the scenario, and reports the result.

import { VltavaError } from '../../model/errors.ts'
import { NodePoison, PoisonError } from '../../platform/node/node-poison.ts'
import { healthProblem } from '../simulation/cluster-health.ts'
import { RandomStreams } from '../simulation/random-streams.ts'
import { World } from '../simulation/world.ts'
import { ProcessCrasher } from './process-crasher.ts'
import { scenarioPlan } from './scenario-plan.ts'
import type { ScenarioProcess } from './scenario-process.ts'
import type { ResolvedScenario, SimulateOptions } from './simulate-options.ts'
import { Simulation } from './simulation.ts'
import { SimulationError, userCodeLocation } from './simulation-error.ts'

/** The virtual time allowed for cluster startup and topic creation, during which no faults are injected. */
const SETUP_LIMIT_MS = 120_000
/** All nodes start within this time. */
const START_SPREAD_MS = 100
const CHECK_EVERY_EVENTS = 20

const REAL_IO_MESSAGE =
  'code of the scenario ran outside of the simulation: it waited for something real, such as I/O, a timer or a worker of ' +
  'this machine, which a simulation knows nothing of'

/** The test function to simulate. The simulation ends when it returns or its promise settles. */
export type Scenario<T> = (sim: Simulation) => Promise<T> | T

/** The report of a successful simulation. */
export interface SimulationReport<T> {
  /** The scenario's return value. */
  readonly value: T
  readonly seed: number
  /** SHA-256 of the trace. Equal for all runs with the same seed, options and code. */
  readonly digest: string
  readonly events: number
  /** Virtual milliseconds from the start of the cluster to the end of the scenario. */
  readonly virtualMs: number
  /** How many times each fault was injected. */
  readonly faults: Readonly<Record<string, number>>
}

export interface ScenarioRunOptions<T> {
  /** The options as the user passed them, for the reproduction hint in errors. */
  readonly options: SimulateOptions
  readonly resolved: ResolvedScenario
  readonly scenario: Scenario<T>
}

interface Problem {
  readonly what: string
  readonly cause: unknown
}

export class ScenarioRun<T> {
  readonly #options: ScenarioRunOptions<T>
  readonly #realIoTrap: NodePoison
  readonly #world: World
  readonly #processes: ScenarioProcess[] = []
  readonly #crasher: ProcessCrasher
  readonly #faults: Record<string, number> = {}
  #isSimulating = false
  #problem: Problem | null = null

  constructor(options: ScenarioRunOptions<T>) {
    this.#options = options
    const { seed, settings, onLine } = options.resolved
    const streams = new RandomStreams(seed)
    const onFault = (name: string): void => {
      this.#faults[name] = (this.#faults[name] ?? 0) + 1
    }
    this.#world = new World({
      streams,
      plan: scenarioPlan(streams, options.resolved),
      settings: settings as Readonly<Record<string, string | number>>,
      faultHooks: { onFault },
      onLine: onLine ?? undefined,
      onTurn: { begin: () => this.#setSimulating(true), end: () => this.#setSimulating(false) },
      onStray: () => this.#failOnRealIo(),
      onFailure: ({ node, reason, error }) => {
        const world = this.#world
        if (world.hasRecentDiskFault(node)) world.nemesis.nodeEnded(world.cluster.node(node))
        else this.#fail(`broker ${node} ended itself, which is a bug of Vltava: ${reason}`, error)
      },
    })
    this.#world.log(`seed ${seed} ${JSON.stringify(this.#world.plan)}`)
    this.#crasher = new ProcessCrasher({ world: this.#world, processes: this.#processes, onFault })
    this.#realIoTrap = new NodePoison((error) => this.#fail(this.#describe(error), error))
  }

  /** @throws SimulationError on any failure. The patched globals are always restored. */
  async run(): Promise<SimulationReport<T>> {
    const { kernel, trace, nemesis } = this.#world
    const { resolved, scenario } = this.#options
    try {
      await this.#setUp()
      this.#world.log('the scenario begins')
      nemesis.start()
      if (resolved.faults.includes('crash-process')) this.#crasher.start()
      const sim = new Simulation({
        seed: resolved.seed,
        world: this.#world,
        processes: this.#processes,
        endFaults: () => this.#endFaults(),
        onProblem: (what, cause) => this.#fail(what, cause),
      })
      const value = await this.#whenDone(async () => scenario(sim), {
        limitMs: resolved.limitMs,
        what: 'the scenario',
      })
      return {
        value,
        seed: resolved.seed,
        digest: trace.digest(),
        events: kernel.events,
        virtualMs: kernel.nowMs,
        faults: this.#faults,
      }
    } catch (thrown) {
      throw this.#asSimulationError(thrown)
    } finally {
      this.#realIoTrap.remove()
      this.#tearDown()
    }
  }

  async #setUp(): Promise<void> {
    const { kernel, streams, cluster } = this.#world
    const random = streams.stream('start')
    for (const node of cluster.nodes) kernel.schedule(random.below(START_SPREAD_MS), () => node.start())
    let events = 0
    await this.#run({
      untilMs: SETUP_LIMIT_MS,
      isDone: () => ++events % CHECK_EVERY_EVENTS === 0 && healthProblem(cluster) === null,
      onLate: () => `the cluster did not come up: ${healthProblem(cluster)}`,
    })
    const { topics } = this.#options.resolved
    if (topics.length === 0) return
    await this.#whenDone(
      async () => {
        const { client } = cluster.client()
        for (const topic of topics) await client.admin.createTopic(topic)
        await client.close()
      },
      { limitMs: SETUP_LIMIT_MS, what: 'making the topics' },
    )
  }

  /** Starts `work` as a simulation event, and runs the simulation until its promise settles. */
  async #whenDone<R>(
    work: () => Promise<R>,
    { limitMs, what }: { readonly limitMs: number; readonly what: string },
  ): Promise<R> {
    const { kernel } = this.#world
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
    await this.#run({
      untilMs: kernel.nowMs + limitMs,
      isDone: () => outcome !== null,
      onLate: () =>
        `${what} did not end within ${limitMs} ms of virtual time (limitMs). It waits for something that does not ` +
        'happen, or for something real, which a simulation does not wait for',
    })
    return outcome!.value
  }

  async #run(until: {
    readonly untilMs: number
    readonly isDone: () => boolean
    readonly onLate: () => string
  }): Promise<void> {
    const { untilMs, isDone, onLate } = until
    const end = await this.#world.kernel.run({
      untilMs,
      afterEvent: () => this.#problem !== null || isDone(),
    })
    if (this.#problem === null && end !== 'condition' && !isDone()) this.#fail(onLate(), undefined)
    if (this.#problem !== null) throw new Error(this.#problem.what, { cause: this.#problem.cause })
  }

  #setSimulating(isBeginning: boolean): void {
    this.#isSimulating = isBeginning
    if (isBeginning) this.#realIoTrap.begin()
    else this.#realIoTrap.end()
  }

  #endFaults(): void {
    this.#world.nemesis.stop()
    this.#crasher.stop()
  }

  #tearDown(): void {
    const { nodes, clients } = this.#world.cluster
    for (const node of nodes) node.kill()
    for (const { clock } of clients) clock.halt()
  }

  #failOnRealIo(): void {
    const error = new Error(REAL_IO_MESSAGE)
    this.#fail(this.#describe(error), error)
  }

  #describe(error: Error): string {
    const place = userCodeLocation(error)
    return place === null ? error.message : `${error.message} It was at ${place}.`
  }

  #fail(what: string, cause: unknown): void {
    this.#problem ??= { what, cause }
  }

  #asSimulationError(thrown: unknown): unknown {
    const { kernel, trace, highlights } = this.#world
    const problem = this.#problem ?? { what: showError(thrown), cause: thrown }
    return new SimulationError({
      what: problem.what,
      options: this.#options.options,
      virtualMs: kernel.nowMs,
      events: kernel.events,
      highlights,
      trace: trace.recent,
      ...(problem.cause === undefined ? {} : { cause: problem.cause }),
    })
  }
}

function showError(thrown: unknown): string {
  if (thrown instanceof VltavaError) return `${thrown.name} ${thrown.code}: ${thrown.message}`
  if (thrown instanceof PoisonError) return thrown.message
  return String(thrown)
}
