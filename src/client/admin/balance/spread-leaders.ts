// Spreads the preferred leaders by reordering replicas, which copies nothing.
import { type BrokerState, type Layout, mayGiveUp, meanOf, type PartitionState } from './layout.ts'

/** Ends when no partition has a synchronous replica that is preferred for at least two partitions fewer than its preferred leader. */
export function spreadLeaders({ brokers, partitions }: Layout): void {
  const mean = meanOf(brokers, ({ leaders }) => leaders)
  // Changes from above the mean to below it come first, because no later change has to make up for them.
  for (const isDirect of [true, false]) {
    for (let hasChanged = true; hasChanged; ) {
      hasChanged = false
      for (const partition of partitions) {
        const { synchronous } = partition
        const [first, next] = [synchronous[0]!, leastPreferredReplica(partition)]
        if (next === null || !mayGiveUp(first) || first.leaders - next.leaders < 2) continue
        if (isDirect && (first.leaders <= mean || next.leaders >= mean)) continue
        synchronous[synchronous.indexOf(next)] = first
        synchronous[0] = next
        first.leaders--
        next.leaders++
        hasChanged = true
      }
    }
  }
}

function leastPreferredReplica({ synchronous }: PartitionState): BrokerState | null {
  let least: BrokerState | null = null
  for (const replica of synchronous) {
    if (replica.restriction === null && (least === null || replica.leaders < least.leaders)) least = replica
  }
  return least
}
