// Spreads the preferred leaders by reordering replicas, which copies nothing.
import { type BrokerState, type Layout, mayGiveUp, meanOf, type PartitionState } from './layout.ts'

/** Ends when no partition has a voter that is preferred for at least two partitions fewer than its preferred leader. */
export function spreadLeaders({ brokers, partitions }: Layout): void {
  const mean = meanOf(brokers, ({ leaders }) => leaders)
  // Changes from above the mean to below it come first, because no later change has to make up for them.
  for (const isDirect of [true, false]) {
    for (let hasChanged = true; hasChanged; ) {
      hasChanged = false
      for (const partition of partitions) {
        const { voters } = partition
        const [first, next] = [voters[0]!, leastPreferredVoter(partition)]
        if (next === null || !mayGiveUp(first) || first.leaders - next.leaders < 2) continue
        if (isDirect && (first.leaders <= mean || next.leaders >= mean)) continue
        voters[voters.indexOf(next)] = first
        voters[0] = next
        first.leaders--
        next.leaders++
        hasChanged = true
      }
    }
  }
}

function leastPreferredVoter({ voters }: PartitionState): BrokerState | null {
  let least: BrokerState | null = null
  for (const voter of voters) {
    if (voter.restriction === null && (least === null || voter.leaders < least.leaders)) least = voter
  }
  return least
}
