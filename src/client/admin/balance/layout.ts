// The input of the balance planner, and the working copy of it (`Layout`) in which the planner moves replicas. The planner measures sizes
// as weights: a partition of the mean size weighs 1.
//
// A *sidelined* broker leaves its work to others, because its disk is much worse than theirs. An *observer* is a replica that never joins
// the ISR.
import type { Shares } from '../../../model/even-shares.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Topology } from '../../../model/replica-spread.ts'
import type { PartitionView } from '../../cluster/cluster-view.ts'
import type { OngoingReassignment } from '../reassign-calls.ts'

/** The smallest size that weighs 1. In a nearly empty cluster, a few records would otherwise matter more than the replica counts. */
const UNIT_BYTES_MIN = 64 * 1024

/**
 * A partition below this weight weighs 0, and only adds to its brokers' replica counts. Otherwise a broker with one huge partition would
 * trade thousands of small partitions for even smaller ones.
 */
const WEIGHT_MIN = 0.1

/** What a broker hosts. */
export interface BrokerLoad {
  /** The number of replicas, including observers. */
  readonly replicas: number
  /** The size of those replicas in bytes, each taken to be as large as the largest replica of its partition. */
  readonly bytes: number
  /** The number of partitions whose preferred leader it is. */
  readonly leaders: number
}

/** A broker before and after a balance. */
export interface BrokerBalance {
  /** The node id of the broker. */
  readonly id: NodeId
  /** The broker's `broker.rack`; null if it has none. */
  readonly rack: string | null
  /** The broker's `broker.host`; absent if it is unknown. */
  readonly host?: string | undefined
  /** Why it gets no replicas; null if it may. Replicas move off a `full` broker, but stay on the others. */
  readonly restriction: 'fenced' | 'cordoned' | 'sidelined' | 'full' | null
  /** Present if it has far less free disk space than the others. It then gains replicas only where that spreads a partition better. */
  readonly isShortOfSpace?: true | undefined
  /** Its load once the reassignments in progress have ended. */
  readonly before: BrokerLoad
  /** Its load after the planned moves. */
  readonly after: BrokerLoad
}

export interface BalanceBroker extends Pick<BrokerBalance, 'id' | 'rack' | 'host' | 'restriction'> {
  /** Also true for a fenced broker, whose `restriction` does not show it. */
  readonly cordoned?: boolean
  readonly replicasMax: number
  /** The bytes that it may gain; Infinity if unknown. */
  readonly spareBytes: number
  /** Whether it has far less room than the others. It then gains replicas only where that spreads a partition better. */
  readonly isShortOfSpace?: boolean
}

export interface BalancePartition
  extends Pick<PartitionView, 'partition' | 'leader' | 'replicas' | 'isr' | 'observers'> {
  readonly bytes: number
}

export interface BalanceInput {
  readonly brokers: readonly BalanceBroker[]
  readonly topics: readonly { readonly name: string; readonly partitions: readonly BalancePartition[] }[]
  readonly ongoingReassignments: readonly OngoingReassignment[]
}

export interface BrokerState extends BalanceBroker {
  replicas: number
  bytes: number
  /** The sum of its replicas' weights. */
  weight: number
  spareBytes: number
}

/** A partition that the plan may change. */
export interface PartitionState {
  readonly topic: string
  readonly original: BalancePartition
  /** Its size for the search; see `partitionWeigher`. */
  readonly weight: number
  /**
   * The replicas that are not observers, the preferred leader first. Observers stay, as their replacements would be synchronous replicas.
   */
  synchronous: BrokerState[]
}

export interface Layout {
  /** The brokers that may give up replicas, sorted by id. */
  readonly brokers: readonly BrokerState[]
  readonly partitions: readonly PartitionState[]
  /** The rack and the host of each broker, over which the replicas of a partition are spread. */
  readonly topology: Topology
  /** Counts each broker's replicas, by topic and in total. It covers all partitions, also those that must stay. */
  readonly shares: Shares
}

/** Returns the function that converts a size in bytes to a weight, where the mean partition weighs 1. */
export function partitionWeigher({ topics }: BalanceInput): (bytes: number) => number {
  const all = topics.flatMap(({ partitions }) => partitions)
  const unitBytes = Math.max(
    UNIT_BYTES_MIN,
    meanOf(all, ({ bytes }) => bytes),
  )
  return (bytes) => (bytes < WEIGHT_MIN * unitBytes ? 0 : bytes / unitBytes)
}

/** Whether the plan may move replicas off the broker. Fenced, cordoned and sidelined brokers keep theirs. */
export function mayGiveUp({ restriction }: BalanceBroker): boolean {
  return restriction === null || restriction === 'full'
}

export function originalSynchronous({
  replicas,
  observers,
}: Pick<BalancePartition, 'replicas' | 'observers'>): readonly NodeId[] {
  return replicas.filter((id) => !observers.includes(id))
}

export function meanOf<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((sum, item) => sum + value(item), 0) / Math.max(1, items.length)
}
