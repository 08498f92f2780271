// Plans the moves that even out a cluster. A move is the reassignment of one partition. The planner first spreads the replicas over the
// brokers, and then the preferred leaders. It does no I/O, and the same cluster always gives the same plan.
//
// A partition's `weight` is its size relative to the mean partition. Its *synchronous* replicas are those that may join the ISR, unlike
// observers, and the first is its preferred leader. `mayGiveUp` selects the brokers that replicas may leave: those that are not fenced,
// cordoned or *sidelined* (left out of the work because of a bad disk).

import { evenOut, type Shares, Tally } from '../../../model/even-shares.ts'
import type { NodeId } from '../../../model/ids.ts'
import { partitionName } from '../../../model/ids.ts'
import { topologyOf } from '../../../model/replica-spread.ts'
import type { TopicPartition } from '../../common/records.ts'
import type { StuckPartition } from '../drain-plan.ts'
import {
  type BalanceInput,
  type BalancePartition,
  type BrokerBalance,
  type BrokerLoad,
  type BrokerState,
  mayGiveUp,
  originalSynchronous,
  type PartitionState,
  partitionWeigher,
} from './layout.ts'
import { crowdedForLackOfSpace, spreadReplicas } from './spread-replicas.ts'

/** A planned change of one partition. */
export interface BalanceMove extends TopicPartition {
  /** The current replicas, the preferred leader first. */
  readonly from: readonly NodeId[]
  /** The new replicas. If only their order differs, just the preferred leader changes. */
  readonly replicas: readonly NodeId[]
  /** The bytes to copy. */
  readonly bytes: number
}

/** The result of `cluster.planBalance`. */
export interface BalancePlan {
  /** All brokers, sorted by id. */
  readonly brokers: readonly BrokerBalance[]
  /** The changes, in the order in which they start; empty if the cluster is balanced. */
  readonly moves: readonly BalanceMove[]
  /** The number of reassignments that are in progress already. The plan does not change those partitions. */
  readonly underWay: number
  /** The partitions that the plan leaves alone, because they lack a leader or an in-sync replica, or a better spread lacks disk space. */
  readonly skipped: readonly StuckPartition[]
}

type Brokers = ReadonlyMap<NodeId, BrokerState>

/**
 * The steps work on one mutable model: they change `synchronous` of the partitions, and the loads in `states` and `shares`. The moves are
 * the differences from the original replicas at the end.
 */
export function balancePlan(input: BalanceInput): BalancePlan {
  const states = input.brokers
    .map((broker): BrokerState => ({ ...broker, replicas: 0, bytes: 0, weight: 0 }))
    .sort((a, b) => a.id - b.id)
  const byId: Brokers = new Map(states.map((broker) => [broker.id, broker]))
  const shares = { replicas: new Tally(), leaders: new Tally() }
  const { partitions, skipped } = placePartitions(input, byId, shares)
  const loadOf = ({ id, replicas, bytes }: BrokerState): BrokerLoad => ({
    replicas,
    bytes,
    leaders: shares.leaders.total(id),
  })
  const before = states.map(loadOf)
  const topology = topologyOf(
    states.map(({ id, rack, host, cordoned, restriction }) => ({
      brokerId: id,
      rack,
      host,
      fenced: restriction === 'fenced',
      cordoned: cordoned ?? restriction === 'cordoned',
    })),
  )
  const layout = { brokers: states.filter(mayGiveUp), partitions, topology, shares }
  spreadReplicas(layout)
  for (const partition of partitions) restoreOrder(partition, byId, shares.leaders)
  // Partitions that change anyway are the first to get another preferred leader.
  const isCopied = (partition: PartitionState): number => Number(addedReplicas(partition) > 0)
  const copiedFirst = partitions.toSorted((a, b) => isCopied(b) - isCopied(a))
  spreadLeaders(copiedFirst, shares.leaders)
  return {
    brokers: states.map((broker, i) => {
      const { id, rack, host, restriction, isShortOfSpace } = broker
      return {
        id,
        rack,
        ...(host !== undefined && { host }),
        restriction,
        ...(isShortOfSpace === true && { isShortOfSpace }),
        before: before[i]!,
        after: loadOf(broker),
      }
    }),
    moves: copiedFirst.flatMap((partition) => toMove(partition) ?? []),
    underWay: input.ongoingReassignments.length,
    skipped: [...skipped, ...crowdedForLackOfSpace(layout)],
  }
}

/** Spreads the preferred leaders by reordering replicas, which copies nothing. A broker with a `restriction` gains none. */
function spreadLeaders(partitions: readonly PartitionState[], leaders: Tally): void {
  const open = partitions.filter(({ synchronous }) => mayGiveUp(synchronous[0]!))
  const choices = open.map(({ topic, synchronous }) => ({
    topic,
    candidates: synchronous.filter(({ restriction }) => restriction === null).map(({ id }) => id),
    chosen: synchronous[0]!.id,
  }))
  evenOut(leaders, choices)
  for (const [i, { synchronous }] of open.entries()) {
    const at = synchronous.findIndex(({ id }) => id === choices[i]!.chosen)
    ;[synchronous[0], synchronous[at]] = [synchronous[at]!, synchronous[0]!]
  }
}

/** Adds every partition to the load of its brokers, and returns those that may change. One that is moving counts at its target. */
function placePartitions(
  input: BalanceInput,
  brokers: Brokers,
  shares: Shares,
): { readonly partitions: readonly PartitionState[]; readonly skipped: readonly StuckPartition[] } {
  const { topics, ongoingReassignments } = input
  const weigh = partitionWeigher(input)
  const targets = new Map(ongoingReassignments.map((move) => [partitionName(move), move.target]))
  const movable: (PartitionState & { readonly rank: number })[] = []
  const skipped: StuckPartition[] = []
  for (const { name: topic, partitions } of topics.toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
    for (const original of partitions) {
      const { partition, bytes, observers } = original
      const weight = weigh(bytes)
      const target = targets.get(partitionName({ topic, partition }))
      const replicas = target ?? original.replicas
      for (const broker of replicas.flatMap((id) => brokers.get(id) ?? [])) {
        shares.replicas.add(topic, broker.id)
        broker.replicas++
        broker.bytes += bytes
        broker.weight += weight
      }
      const synchronous = originalSynchronous({ replicas, observers }).flatMap((id) => brokers.get(id) ?? [])
      if (synchronous[0] !== undefined) shares.leaders.add(topic, synchronous[0].id)
      if (target !== undefined) continue
      const reason = whyPartitionMustStay(original)
      if (reason !== null) skipped.push({ topic, partition, reason })
      else movable.push({ topic, original, weight, synchronous, rank: (partition + 0.5) / partitions.length })
    }
  }
  // Interleave the topics in proportion to their partition counts, so that no topic alone evens out the totals.
  return { partitions: movable.sort((a, b) => a.rank - b.rank), skipped }
}

/**
 * The reason why the plan must not move a partition; null if it may. A reassignment ends only when all its synchronous replicas are in
 * sync, so it would wait for a replica that is missing from the ISR.
 */
export function whyPartitionMustStay(partition: Omit<BalancePartition, 'bytes'>): string | null {
  if (partition.leader === null) return 'it has no leader'
  const missing = originalSynchronous(partition).find((id) => !partition.isr.includes(id))
  return missing === undefined ? null : `its replica on broker ${missing} is not in sync`
}

/** Puts the replicas that stay back in their places, which the search may have changed, and updates the preferred leader's count. */
function restoreOrder(partition: PartitionState, brokers: Brokers, leaders: Tally): void {
  const { synchronous, original } = partition
  const added = synchronous.filter(({ id }) => !original.replicas.includes(id))
  const before = originalSynchronous(original).map((id) => brokers.get(id)!)
  partition.synchronous = before.map((broker) => (synchronous.includes(broker) ? broker : added.shift()!))
  leaders.add(partition.topic, before[0]!.id, -1)
  leaders.add(partition.topic, partition.synchronous[0]!.id)
}

function addedReplicas({ synchronous, original }: PartitionState): number {
  return synchronous.filter(({ id }) => !original.replicas.includes(id)).length
}

function toMove(state: PartitionState): BalanceMove | null {
  const { partition, replicas: from, observers, bytes } = state.original
  const synchronous = state.synchronous.map(({ id }) => id)
  const replicas = from.map((id) => (observers.includes(id) ? id : synchronous.shift()!))
  if (replicas.every((id, i) => id === from[i])) return null
  return { topic: state.topic, partition, from, replicas, bytes: bytes * addedReplicas(state) }
}

/** The number of replicas that a move copies to other brokers; 0 if it only changes the preferred leader. */
export function copiedReplicas({ from, replicas }: BalanceMove): number {
  return replicas.filter((id) => !from.includes(id)).length
}
