import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { checkDisjointGroups } from '../cluster/test-cluster.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../simulation/simulation-environment.ts'

/** The simulated host on which the clients from `sim.client()` run. */
export const SCENARIO_HOST = 'scenario'

export interface ScenarioClusterOptions {
  readonly environment: SimulationEnvironment
  readonly processNames: () => readonly string[]
}

/** Manual fault injection for a scenario (`sim.cluster`). Random faults continue as well, unless `faults` is `[]`. */
export class ScenarioCluster {
  readonly #environment: SimulationEnvironment
  readonly #processNames: () => readonly string[]

  constructor({ environment, processNames }: ScenarioClusterOptions) {
    this.#environment = environment
    this.#processNames = processNames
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
