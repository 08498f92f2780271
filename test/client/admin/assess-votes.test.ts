import { describe, expect, it } from 'vitest'
import { voteProblems } from '../../../src/client/admin/health/assess-quorum.ts'
import { severityOf } from '../../../src/model/problems.ts'
import type { NonVoterState } from '../../../src/model/quorum-texts.ts'

const ABSENT: readonly NonVoterState[] = ['missing', 'not-started']

describe('the problems of votes', () => {
  it.each<[number[], NonVoterState | null, number[], string[]]>([
    [[1, 2, 3], null, [1, 2, 3], []],
    [[1], null, [1, 2], []],
    [[1], null, [1, 2, 3], ['quorum-fragile warning']],
    [[1], null, [4, 5], ['quorum-fragile warning']],
    [[1], 'standby', [1, 3], []],
    [[1, 2], 'removed', [1, 2], ['quorum-fragile warning']],
    [[1, 2, 4], 'removed', [1, 2, 3], []],
    [[1, 2, 3], 'joining', [1, 2, 3], ['voter-missing degraded']],
    [[1, 2], 'missing', [1, 2], ['voter-missing degraded']],
    [[1, 2, 3], 'other-address', [1, 2], ['voter-missing degraded']],
    [[1], 'not-started', [1], ['voter-missing warning']],
  ])('voters %j, controller 3 is %s, brokers %j -> %j', (voters, state, brokers, expected) => {
    const nonVoters = state === null ? [] : [{ nodeId: 3, state }]
    const learners = state === null || ABSENT.includes(state) ? [] : [3]
    const quorum = { leaderId: 1, voters, silentVoters: [], olderNodes: [], nonVoters, learners }
    expect(voteProblems(quorum, brokers).map((one) => `${one.code} ${severityOf(one)}`)).toEqual(expected)
  })
})
