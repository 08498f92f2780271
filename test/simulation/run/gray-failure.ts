// A failure that a partition can survive: lost links between some of its replicas, or one full disk. The controller reaches every
// broker and all brokers are alive, so no fencing ends the failure.
import type { Random } from '../../../src/base/random.ts'
import { type TopicPartitionKey, topicPartitionKey } from '../../../src/core/history-checker/history.ts'
import type { ClusterImage, PartitionImage, TopicImage } from '../../../src/core/metadata/cluster-image.ts'
import { minIsrOf } from '../../../src/core/metadata/eligible-replicas.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import type { SimulatedNetwork } from '../../../src/testing/network/simulated-network.ts'
import { randomElement, shuffled } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { SimulationPlan } from './simulation-plan.ts'

/** The failure of a leader: its link to one follower, its links to all followers, or its disk. Or the disk of a follower. */
const KINDS = ['one link', 'all links', 'full leader', 'full follower'] as const
type Kind = (typeof KINDS)[number]

interface Target {
  readonly kind: Kind
  readonly key: TopicPartitionKey
  readonly leader: NodeId
  readonly followers: readonly NodeId[]
  readonly replicas: readonly NodeId[]
}

export interface GrayFailureOptions {
  readonly random: Random
  readonly cluster: SimulatedCluster
  readonly network: SimulatedNetwork
  /** Only topics of the plan are chosen, because others may be deleted. */
  readonly plan: Pick<SimulationPlan, 'topics' | 'changesVoters'>
}

export class GrayFailure {
  readonly target: Target
  readonly #options: GrayFailureOptions

  private constructor(options: GrayFailureOptions, target: Target) {
    this.#options = options
    this.target = target
  }

  /** @returns null when no partition could survive a failure */
  static draw(options: GrayFailureOptions): GrayFailure | null {
    const { random, plan } = options
    const active = activeController(options)
    if (active === null) return null
    const topics = [...active.image.topics.values()].filter(({ name }) =>
      plan.topics.some((topic) => topic.name === name && topic.usedBy === undefined),
    )
    for (const kind of shuffled(random, KINDS)) {
      const targets = [...targetsOf(topics, kind)].filter((target) => isFreeOf(target, active.id))
      if (targets.length > 0) return new GrayFailure(options, randomElement(random, targets))
    }
    return null
  }

  begin(): void {
    const { cluster, network, random } = this.#options
    const { kind, leader, followers } = this.target
    switch (kind) {
      case 'one link':
      case 'all links': {
        const cutOff = kind === 'one link' ? followers.slice(0, 1) : followers
        const isOneWay = random.below(3) === 0
        for (const id of cutOff) {
          network.blockOneWay(cluster.node(leader).name, cluster.node(id).name)
          if (!isOneWay) network.blockOneWay(cluster.node(id).name, cluster.node(leader).name)
        }
        return
      }
      case 'full leader':
      case 'full follower': {
        const { disk } = cluster.node(kind === 'full leader' ? leader : followers[0]!)
        disk.faults = { ...disk.faults, isFullForSegmentWrites: true }
        return
      }
    }
  }

  /**
   * Whether an earlier request of an operator has moved the partition meanwhile, or the active controller to an end of a lost link.
   * The new replicas may be unable to go on, and that controller fences the brokers at the other ends.
   */
  hasMoved(): boolean {
    const { key, replicas } = this.target
    const active = activeController(this.#options)
    if (this.#options.plan.changesVoters && active !== null && !isFreeOf(this.target, active.id)) return true
    for (const topic of active?.image.topics.values() ?? []) {
      const partition = topic.partitions.find(
        ({ partition }) => topicPartitionKey(topic.name, partition) === key,
      )
      if (partition !== undefined) return String(partition.replicas) !== String(replicas)
    }
    return false
  }

  end(): void {
    const { cluster, network } = this.#options
    network.heal()
    for (const { disk } of cluster.nodes) disk.faults = HEALTHY_DISK
  }
}

function activeController({
  cluster,
}: Pick<GrayFailureOptions, 'cluster'>): { readonly id: NodeId; readonly image: ClusterImage } | null {
  const active = cluster.runningNodes().find(({ server }) => server.controller?.isActive === true)
  const image = active?.server.controller?.image
  return active === undefined || image === undefined ? null : { id: active.id, image }
}

/** Partitions that have enough in-sync replicas without one of them. */
function* targetsOf(topics: readonly TopicImage[], kind: Kind): Iterable<Target> {
  for (const topic of topics) {
    for (const partition of topic.partitions) {
      const { leader, isr } = partition
      if (leader === null || isr.length - 1 < Math.max(1, minIsrOf(topic, partition))) continue
      // Two replicas without a common partner could not go on.
      if (kind === 'all links' && !hasWholeIsr(partition)) continue
      const followers = isr.filter((id) => id !== leader)
      const { replicas } = partition
      yield { kind, key: topicPartitionKey(topic.name, partition.partition), leader, followers, replicas }
    }
  }
}

function hasWholeIsr({ isr, replicas, observers }: PartitionImage): boolean {
  return isr.length === replicas.length - observers.length && isr.length > 2
}

/** Whether the active controller still reaches every broker despite the lost links. */
function isFreeOf({ kind, leader, followers }: Target, controller: NodeId): boolean {
  const parties =
    kind === 'one link' ? [leader, followers[0]] : kind === 'all links' ? [leader, ...followers] : []
  return !parties.includes(controller)
}
