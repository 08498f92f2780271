// The machines of both regions: their roles, the slow link between them, their faults, and the points that the standbys report.
//
// - SBY-02: a standby never leads, never votes, and is in no list of replicas
import type { ClusterImage } from '../../../src/core/metadata/cluster-image.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { FaultName } from '../../../src/testing/cluster/faults.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
} from '../../../src/testing/process/random-choices.ts'
import { Nemesis } from '../../../src/testing/simulation/nemesis.ts'
import { PORT, type RunningNodeView } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import type { StandbyContext } from './standby-context.ts'

const SUPERVISE_MS = 200
const CUT_EVERY_MS = 1_000
const CUT_MAX_MS = 3_000

export class Regions {
  /** As the operator has set them up, whatever the metadata says. */
  readonly standbys = new Set<NodeId>()
  /** The nodes that are restarted when they are down. */
  readonly members = new Set<NodeId>()
  readonly #context: StandbyContext
  /** The time of the latest point that anybody has reported for each standby. */
  readonly #reportedPoints = new Map<NodeId, number>()
  readonly #informed = new Set<NodeId>()
  readonly #checkedImages = new WeakSet<ClusterImage>()
  #nemeses: Nemesis[] = []
  #faultPeriods = 0
  #cutPeriod: object | null = null

  constructor(context: StandbyContext) {
    const { world, plan, clock } = context
    this.#context = context
    for (const node of world.cluster.nodes.slice(plan.ordinaryNodes))
      node.clockSettings = { wallAheadMs: plan.standbyClockAheadMs }
    const supervise = (): void => {
      if (this.#nemeses.length === 0) for (const id of this.members) this.node(id).start()
      // The end of a fault resets the speed of all links.
      this.#setDistances()
      clock.setTimer(SUPERVISE_MS, supervise)
    }
    clock.setTimer(0, supervise)
  }

  get ordinary(): readonly NodeId[] {
    return [...this.members].filter((id) => !this.standbys.has(id))
  }

  node(id: NodeId): SimulatedNode {
    return this.#context.world.cluster.node(id)
  }

  /** @param peers for `controller.quorum.voters`, besides the node itself */
  start(id: NodeId, peers: readonly NodeId[]): void {
    const voters = [...new Set([...peers, id])].map((peer) => `${peer}@${this.node(peer).name}:${PORT}`)
    this.node(id).settings = {
      'process.roles': 'broker,controller',
      'controller.quorum.voters': voters.join(','),
    }
    this.members.add(id)
    this.node(id).start()
  }

  /** Whether the node's disk is known to have the address of every other node, which it needs to find a recovered one. */
  knowsAllNodes(id: NodeId): boolean {
    return this.#informed.has(id)
  }

  async end(id: NodeId, how: 'kill' | 'losePower' | 'stop'): Promise<void> {
    const node = this.node(id)
    this.members.delete(id)
    node[how]()
    while (node.currentIncarnation !== null) {
      await sleep(this.#context.clock, SUPERVISE_MS)
      node.stop()
    }
  }

  /** -Infinity if no point was reported. */
  reportedPointAtMs(id: NodeId): number {
    return this.#reportedPoints.get(id) ?? Number.NEGATIVE_INFINITY
  }

  notePoint(id: NodeId, atMs: number): void {
    if (atMs > this.reportedPointAtMs(id)) this.#reportedPoints.set(id, atMs)
  }

  /** The time of the point that a running standby reports now; null without one. */
  pointAtMs(id: NodeId): number | null {
    const ageMs = this.node(id).server?.broker?.standby.keeper.report?.pointAgeMs ?? null
    return ageMs === null ? null : this.#context.world.kernel.nowMs - ageMs
  }

  /** Call it after each event in which the node may have changed. @throws InvariantViolation */
  observe({ id, server: { broker, controller } }: RunningNodeView): void {
    if (broker !== null) this.#checkImage(broker.image)
    if (controller?.image.brokers.size === this.#context.world.cluster.nodes.length) this.#informed.add(id)
    if (!this.standbys.has(id)) return
    this.notePoint(id, this.pointAtMs(id) ?? Number.NEGATIVE_INFINITY)
    demand(
      controller?.isActive !== true && controller?.isVoter !== true,
      'SBY-02',
      () => `standby ${id} votes`,
    )
    for (const { leader, key } of broker?.registry.hostedPartitions ?? [])
      demand(leader === null, 'SBY-02', () => `standby ${id} leads ${key}`)
  }

  beginFaults(): void {
    const { plan } = this.#context
    const standbys = [...this.members].filter((id) => this.standbys.has(id))
    this.endFaults()
    this.#startNemesis([...this.members], plan.faults, 'fault')
    this.#startNemesis(standbys, plan.standbyFaults, 'standby fault')
    this.beginCuts()
  }

  endFaults(): void {
    for (const nemesis of this.#nemeses) nemesis.stop()
    this.#nemeses = []
    this.#cutPeriod = null
    this.#context.world.network.heal()
    this.#setDistances()
  }

  /** Stalls or breaks single links between a standby and an ordinary node, so that the standby's logs end at different times. */
  beginCuts(): void {
    const { world, plan, clock, random, onMark } = this.#context
    const period = {}
    const cut = (): void => {
      if (this.#cutPeriod !== period || this.ordinary.length === 0 || this.standbys.size === 0) return
      const [a, b] = [this.ordinary, [...this.standbys]].map(
        (ids) => this.node(randomElement(random, ids)).name,
      )
      const setBlocked = (blocked: boolean): void => {
        if (this.#cutPeriod !== period) return
        world.log(`link between ${a} and ${b} is ${blocked ? 'stalled' : 'back'}`)
        world.network.setLink(a!, b!, { blocked })
        world.network.setLink(b!, a!, { blocked })
      }
      if (randomChance(random, 30)) world.network.breakChannels(a!, b!)
      setBlocked(true)
      onMark('link to a standby stalled')
      clock.setTimer(random.below(CUT_MAX_MS), () => setBlocked(false))
      clock.setTimer(CUT_EVERY_MS * randomExponential(random), cut)
    }
    this.#cutPeriod = period
    if (plan.cutsLinks) clock.setTimer(CUT_EVERY_MS * randomExponential(random), cut)
  }

  #startNemesis(ids: readonly NodeId[], faults: readonly FaultName[], markPrefix: string): void {
    if (ids.length === 0 || faults.length === 0) return
    const { world, plan, onMark } = this.#context
    const { kernel, network, cluster } = world
    const nemesis = new Nemesis({
      ...{ kernel, network, config: { ...plan, faults } },
      cluster: { nodes: ids.map((id) => this.node(id)), hostNames: cluster.hostNames },
      random: world.randomStreams.stream(`faults-${++this.#faultPeriods}`),
      onTrace: (line) => world.log(line),
      onFault: (name) => onMark(`${markPrefix} ${name}`),
    })
    this.#nemeses.push(nemesis)
    nemesis.start()
  }

  #setDistances(): void {
    const { world, plan } = this.#context
    const { nodes } = world.cluster
    const latency = { minMs: plan.distanceMs, meanMs: 1.1 * plan.distanceMs }
    for (const near of nodes.slice(0, plan.ordinaryNodes))
      for (const far of nodes.slice(plan.ordinaryNodes)) {
        world.network.setLink(near.name, far.name, { latency })
        world.network.setLink(far.name, near.name, { latency })
      }
  }

  #checkImage(image: ClusterImage): void {
    if (this.#checkedImages.has(image)) return
    this.#checkedImages.add(image)
    for (const id of image.standbys?.nodeIds ?? []) {
      demand(!image.voters.some(({ nodeId }) => nodeId === id), 'SBY-02', () => `standby ${id} is a voter`)
      for (const { name, partitions } of image.topics.values())
        for (const { partition, replicas, isr, elr, lastKnownElr } of partitions)
          demand(
            ![...replicas, ...isr, ...elr, ...lastKnownElr].includes(id),
            'SBY-02',
            () => `standby ${id} is a replica of ${name}/${partition}`,
          )
    }
  }
}
