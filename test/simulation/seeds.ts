import { createHash, randomInt } from 'node:crypto'
import { endOfRange, FIRST_SEEDS, type LoadKind, SEED_MAX } from './seed-ranges.ts'

/** This many seeds one after the other, from a start that was never used before, as far as chance goes. */
export function freshSeeds(count: number, kind: LoadKind = 'plain'): readonly number[] {
  return seedsFrom(randomInt(FIRST_SEEDS[kind], endOfRange(kind) - count), count)
}

/** Like `freshSeeds`, but the start follows from the hash of a commit: each commit gets new seeds, and always the same ones. */
export function seedsOfCommit(commitHash: string, count: number, kind: LoadKind): readonly number[] {
  const number = createHash('sha256').update(`${commitHash} ${kind}`).digest().readUIntBE(0, 6)
  return seedsFrom(FIRST_SEEDS[kind] + (number % (endOfRange(kind) - count - FIRST_SEEDS[kind])), count)
}

export function seedsFrom(start: number, count: number): readonly number[] {
  return Array.from({ length: count }, (_, i) => (start + i) % (SEED_MAX + 1))
}
