// Quorum arithmetic. Voter lists must not contain duplicates.
import { assert } from '../../base/assert.ts'

export function majority(voterCount: number): number {
  assert(voterCount > 0, 'a quorum needs at least one voter')
  return Math.floor(voterCount / 2) + 1
}

/** The highest value reached by a majority, e.g. the commit index given each voter's durable index. */
export function majorityValue(values: readonly number[]): number {
  const descending = values.toSorted((a, b) => b - a)
  return descending[majority(values.length) - 1]!
}

export type VoteOutcome = 'won' | 'lost' | 'pending'

/** @param votes true: granted, false: rejected, absent: no response yet. Votes of non-voters are ignored. */
export function voteOutcome(voters: readonly number[], votes: ReadonlyMap<number, boolean>): VoteOutcome {
  let granted = 0
  let rejected = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === true) granted++
    else if (vote === false) rejected++
  }
  const needed = majority(voters.length)
  if (granted >= needed) return 'won'
  return voters.length - rejected < needed ? 'lost' : 'pending'
}
