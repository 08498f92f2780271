import { expect, it } from 'vitest'
import { UnconfirmedLog } from '../../../src/core/replication/partition-leader.ts'

const follower = (endOffset: number) =>
  ({ replicaId: 2, fetchOffset: 59, diverging: { kind: 'diverging', epoch: 1, endOffset } }) as const

it('a longer follower -> held back, also after the leader has loaded records from the store, but not after a write', () => {
  const log = new UnconfirmedLog()
  expect(log.holdsBack(follower(51), { leaderEpoch: 3, logEndOffset: 51 })).toBe(true)
  expect(log.holdsBack(follower(54), { leaderEpoch: 3, logEndOffset: 54 })).toBe(true)
  expect(log.holdsBack(follower(54), { leaderEpoch: 3, logEndOffset: 55 })).toBe(false)
})

it('two comparisons have kept the leader -> the follower may truncate', () => {
  const log = new UnconfirmedLog()
  const held = [3, 5, 5, 7].map((leaderEpoch) =>
    log.holdsBack(follower(51), { leaderEpoch, logEndOffset: 51 }),
  )
  expect(held).toEqual([true, true, true, false])
})
