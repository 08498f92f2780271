// The machines of the cluster, as the operator's tooling manages them: it configures nodes, keeps them running and probes them.
import type { NodeId } from '../../../src/model/ids.ts'
import { Nemesis } from '../../../src/testing/simulation/nemesis.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import type { SimulationEnvironment } from '../../../src/testing/simulation/simulation-environment.ts'
import { sleep } from '../run/operator.ts'
import type { OperationsPlan } from './operations-plan.ts'

const PORT = 1
const SUPERVISE_MS = 100
/** How long faults go on after the operator has acted. */
const FAULTS_LAST_MS = 2_500

export interface FleetOptions {
  readonly world: SimulationEnvironment
  readonly plan: OperationsPlan
  readonly clock: SimulatedClock
  readonly onMark: (name: string) => void
}

export class Fleet {
  readonly #options: FleetOptions
  /** Whether each member has the controller role. */
  readonly #members = new Map<NodeId, boolean>()
  /** The members that are restarted when they are down. */
  readonly #wanted = new Set<NodeId>()
  #outcasts: readonly NodeId[] = []
  #lastId = 0
  #nemesis: Nemesis | null = null
  #faultPeriods = 0

  constructor(options: FleetOptions) {
    this.#options = options
    const supervise = (): void => {
      if (this.#nemesis === null) for (const id of this.#wanted) this.node(id).start()
      options.clock.setTimer(SUPERVISE_MS, supervise)
    }
    options.clock.setTimer(0, supervise)
  }

  get members(): readonly NodeId[] {
    return [...this.#members.keys()]
  }

  get controllers(): readonly NodeId[] {
    return this.members.filter((id) => this.#members.get(id))
  }

  get unusedMachines(): number {
    return this.#options.world.cluster.nodes.length - this.#lastId
  }

  node(id: NodeId): SimulatedNode {
    return this.#options.world.cluster.node(id)
  }

  /** Adds nodes with new ids, without starting them. Running nodes get the new list of controllers at their next start. */
  add(count: number): readonly NodeId[] {
    const ids = Array.from({ length: count }, () => ++this.#lastId)
    for (const id of ids) this.#members.set(id, this.controllers.length < this.#options.plan.controllersMax)
    this.#configure()
    return ids
  }

  remove(id: NodeId): void {
    this.#wanted.delete(id)
    this.#members.delete(id)
    this.#configure()
  }

  start(ids: readonly NodeId[]): void {
    for (const id of ids) {
      this.#wanted.add(id)
      this.node(id).start()
    }
  }

  async stop(id: NodeId): Promise<void> {
    this.#wanted.delete(id)
    const node = this.node(id)
    while (node.currentIncarnation !== null) {
      node.stop()
      await sleep(this.#options.clock, SUPERVISE_MS)
    }
  }

  kill(id: NodeId): void {
    this.#wanted.delete(id)
    this.node(id).kill()
  }

  /** The machine vanishes with its disk. */
  destroy(id: NodeId): void {
    this.#wanted.delete(id)
    this.node(id).losePower()
    this.node(id).wipeDisk()
  }

  /** Starts nodes with their disks from before a recovery, until `meanwhile` ends. They are expected to end themselves. */
  async letOutcastsReturn(ids: readonly NodeId[], meanwhile: () => Promise<void>): Promise<void> {
    this.#outcasts = ids
    for (const id of ids) this.node(id).start()
    await meanwhile()
    for (const id of ids) this.kill(id)
    this.#outcasts = []
  }

  isOutcast(id: NodeId): boolean {
    return this.#outcasts.includes(id)
  }

  /** What `vltava health --in-sync` checks. */
  async isInSync(id: NodeId): Promise<boolean> {
    const node = this.node(id)
    if (node.currentIncarnation?.clock.isPaused !== false) return false
    const handler = this.#options.world.network.httpHandlerAt({ host: node.name, port: PORT })
    return (await handler?.({ method: 'GET', path: '/readyz/in-sync' }))?.status === 200
  }

  /** Injects faults into the running members, for a short time or until `endFaults`. */
  beginFaults(): void {
    this.endFaults()
    const { world, plan, clock, onMark } = this.#options
    if (plan.faults.length === 0) return
    const { kernel, network, cluster } = world
    const nemesis = new Nemesis({
      ...{ kernel, network, config: plan },
      cluster: { nodes: [...this.#wanted].map((id) => this.node(id)), hostNames: cluster.hostNames },
      random: world.randomStreams.stream(`faults-${++this.#faultPeriods}`),
      onTrace: (line) => world.log(line),
      onFault: () => onMark('fault during an operation'),
    })
    this.#nemesis = nemesis
    nemesis.start()
    clock.setTimer(FAULTS_LAST_MS, () => {
      if (this.#nemesis === nemesis) this.endFaults()
    })
  }

  endFaults(): void {
    this.#nemesis?.stop()
    this.#nemesis = null
  }

  #configure(): void {
    const voters = this.controllers.map((id) => `${id}@${this.node(id).name}:${PORT}`).join(',')
    for (const [id, isController] of this.#members) {
      this.node(id).settings = {
        'process.roles': isController ? 'broker,controller' : 'broker',
        'controller.quorum.voters': voters,
      }
    }
  }
}
