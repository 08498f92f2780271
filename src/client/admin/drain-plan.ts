// Plans a drain: the reassignments that move all replicas off one broker, so that it can be decommissioned. No I/O.
import type { NodeId } from '../../model/ids.ts'
import { leastCrowded, replicaLimit, topologyOf } from '../../model/replica-spread.ts'
import { hasWorkerTopicPrefix, isCoordinatorTopic } from '../../model/topic-name.ts'
import type { BrokerView, PartitionView } from '../cluster/cluster-view.ts'
import type { TopicPartition } from '../common/topic-partition.ts'
import { type OngoingReassignment, partitionName, type WantedReplicas } from './reassign-calls.ts'

export interface DrainInput {
  readonly drainedBrokerId: NodeId
  readonly brokers: readonly Pick<
    BrokerView,
    'brokerId' | 'fenced' | 'rack' | 'host' | 'cordoned' | 'isStandby'
  >[]
  /** The memory-based replica limits of the brokers that have reported one. */
  readonly replicasMax?: ReadonlyMap<NodeId, number>
  readonly topics: readonly {
    readonly name: string
    readonly partitions: readonly (Pick<PartitionView, 'partition' | 'replicas'> &
      Partial<Pick<PartitionView, 'observers'>>)[]
  }[]
  readonly ongoingReassignments: readonly OngoingReassignment[]
  readonly allowFewerReplicas?: boolean
}

/** A partition whose replica cannot be moved. */
export interface StuckPartition extends TopicPartition {
  /** Why the replica cannot be moved, and how to fix that. */
  readonly reason: string
}

/** What remains to be done to empty a broker. */
export interface DrainPlan {
  /** The reassignments to start. Each new replica inherits the drained broker's place in the preferred leader order. */
  readonly moves: readonly WantedReplicas[]
  /** The number of reassignments off the broker that are already in progress. */
  readonly underWay: number
  /** The partitions whose replica cannot be moved. */
  readonly stuck: readonly StuckPartition[]
}

/**
 * Each replica goes to a live, uncordoned broker that is below its replica limit and has no replica of the partition. The order of
 * preference: the best spread over racks and hosts, fewest replicas including planned ones, lowest id.
 */
export function drainPlan(input: DrainInput): DrainPlan {
  const { drainedBrokerId, topics } = input
  const replicaCounts = countReplicas(input)
  const pickReplacement = replacementPicker(input, replicaCounts)
  const ongoing = new Map(input.ongoingReassignments.map((move) => [partitionName(move), move]))
  const moves: WantedReplicas[] = []
  const stuck: StuckPartition[] = []
  let underWay = 0
  for (const { name: topic, partitions } of topics) {
    for (const { partition, replicas, observers = [] } of partitions) {
      if (!replicas.includes(drainedBrokerId)) continue
      const move = ongoing.get(partitionName({ topic, partition }))
      if (move !== undefined && (!move.target.includes(drainedBrokerId) || isGrowthAboutToEnd(move, input))) {
        underWay++
        continue
      }
      const target = move === undefined ? pickReplacement({ replicas, observers }) : null
      if (target === null) {
        const outcome =
          move === undefined ? withoutReplacement(input, { replicas, observers }) : whyMoveBlocks(move)
        if (typeof outcome === 'string') stuck.push({ topic, partition, reason: outcome })
        else moves.push({ topic, partition, replicas: outcome })
        continue
      }
      replicaCounts.set(target, replicaCounts.get(target)! + 1)
      moves.push({
        topic,
        partition,
        replicas: replicas.map((brokerId) => (brokerId === drainedBrokerId ? target : brokerId)),
      })
    }
  }
  return { moves, underWay, stuck }
}

/**
 * Whether a reassignment only adds replicas to one of Vltava's own topics, and waits for no fenced broker. The controller may have started
 * it by itself. It will not block the drain for long, so the partition is not reported as stuck.
 */
function isGrowthAboutToEnd(move: OngoingReassignment, { drainedBrokerId, brokers }: DrainInput): boolean {
  const { topic, leader, original, target } = move
  const isAwaited = (id: NodeId): boolean => target.includes(id) && id !== drainedBrokerId
  return (
    (isCoordinatorTopic(topic) || hasWorkerTopicPrefix(topic)) &&
    leader !== null &&
    target.length > original.length &&
    original.every((id, i) => target[i] === id) &&
    !brokers.some(({ brokerId, fenced }) => fenced && isAwaited(brokerId))
  )
}

/** The replicas that remain if the drained one may be dropped, or else why the partition stays. */
function withoutReplacement(
  { drainedBrokerId, brokers, allowFewerReplicas = false }: DrainInput,
  { replicas, observers }: Pick<PartitionView, 'replicas' | 'observers'>,
): readonly NodeId[] | string {
  const cause = `no other broker is alive and not cordoned that has none of its ${replicas.length} replicas`
  const rest = replicas.filter((brokerId) => brokerId !== drainedBrokerId)
  const synchronous = rest.filter((brokerId) => !observers.includes(brokerId))
  const full = brokers.find(
    ({ brokerId, fenced, cordoned }) => !fenced && !cordoned && !replicas.includes(brokerId),
  )
  if (full !== undefined)
    return `every broker that could take it, such as broker ${full.brokerId}, is at its limit of replicas; add a broker, give them more memory or delete topics`
  // A broker that is merely down could take the replica later, so do not drop a replica just because that broker is restarting.
  if (brokers.some(({ brokerId, cordoned }) => !cordoned && !replicas.includes(brokerId)))
    return `${cause}; start one`
  if (synchronous.length === 0) return `${cause}; add or uncordon one`
  if (!allowFewerReplicas) return `${cause}; add one, or drain with --allow-fewer-replicas`
  const down = brokers.find(({ brokerId, fenced }) => fenced && synchronous.includes(brokerId))
  return down === undefined
    ? rest
    : `its replica on broker ${down.brokerId} is down; start that broker, or keep only live replicas with vltava topic alter --replication-factor`
}

/**
 * The number of replicas on each broker that could take more: one that is live, not drained, and not *cordoned* (closed to new replicas).
 */
function countReplicas({ drainedBrokerId, brokers, topics }: DrainInput): Map<NodeId, number> {
  const eligible = brokers.filter(
    ({ brokerId, fenced, cordoned }) => !fenced && !cordoned && brokerId !== drainedBrokerId,
  )
  const replicaCounts = new Map(eligible.map(({ brokerId }) => [brokerId, 0]))
  for (const replica of topics.flatMap(({ partitions }) => partitions.flatMap(({ replicas }) => replicas))) {
    const count = replicaCounts.get(replica)
    if (count !== undefined) replicaCounts.set(replica, count + 1)
  }
  return replicaCounts
}

/**
 * Returns a function that picks the broker to take over a partition's drained replica, or null if no broker can. The replacement is a
 * synchronous replica, and only synchronous replicas keep a partition writable, so the observers do not count for the spread.
 */
function replacementPicker(
  { drainedBrokerId, brokers, replicasMax }: DrainInput,
  replicaCounts: ReadonlyMap<NodeId, number>,
): (partition: Pick<PartitionView, 'replicas' | 'observers'>) => NodeId | null {
  // A preview has not cordoned the broker yet.
  const topology = topologyOf(
    brokers.map((broker) => (broker.brokerId === drainedBrokerId ? { ...broker, cordoned: true } : broker)),
  )
  const load = (id: NodeId): number => replicaCounts.get(id)!
  const isBelowLimit = (id: NodeId): boolean => load(id) < replicaLimit(replicasMax, id)
  return ({ replicas, observers }) => {
    const candidates = [...replicaCounts.keys()].filter((id) => !replicas.includes(id) && isBelowLimit(id))
    const others = replicas.filter((id) => id !== drainedBrokerId && !observers.includes(id))
    return leastCrowded(topology, { candidates, others }, (a, b) => load(a) - load(b) || a - b)
  }
}

function whyMoveBlocks({ target }: OngoingReassignment): string {
  return `it moves to [${target.join(', ')}] already; wait for the end or cancel it`
}
