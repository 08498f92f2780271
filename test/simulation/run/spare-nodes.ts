// Finds nodes and disks that a cluster can lose: all committed records stay, and the other nodes can go on.
import type { Random } from '../../../src/base/random.ts'
import { type ClusterImage, nonObserverReplicas } from '../../../src/core/metadata/cluster-image.ts'
import { minIsrOf } from '../../../src/core/metadata/eligible-replicas.ts'
import type { BrokerEpoch, NodeId } from '../../../src/model/ids.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import type { KeptCopies } from './kept-copies.ts'
import type { SimulationPlan } from './simulation-plan.ts'

export interface SpareNodesOptions {
  readonly plan: SimulationPlan
  readonly cluster: SimulatedCluster
  readonly copies: KeptCopies
  readonly newestMetadata: () => ClusterImage | null
  /** Whether flipped bits still need a repair from other replicas. */
  readonly hasFlips: () => boolean
  readonly hasBlockedLinks: () => boolean
}

export class SpareNodes {
  readonly #options: SpareNodesOptions
  /** The nodes whose disks were replaced, with their broker epochs before the last replacement. */
  readonly #wiped = new Map<NodeId, BrokerEpoch>()

  constructor(options: SpareNodesOptions) {
    this.#options = options
  }

  /** The nodes whose disks were replaced and that have not registered since. */
  get diskless(): readonly NodeId[] {
    return [...this.#wiped.keys()].filter((node) => !this.#hasRegisteredSinceWipe(node))
  }

  /** Records that the disk of this node was replaced by an empty one. */
  wiped(id: NodeId): void {
    this.#wiped.set(id, this.#options.newestMetadata()?.brokers.get(id)?.brokerEpoch ?? 0)
  }

  /** @returns a node that may stay down, because enough other nodes have everything; null without one */
  chooseDead(random: Random): NodeId | null {
    const { plan, hasFlips } = this.#options
    if (!plan.leavesOneDead || hasFlips()) return null
    const id = 1 + random.below(plan.nodes)
    const votersLeft =
      plan.voters - new Set([id, ...this.#wiped.keys()].filter((node) => node <= plan.voters)).size
    if (2 * votersLeft <= plan.voters) return null
    const fits =
      plan.topics.every(({ replicationFactor }) => replicationFactor > 1) && this.#hasAllWithout(id)
    return fits && !plan.makesTopics ? id : null
  }

  /** Whether all committed records would survive the loss of this disk. */
  mayWipe(id: NodeId): boolean {
    const { plan, cluster, hasFlips } = this.#options
    const { voters, nodes } = plan
    const lostVoters = new Set([id, ...this.#voteless()].filter((node) => node <= voters))
    const isNeededVoter = 2 * (voters - lostVoters.size) <= voters
    const haveAllRegistered = this.diskless.length === 0
    const areAllThere = cluster.nodes.every((node) => node.isReady)
    const mayGo = nodes > 1 && !isNeededVoter && haveAllRegistered && areAllThere && !hasFlips()
    return mayGo && this.#hasAllWithout(id) && (this.#areOthersEligible(id) || this.#areOthersSound(id))
  }

  /** Whether other faults may strike after the disk of this node was replaced. */
  mayStrikeAfterWipe(id: NodeId): boolean {
    return this.#hasRegisteredSinceWipe(id) || this.#areOthersEligible(id)
  }

  /** Whether every partition has another member of its ISR, and enough replicas left for writes. */
  #hasAllWithout(id: NodeId): boolean {
    const { plan, copies } = this.#options
    const image = this.#options.newestMetadata()
    if (image === null || image.topics.size < plan.topics.length) return false
    for (const { name, partitions, configs } of image.topics.values()) {
      const minIsr = Number(configs.get('min.insync.replicas') ?? 2)
      for (const partition of partitions) {
        const synchronous = nonObserverReplicas(partition)
        const left = synchronous.filter((replica) => replica !== id).length
        if (!copies.isKeptByAnother(name, partition, id)) return false
        if (left < Math.min(minIsr, synchronous.length)) return false
      }
    }
    return true
  }

  /**
   * Whether no earlier fault can still take another node out of an ISR. A full disk or a cut link does so after a delay, and a
   * broker whose link to the controller is relayed can be fenced along with its relay. With min.insync.replicas=1, the replaced disk could
   * then be the only copy that counts.
   */
  #areOthersSound(id: NodeId): boolean {
    const { cluster, hasBlockedLinks } = this.#options
    const isSound = ({ disk, server }: SimulatedNode): boolean =>
      !disk.faults.full && server?.directory.readOnlyReason === null && !server.broker?.isControllerRelayed
    return !hasBlockedLinks() && cluster.nodes.every((node) => node.id === id || isSound(node))
  }

  /** The controllers that lost their disk and have no vote with the new one. */
  #voteless(): readonly NodeId[] {
    const { cluster } = this.#options
    const voters = this.#options.newestMetadata()?.voters ?? []
    const hasVote = (id: NodeId): boolean =>
      voters.some(({ directoryId }) => directoryId === cluster.node(id).server?.directory.directoryId)
    return [...this.#wiped.keys()].filter((id) => !hasVote(id))
  }

  #hasRegisteredSinceWipe(id: NodeId): boolean {
    const brokerEpoch = this.#options.newestMetadata()?.brokers.get(id)?.brokerEpoch ?? 0
    return brokerEpoch > (this.#wiped.get(id) ?? 0)
  }

  /** Whether the ELR always remembers another replica than this node, in every partition that it hosts. */
  #areOthersEligible(id: NodeId): boolean {
    const topics = [...(this.#options.newestMetadata()?.topics.values() ?? [])]
    return topics.every((topic) =>
      topic.partitions.every(
        (partition) => !partition.replicas.includes(id) || minIsrOf(topic, partition) > 1,
      ),
    )
  }
}
