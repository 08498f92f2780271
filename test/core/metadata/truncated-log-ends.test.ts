import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { TruncatedLogEnd } from '../../../src/core/metadata/cluster-image.ts'
import {
  electableReplicaWithLongestLog,
  electFromElr,
  elrMembersAwaitedAsLeader,
} from '../../../src/core/metadata/eligible-replicas.ts'
import type { NodeId } from '../../../src/model/ids.ts'

const seed = 30_301

/** How many records each leader epoch has in the one history that all logs are parts of. */
const history = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 4 })

interface Ends {
  /** Leader epoch of the record before each offset; -1 before the first. */
  readonly epochBefore: readonly number[]
  readonly end: number
}

function endsOf(counts: readonly number[]): Ends {
  const epochBefore = [-1, ...counts.flatMap((count, epoch) => Array.from({ length: count }, () => epoch))]
  return { epochBefore, end: epochBefore.length - 1 }
}

/** An eligible replica: it had all that is committed, and a flip may have taken some of it. */
const member = fc.record({
  cut: fc.boolean(),
  alive: fc.boolean(),
  /** Of what it had beyond the committed records: how much it kept. */
  extra: fc.nat(20),
  /** Where a flip cut off committed records: how many. */
  lost: fc.integer({ min: 1, max: 20 }),
})

const cluster = fc.record({
  history,
  committed: fc.nat(20),
  members: fc.array(member, { minLength: 1, maxLength: 4 }),
  /** The member whose tail was damaged and not torn, if there is one. */
  damaged: fc.nat(5),
})

describe('the election from logs that were cut off', () => {
  it('REP-30: one of the tails was damaged, the others torn -> nothing that is committed is lost, or no leader is elected', () => {
    fc.assert(
      fc.property(cluster, (drawn) => {
        const { epochBefore, end } = endsOf(drawn.history)
        const committed = Math.min(drawn.committed, end)
        const elr = drawn.members.map((_, i) => i + 1)
        // A single eligible replica cannot be compared with another.
        const damaged = drawn.members.length > 1 ? drawn.damaged : -1
        const endOf = (brokerId: NodeId): number => {
          const { extra, lost } = drawn.members[brokerId - 1]!
          if (brokerId - 1 === damaged) return Math.max(0, committed - lost)
          return Math.min(end, committed + extra)
        }
        const tails = elr
          .filter((brokerId) => drawn.members[brokerId - 1]!.cut || brokerId - 1 === damaged)
          .map((brokerId): TruncatedLogEnd => {
            const endOffset = endOf(brokerId)
            return { brokerId, endOffset, leaderEpoch: epochBefore[endOffset]! }
          })
        const mayLead = (brokerId: NodeId): boolean => drawn.members[brokerId - 1]!.alive
        const elected = electFromElr({ replicas: elr, elr, tails, mayLead })
        if (elected !== null) {
          expect(endOf(elected.leader)).toBeGreaterThanOrEqual(committed)
          expect(mayLead(elected.leader)).toBe(true)
          expect(elrMembersAwaitedAsLeader({ elr, tails })).toContain(elected.leader)
        } else {
          // A replica is missing, and as soon as all are there, there is a leader.
          expect(elrMembersAwaitedAsLeader({ elr, tails }).some(mayLead)).toBe(false)
          expect(electFromElr({ replicas: elr, elr, tails, mayLead: () => true })).not.toBeNull()
        }
      }),
      { numRuns: 3_000, seed },
    )
  })

  it('REP-31: all lost their power and all came back, in any order -> a replica leads as soon as the last one is there', () => {
    fc.assert(
      fc.property(cluster, (drawn) => {
        const { epochBefore, end } = endsOf(drawn.history)
        const elr = drawn.members.map((_, i) => i + 1)
        const tails = elr
          .filter((brokerId) => drawn.members[brokerId - 1]!.cut)
          .map((brokerId): TruncatedLogEnd => {
            const endOffset = Math.min(end, drawn.members[brokerId - 1]!.extra)
            return { brokerId, endOffset, leaderEpoch: epochBefore[endOffset]! }
          })
        const elected = electFromElr({ replicas: elr, elr, tails, mayLead: () => true })
        expect(elected).not.toBeNull()
        expect(elected!.longestTruncatedLog === null).toBe(tails.length < elr.length)
      }),
      { numRuns: 1_000, seed },
    )
  })

  it('tails of those that are not eligible do not count', () => {
    const tails = [
      { brokerId: 1, leaderEpoch: 3, endOffset: 9 },
      { brokerId: 2, leaderEpoch: 3, endOffset: 5 },
    ]
    const of = { replicas: [1, 2], elr: [2], tails, mayLead: () => true }
    expect(electFromElr(of)).toMatchObject({ leader: 2, longestTruncatedLog: { endOffset: 5 } })
    expect(electableReplicaWithLongestLog(of)).toBe(2)
    expect(electFromElr({ ...of, elr: [] })).toBeNull()
    expect(electableReplicaWithLongestLog({ ...of, elr: [] })).toBeUndefined()
  })
})
