import { describe, expect, it } from 'vitest'
import { hasMissedRemovals, removedBelowForAppend } from '../../../src/core/log/compaction.ts'

describe('a follower whose log ends at offset 10', () => {
  it.each([
    ['has all that the leader removed', { own: 4, leader: 10, highWatermark: 30 }, false],
    ['lacks one offset of it', { own: 4, leader: 11, highWatermark: 30 }, true],
    ['began its copy at this leader', { own: 20, leader: 20, highWatermark: 30 }, false],
    ['began its copy at a leader that had removed less', { own: 19, leader: 20, highWatermark: 30 }, true],
    [
      'is in sync with a partial copy that won an unclean election',
      { own: 0, leader: 20, highWatermark: 10 },
      false,
    ],
  ])('TX-20: %s, %o -> copies again: %s', (_name, { own, leader, highWatermark }, expected) => {
    const follower = { logEndOffset: 10, removedBelow: own }
    expect(hasMissedRemovals(follower, { removedBelow: leader, highWatermark })).toBe(expected)
  })

  it.each([
    [4, 10, 4],
    [0, 20, 20],
    [20, 15, 15],
    [20, 0, 10],
  ])(
    'TX-20: removedBelow is %i here and %i on the leader -> it stores %i',
    (removedBelow, leader, expected) => {
      expect(removedBelowForAppend({ logEndOffset: 10, removedBelow }, leader)).toBe(expected)
    },
  )
})
