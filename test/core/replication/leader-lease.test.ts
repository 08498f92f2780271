import { describe, expect, it } from 'vitest'
import { LeaderLease, type LeasedPartition } from '../../../src/core/replication/leader-lease.ts'

const PARTITION: LeasedPartition = { leader: 1, leaderEpoch: 4, candidates: [1, 2, 3] }

/** Of broker 1, renewed at time 0. */
function leaseWith(confirmedAtMs: Record<number, number>): LeaderLease {
  const lease = new LeaderLease(1, 5_000)
  lease.renew(0)
  for (const [id, atMs] of Object.entries(confirmedAtMs)) lease.confirm(Number(id), atMs)
  return lease
}

describe('leader lease', () => {
  const both = { 2: 4_000, 3: 3_000 }
  it.each<[string, number, Record<number, number>, Partial<LeasedPartition>, number[]]>([
    ['the controller has renewed it -> holds', 4_999, {}, {}, []],
    ['nobody confirms -> expires', 5_000, {}, {}, [2, 3]],
    ['all candidates confirm -> holds', 7_999, both, {}, []],
    ['one confirmation is too old -> expires', 8_000, both, {}, [3]],
    ['nobody else can be elected -> holds', 60_000, {}, { candidates: [1] }, []],
    ['a peer reports a successor -> expires', 5_000, both, { reported: { leader: 3, leaderEpoch: 5 } }, [3]],
    ['a peer reports no leader -> holds', 5_000, both, { reported: { leader: null, leaderEpoch: 5 } }, []],
    [
      'a peer reports an earlier leader -> holds',
      5_000,
      both,
      { reported: { leader: 3, leaderEpoch: 3 } },
      [],
    ],
    [
      'a follower misses its leader -> expires',
      5_000,
      { 3: 4_000 },
      { leader: 2, candidates: [2, 1, 3] },
      [2],
    ],
  ])('%s', (_, nowMs, confirmed, change, expected) => {
    expect(leaseWith(confirmed).possibleLeaders({ ...PARTITION, ...change }, nowMs)).toEqual(expected)
  })

  it('several may lead -> each is named in turn, and the first most often', () => {
    const partition = { ...PARTITION, candidates: [1, 2, 3, 4] }
    const guesses = [4, 5, 6, 7, 8].map((seconds) => leaseWith({}).probableLeader(partition, 1_000 * seconds))
    expect(guesses).toEqual([1, 2, 3, 2, 4])
  })
})

it.each([
  [{ leader: null, leaderEpoch: 5 }, []],
  [{ leader: null, leaderEpoch: 6 }, [2]],
  ['deleted', [2]],
] as const)('the follower of epoch 4 confirms, and reports %j -> %j may have led', (reported, expected) => {
  const lease = new LeaderLease(1, 5_000)
  lease.confirm(2, 0)
  expect(lease.possibleLeaders({ leader: 1, leaderEpoch: 4, candidates: [1, 2], reported }, 1)).toEqual(
    expected,
  )
})
