import { describe, expect, it } from 'vitest'
import { coversEarlierEpochs, possibleSuccessors } from '../../../src/core/replication/partition-leader.ts'
import { append, fetch, LAG_MS, leaderWith } from './leader-fixture.ts'

describe('possible successors', () => {
  it.each([
    [[1, 2, 3], 2, [2, 3]],
    [[1, 2], 2, [2]],
    [[1], 1, []],
    [[1], 2, [2, 3]],
    [[1, 2], 3, [2, 3]],
  ])('ISR %j with a minimum of %i -> %j', (isr, minInsyncReplicas, expected) => {
    expect(possibleSuccessors(leaderWith({ isr, minInsyncReplicas }))).toEqual(expected)
  })

  it('a pending expansion -> the new member counts already', () => {
    const leader = leaderWith({ isr: [1, 2] })
    fetch(leader, 3, { offset: 0 })
    expect([leader.isr.kind, possibleSuccessors(leader)]).toEqual(['pending-expand', [2, 3]])
  })

  it('a pending shrink -> the old members still count', () => {
    const leader = leaderWith()
    append(leader, 1)
    leader.tick(2 * LAG_MS)
    expect([leader.isr.kind, possibleSuccessors(leader)]).toEqual(['pending-shrink', [2, 3]])
  })
})

describe('a new leader with 5 records', () => {
  it.each([3, 5])(
    'high watermark %i -> covers earlier epochs once the whole ISR has fetched',
    (highWatermark) => {
      const leader = leaderWith({ logEndOffset: 5, highWatermark })
      fetch(leader, 2, { offset: 5 })
      expect(coversEarlierEpochs(leader)).toBe(false)
      fetch(leader, 3, { offset: 5 })
      expect(coversEarlierEpochs(leader)).toBe(true)
    },
  )

  it.each([
    [3, false],
    [5, true],
  ])(
    'below min.insync.replicas with high watermark %i -> covers earlier epochs: %s',
    (highWatermark, expected) => {
      expect(
        coversEarlierEpochs(leaderWith({ logEndOffset: 5, highWatermark, isr: [1], minInsyncReplicas: 2 })),
      ).toBe(expected)
    },
  )
})
