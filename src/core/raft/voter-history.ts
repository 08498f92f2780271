// The history of the voter set. A change takes effect as soon as it is appended and is reverted if its entry is truncated
// (RAFT-22), so the history retains every uncommitted change and the voter set before them.
import { assert } from '../../base/assert.ts'
import type { VoterKey } from './messages.ts'

export interface VoterSet {
  /** The index of the entry that made the change; 0 for the initial voters. */
  readonly index: number
  readonly voters: readonly VoterKey[]
  readonly ids: readonly number[]
}

export function createVoterSet(index: number, voters: readonly VoterKey[]): VoterSet {
  const ids = voters.map(({ id }) => id)
  assert(ids.length > 0, 'raft: there must be at least one voter')
  assert(new Set(ids).size === ids.length, `raft: voters must differ, got ${ids.join(', ')}`)
  return { index, voters, ids }
}

export class VoterHistory {
  #voterSets: VoterSet[] = []

  /** The latest voter set; null if the initial voters never changed. */
  get latest(): VoterSet | null {
    return this.#voterSets.at(-1) ?? null
  }

  /** The voter set before `latest`; null if that was the initial set or has been compacted. */
  get previous(): VoterSet | null {
    return this.#voterSets.at(-2) ?? null
  }

  /** The voter set as of `index`, which must not be compacted; null for the initial voters. */
  at(index: number): VoterSet | null {
    return this.#voterSets.findLast((set) => set.index <= index) ?? null
  }

  add(index: number, voters: readonly VoterKey[]): void {
    assert(index > (this.latest?.index ?? 0), `raft: a change of the voters at ${index} does not follow`)
    this.#voterSets.push(createVoterSet(index, voters))
  }

  truncateFrom(index: number): void {
    this.#voterSets = this.#voterSets.filter((set) => set.index < index)
  }

  /** Drops the voter sets that were superseded at or before `index`. */
  forgetBefore(index: number): void {
    const first = this.at(index)
    if (first !== null) this.#voterSets = this.#voterSets.filter((set) => set.index >= first.index)
  }

  clear(): void {
    this.#voterSets = []
  }
}
