import { describe, expect, it } from 'vitest'
import { underusedBroker } from '../../console/brokers/underused-broker.ts'
import type { BrokerListing } from '../../src/client/browser.ts'

describe('the suggestion of a balance', () => {
  it.each<[readonly number[], Partial<BrokerListing>, number | null]>([
    [[6, 6, 0], {}, 3],
    [[6, 6, 3], {}, null],
    [[1, 1, 0], {}, null],
    [[6, 6, 0], { isCordoned: true }, null],
    [[0, 6, 6], { isFenced: true }, null],
    [[6, 6, 0], { isStale: true }, null],
  ])('replicas %j, the last broker with %o -> broker %s', (counts, change, expected) => {
    const brokers = counts.map(
      (replicas, i) => ({ id: i + 1, replicas, ...(i === 2 && change) }) as BrokerListing,
    )
    expect(underusedBroker(brokers)?.id ?? null).toBe(expected)
  })
})
