// A record that kills its worker costs every record of that worker an attempt. So a member holds fewer abandoned records at a time
// the fewer attempts they have left, and only one on its last attempt. The others then finish before the poison record does.
//
// Each abandoned record has a weight, and the weights that one member holds may not exceed a capacity. Other records weigh nothing,
// so they keep flowing. That covers one partition. A native client covers all that it runs, with the filters of its fetches.
import type { AbandonedFilter } from '../../model/queues/share-state.ts'
import type { RecordRange } from './record-ranges.ts'

export const MEMBER_WEIGHT_MAX = 16_384

/** The weight of each record of an available range in its next delivery. */
export function weightOf({ wasAbandoned, deliveryCount }: RecordRange, deliveryCountLimit: number): number {
  if (!wasAbandoned) return 0
  const attemptsLeft = deliveryCountLimit - deliveryCount
  if (attemptsLeft <= 1) return MEMBER_WEIGHT_MAX
  // One lost worker is usually a restart, and no reason to slow down.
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
