import type { NodeId } from '../../../model/ids.ts'
import type { TopicPartition } from '../../common/records.ts'
import type { StuckPartition } from '../drain-plan.ts'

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

/** How far `cluster.balance` is. */
export interface BalanceProgress {
  /** The plan; null while the call waits for earlier reassignments. */
  readonly plan: BalancePlan | null
  /** The planned moves that have ended, also by failing. */
  readonly movesEnded: number
  /** The bytes of those moves. */
  readonly bytesEnded: number
  /** The number of reassignments in progress in the cluster. */
  readonly underWay: number
  /** The reassignments in progress that cannot go on for now, each with what it waits for. */
  readonly waiting: readonly StuckPartition[]
}

/** The result of `cluster.balance`: its plan, and how that went. */
export interface BalanceResult extends BalancePlan {
  /** The planned moves that did not happen. Calling `balance` again plans around their causes. */
  readonly failed: readonly StuckPartition[]
  /** `removed` if the moves had a throttle, which has ended with them, and otherwise `none`. It is never `kept`. */
  readonly throttle: 'none' | 'kept' | 'removed'
}
