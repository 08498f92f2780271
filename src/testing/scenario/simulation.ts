// What a scenario of `simulate()` works with: its argument `sim`, and `sim.cluster` for faults that it injects itself.
import type { Random } from '../../base/random.ts'
import type { Duration } from '../../base/units.ts'
import type { Client } from '../../client/client.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { TestClientOptions } from '../cluster/test-client.ts'
import { checkDisjointGroups } from '../cluster/test-cluster.ts'
import { SimulatedClock } from '../simulation/simulated-clock.ts'
import { unhealthyReason } from '../simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../simulation/simulation-environment.ts'
import type { RunningBrokers } from '../time/cluster-survey.ts'
import { type AdvanceTimeOptions, TimeAdvancer, type WhenIdleOptions } from '../time/time-advancer.ts'
import {
  type ProcessMain,
  type ProcessOptions,
  type ScenarioContext,
  ScenarioProcess,
  type SimulationClock,
  withSleep,
} from './scenario-process.ts'

const UNTIL_POLL_MS = 20
const UNTIL_TIMEOUT_MS = 60_000
const QUIESCE_POLL_MS = 100
/** How long to wait for the cluster to recover; covers its longest timeouts. */
const QUIESCE_TIMEOUT_MS = 180_000
const PROCESS_NAME_PATTERN = /^[a-z][a-z0-9-]{0,40}$/

/** The options of `sim.until()`. */
export interface UntilOptions {
  /** Describes the condition in the timeout error. Default: its source code. */
  readonly what?: string
  /** The timeout in virtual milliseconds. Default 60,000. */
  readonly timeoutMs?: number
}

/**
 * The `sim` argument of a scenario: clients, processes, virtual time and manual faults.
 * @example
 * ```ts
 * import { simulate } from 'vltava/testing'
 *
 * await simulate({ seed: 1, topics: [{ name: 'orders' }] }, async (sim) => {
 *   const seen = new Set<number>() // Outlives the process, as a database would.
 *   sim.process('indexer', async (process) => {
 *     const records = process.client().consumer({ topic: 'orders', from: 'beginning' })
 *     for await (const { offset } of records) seen.add(offset)
 *   })
 *   await sim.client().producer().send({ topic: 'orders', value: '3 apples' })
 *   await sim.quiesce()
 *   await sim.until(() => seen.size === 1)
 * })
 * ```
 */
export class Simulation {
  /** The seed of the run. */
  readonly seed: number
  /** The virtual time. Use it instead of `Date` and `setTimeout`. */
  readonly clock: SimulationClock
  /** Seeded random numbers, instead of `Math.random`: `random.below(n)` returns an integer from 0 to n - 1. */
  readonly random: Random
  /** Injects broker and network faults manually. */
  readonly cluster: ScenarioCluster
  readonly #context: ScenarioContext
  readonly #environment: SimulationEnvironment
  readonly #clock: SimulatedClock

  /** Internal; use `simulate()`. */
  constructor(context: ScenarioContext) {
    const { seed, environment } = context
    this.seed = seed
    this.#context = context
    this.#environment = environment
    this.#clock = new SimulatedClock({ kernel: environment.kernel })
    this.clock = withSleep(environment.time?.clockFor(this.#clock) ?? this.#clock)
    this.random = environment.randomStreams.stream('scenario')
    this.cluster = new ScenarioCluster(context)
  }

  /**
   * Creates a client that faults never kill.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option
   */
  client(options: TestClientOptions = {}): Client {
    return this.#environment.cluster.client({ name: SCENARIO_HOST, clock: this.#clock, options }).client
  }

  /** Resolves after `ms` of virtual time. */
  sleep(ms: number): Promise<void> {
    return this.clock.sleep(ms)
  }

  /**
   * Starts a simulated process. The `crash-process` fault or the scenario can kill it at any `await`, and `main` then runs again
   * from the start. Keep durable state outside `main`, as you would in a database.
   * @param name a unique name of lower-case letters, digits and hyphens
   * @throws VltavaError INVALID_ARGUMENT for an invalid name or option
   */
  process(name: string, main: ProcessMain, options: ProcessOptions = {}): ScenarioProcess {
    const { onError = 'fail' } = options
    if (!PROCESS_NAME_PATTERN.test(name) || name === SCENARIO_HOST || /^(node|client)-\d+$/.test(name)) {
      const allowed =
        'small letters, digits and hyphens, up to 41, and not "scenario", "node-1" or "client-1"'
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `process: the name must be ${allowed}; got ${JSON.stringify(name)}.`,
      )
    }
    const { processes } = this.#context
    if (processes.some((other) => other.name === name)) {
      throw new VltavaError('INVALID_ARGUMENT', `process: there is a process "${name}" already.`)
    }
    if (typeof main !== 'function') {
      throw new VltavaError('INVALID_ARGUMENT', `process: main of "${name}" must be a function.`)
    }
    if (onError !== 'fail' && onError !== 'restart') {
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `process: onError must be "fail" or "restart", got ${String(onError)}.`,
      )
    }
    const process = new ScenarioProcess(this.#context, name, main, onError)
    processes.push(process)
    process.restart()
    return process
  }

  /** Adds a line to the trace. A SimulationError shows the last lines. */
  log(text: string): void {
    this.#environment.log(text)
  }

  /**
   * Resolves once the condition is true. It is checked every 20 virtual milliseconds.
   * @throws Error after `timeoutMs`
   */
  async until(condition: () => boolean, options: UntilOptions = {}): Promise<void> {
    const { what = condition.toString(), timeoutMs = UNTIL_TIMEOUT_MS } = options
    const deadlineMs = this.clock.monotonicMs() + timeoutMs
    while (!condition()) {
      if (this.clock.monotonicMs() >= deadlineMs) {
        throw new Error(`not within ${timeoutMs} ms of virtual time: ${what}`)
      }
      await this.sleep(UNTIL_POLL_MS)
    }
  }

  /**
   * Stops all faults permanently, restarts everything that is down, and resolves when every broker is ready and every replica is
   * in sync. Call it before asserting the final state.
   * @throws Error if the cluster does not recover within 180 s of virtual time
   */
  async quiesce(): Promise<void> {
    const { cluster } = this.#environment
    this.#environment.log('all faults are over')
    this.#context.endFaults()
    for (const process of this.#context.processes)
      if (!process.isRunning && !process.isFinished) process.restart()
    const deadlineMs = this.clock.monotonicMs() + QUIESCE_TIMEOUT_MS
    for (;;) {
      for (const node of cluster.nodes) node.start()
      const reason = unhealthyReason(cluster)
      if (reason === null) return
      if (this.clock.monotonicMs() >= deadlineMs)
        throw new Error(`the cluster does not become whole: ${reason}`)
      await this.sleep(QUIESCE_POLL_MS)
    }
  }
}

/** The simulated host on which the clients from `sim.client()` run. */
const SCENARIO_HOST = 'scenario'

/** Virtual time; it covers the longest faults and timeouts. */
const IDLE_TIMEOUT_MS = 180_000

/** Manual fault injection for a scenario (`sim.cluster`). Random faults continue as well, unless `faults` is `[]`. */
export class ScenarioCluster {
  readonly #environment: SimulationEnvironment
  readonly #processes: readonly ScenarioProcess[]
  readonly #advancer: TimeAdvancer | undefined

  constructor({ environment, processes }: ScenarioContext) {
    this.#environment = environment
    this.#processes = processes
    const { time } = environment
    this.#advancer =
      time && new TimeAdvancer({ time, brokers: () => this.#brokers(), timeoutMs: IDLE_TIMEOUT_MS })
  }

  /** The number of brokers. Their ids start at 1. */
  get brokers(): number {
    return this.#environment.config.nodes
  }

  /** Whether every broker is running and ready. */
  get isReady(): boolean {
    return this.#environment.cluster.nodes.every(({ isReady }) => isReady)
  }

  /**
   * Kills a broker, like SIGKILL. Written data is kept. Does nothing if the broker is down.
   * @throws VltavaError INVALID_ARGUMENT for an unknown id, as do the other methods
   */
  kill(id: NodeId): void {
    this.#node(id).kill()
  }

  /** Simulates a power failure: a random part of the unsynced data is lost, and connections go silent without a TCP reset. */
  losePower(id: NodeId): void {
    this.#node(id).losePower()
  }

  /**
   * Begins a graceful shutdown, like SIGTERM. Transferring leaderships takes virtual time. Does nothing if the broker is down.
   */
  stop(id: NodeId): void {
    this.#node(id).stop()
  }

  /** Starts a broker that is down. Does nothing if it is running. */
  restart(id: NodeId): void {
    this.#node(id).start()
  }

  /** Pauses a broker, like SIGSTOP. Its connections stay open. */
  pause(id: NodeId): void {
    this.#node(id).pause()
  }

  /** Resumes a paused broker, like SIGCONT. */
  resume(id: NodeId): void {
    this.#node(id).resume()
  }

  /**
   * Partitions the network between two groups until `heal`. Messages are held back in both directions.
   * @param groupA, groupB broker ids, process names, and `'scenario'` for the clients of `sim.client()`
   * @throws VltavaError INVALID_ARGUMENT if a member is unknown or in both groups
   */
  partition(groupA: readonly (NodeId | string)[], groupB: readonly (NodeId | string)[]): void {
    checkDisjointGroups(groupA, groupB)
    const a = groupA.map((member) => this.#resolveHostName(member))
    const b = groupB.map((member) => this.#resolveHostName(member))
    this.#environment.log(`partition ${a.join(',')} | ${b.join(',')}`)
    this.#environment.network.partition([a, b])
  }

  /** Removes all network partitions, including randomly injected ones. */
  heal(): void {
    this.#environment.log('heal')
    this.#environment.network.heal()
  }

  /**
   * Skips time like `advanceTime` of `startCluster()`, whereas `sim.sleep()` simulates every heartbeat on the way. The skipped time
   * shows in `sim.clock.wallMs()`. It ends no `sleep`, and does not count towards `limitMs`.
   * @throws VltavaError INVALID_ARGUMENT for an invalid argument, or with the fault `clock`; REQUEST_TIMED_OUT
   */
  async advanceTime(duration: Duration, options: AdvanceTimeOptions = {}): Promise<void> {
    this.#environment.log(`advance time by ${String(duration)}`)
    await this.#requireAdvancer('advanceTime').advance(duration, options)
  }

  /**
   * Resolves when the running workers have handled every record that is due.
   * @throws VltavaError like `advanceTime`
   */
  async whenIdle(options: WhenIdleOptions = {}): Promise<void> {
    await this.#requireAdvancer('whenIdle').whenIdle(options)
  }

  #requireAdvancer(call: string): TimeAdvancer {
    if (this.#advancer !== undefined) return this.#advancer
    const detail = `${call}: the fault "clock" gives each broker a time of its own. Leave it out, or use sim.sleep() and sim.until().`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }

  /** While random faults are on, a broker that is down counts as starting, because it will be restarted. */
  #brokers(): RunningBrokers {
    const { cluster, config } = this.#environment
    const nodes = cluster.nodes.filter((node) => node.currentIncarnation !== null || config.faults.length > 0)
    return new Map(nodes.map(({ id, isReady, server }) => [id, isReady ? server!.broker : null]))
  }

  #node(id: NodeId): SimulatedNode {
    const node = this.#environment.cluster.nodes.find((candidate) => candidate.id === id)
    if (node !== undefined) return node
    const range = this.brokers === 1 ? '1 is the only one' : `they are 1 to ${this.brokers}`
    throw new VltavaError('INVALID_ARGUMENT', `There is no broker ${String(id)}; ${range}.`)
  }

  #resolveHostName(member: NodeId | string): string {
    if (typeof member === 'number') return this.#node(member).name
    const names = [SCENARIO_HOST, ...this.#processes.map(({ name }) => name)]
    if (names.includes(member)) return member
    const detail = `There is no party "${member}"; there are the ids of the brokers, and ${names.join(', ')}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
}
