import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { checkGroups } from '../cluster/test-cluster.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { World } from '../simulation/world.ts'

/** The party name of the clients of `sim.client()`. */
export const SCENARIO = 'scenario'

export interface ScenarioClusterOptions {
  readonly world: World
  /** The names of the processes of the scenario. */
  readonly processes: () => readonly string[]
}

/** Lets a scenario inject faults into the brokers itself. Drawn faults continue unless `faults` is `[]`. */
export class ScenarioCluster {
  readonly #world: World
  readonly #processes: () => readonly string[]

  constructor({ world, processes }: ScenarioClusterOptions) {
    this.#world = world
    this.#processes = processes
  }

  /** The number of brokers. Their ids begin with 1. */
  get brokers(): number {
    return this.#world.plan.nodes
  }

  /** Whether every broker runs and serves. */
  get isReady(): boolean {
    return this.#world.cluster.nodes.every(({ isReady }) => isReady)
  }

  /**
   * Kills a broker as SIGKILL does. Written data stays. Does nothing when it is down.
   * @throws VltavaError INVALID_ARGUMENT for an id that there is not; so do the others.
   */
  kill(id: NodeId): void {
    this.#node(id).kill()
  }

  /** Takes away the power: data that was not fsynced is lost or kept by chance, and connections end without a reset. */
  losePower(id: NodeId): void {
    this.#node(id).losePower()
  }

  /** Stops a broker as SIGTERM does. It first hands over its leaderships, which takes time. Does nothing when it is down. */
  stop(id: NodeId): void {
    this.#node(id).stop()
  }

  /** Starts a broker that is down. Does nothing when it runs. */
  restart(id: NodeId): void {
    this.#node(id).start()
  }

  /** Pauses a broker as SIGSTOP does. Its connections stay open. */
  pause(id: NodeId): void {
    this.#node(id).pause()
  }

  /** Continues a broker as SIGCONT does. */
  resume(id: NodeId): void {
    this.#node(id).resume()
  }

  /**
   * Cuts every link between the two groups in both directions. Messages wait.
   * @param groupA, groupB ids of brokers, names of processes, and `'scenario'` for the clients of `sim.client()`
   * @throws VltavaError INVALID_ARGUMENT for a party that there is not, or one in both groups.
   */
  partition(groupA: readonly (NodeId | string)[], groupB: readonly (NodeId | string)[]): void {
    checkGroups(groupA, groupB)
    const [a, b] = [groupA.map((party) => this.#nameOf(party)), groupB.map((party) => this.#nameOf(party))]
    this.#world.log(`partition ${a.join(',')} | ${b.join(',')}`)
    this.#world.network.partition([a, b])
  }

  /** Ends all partitions, including drawn ones. */
  heal(): void {
    this.#world.log('heal')
    this.#world.network.heal()
  }

  #node(id: NodeId): SimulatedNode {
    const node = this.#world.cluster.nodes.find((candidate) => candidate.id === id)
    if (node !== undefined) return node
    const range = this.brokers === 1 ? '1 is the only one' : `they are 1 to ${this.brokers}`
    throw new VltavaError('INVALID_ARGUMENT', `There is no broker ${String(id)}; ${range}.`)
  }

  #nameOf(party: NodeId | string): string {
    if (typeof party === 'number') return this.#node(party).name
    const names = [SCENARIO, ...this.#processes()]
    if (names.includes(party)) return party
    const detail = `There is no party "${party}"; there are the ids of the brokers, and ${names.join(', ')}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
}
