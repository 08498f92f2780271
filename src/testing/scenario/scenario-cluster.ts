import type { Duration } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { checkDisjointGroups } from '../cluster/test-cluster.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../simulation/simulation-environment.ts'
import type { RunningBrokers } from '../time/cluster-survey.ts'
import { TimeAdvancer } from '../time/time-advancer.ts'
import type { AdvanceTimeOptions, WhenIdleOptions } from '../time/time-options.ts'

/** The simulated host on which the clients from `sim.client()` run. */
export const SCENARIO_HOST = 'scenario'

/** Virtual time; it covers the longest faults and timeouts. */
const IDLE_TIMEOUT_MS = 180_000

export interface ScenarioClusterOptions {
  readonly environment: SimulationEnvironment
  readonly processNames: () => readonly string[]
}

/** Manual fault injection for a scenario (`sim.cluster`). Random faults continue as well, unless `faults` is `[]`. */
export class ScenarioCluster {
  readonly #environment: SimulationEnvironment
  readonly #processNames: () => readonly string[]
  readonly #advancer: TimeAdvancer | undefined

  constructor({ environment, processNames }: ScenarioClusterOptions) {
    this.#environment = environment
    this.#processNames = processNames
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
    const names = [SCENARIO_HOST, ...this.#processNames()]
    if (names.includes(member)) return member
    const detail = `There is no party "${member}"; there are the ids of the brokers, and ${names.join(', ')}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
}
