// Spreads the preferred leaders by reordering replicas, which copies nothing. It changes a plan in memory: the first of a partition's
// `synchronous` replicas is its preferred leader, and a broker's `leaders` counts the partitions that prefer it.
//
// A broker with a `restriction` gains no partitions: it is fenced, cordoned by an operator, or full. A full broker may still give up
// partitions (`mayGiveUp`), but the other two keep theirs.
import { type BrokerState, type Layout, mayGiveUp, meanOf, type PartitionState } from './layout.ts'

/**
 * Makes another synchronous replica the preferred leader of a partition if that replica's broker is preferred for at least two partitions
 * fewer than the current one. Repeats until no such partition is left.
 */
export function spreadLeaders({ brokers, partitions }: Layout): void {
  const mean = meanOf(brokers, ({ leaders }) => leaders)
  // Changes from a broker above the mean to a broker below it come first, because no later change has to make up for them.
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
