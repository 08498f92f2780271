// Keeps a poison record, one that kills its worker, from using up the attempts of other records. A delivery is abandoned if it ends
// with an expired lock or a lost connection. When a worker dies, all its records are abandoned and lose an attempt, and the leader cannot
// tell which one was at fault. So the fewer attempts abandoned records have left, the fewer of them a member may hold at a time, and only
// one on its last attempt. The other records then finish before the poison record has failed for good.
//
// Each abandoned record has a weight, and the weights that one member holds may not exceed MEMBER_WEIGHT_MAX. Other records weigh nothing,
// so they keep flowing. The weights cover one partition. A native client applies the rule across all its partitions, by sending a filter
// with each fetch that says which abandoned records it takes.
import type { AbandonedFilter } from '../../model/queues/share-state.ts'
import type { RecordRange } from './record-ranges.ts'

export const MEMBER_WEIGHT_MAX = 16_384

/** The weight of each record of an available range in its next delivery. */
export function weightOf({ wasAbandoned, deliveryCount }: RecordRange, deliveryCountLimit: number): number {
  if (!wasAbandoned) return 0
  const attemptsLeft = deliveryCountLimit - deliveryCount
  if (attemptsLeft <= 1) return MEMBER_WEIGHT_MAX
  // One lost worker is usually a restart, and no reason to slow down. After more deliveries, a member may hold 256 records with three
  // attempts left, and 16 with two.
  if (deliveryCount < 2 || attemptsLeft > 3) return 1
  return MEMBER_WEIGHT_MAX / (attemptsLeft === 2 ? 16 : 256)
}

export function passesFilter(weight: number, filter: AbandonedFilter): boolean {
  switch (filter) {
    case 'all':
      return true
    case 'no-last-attempts':
      return weight < MEMBER_WEIGHT_MAX
    case 'none':
      return weight === 0
    case 'last-attempt':
      return weight === MEMBER_WEIGHT_MAX
  }
}
