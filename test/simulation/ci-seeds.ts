// The seeds of `npm run sim -- --ci` and `--landing`.
import type { Coverage } from './coverage.ts'
import { FIRST_SEEDS, LOAD_KINDS, type LoadKind } from './seed-ranges.ts'
import { freshSeeds, seedsFrom, seedsOfCommit } from './seeds.ts'

/** From the start of each range. */
const FIXED_SEEDS: Readonly<Record<LoadKind, number>> = {
  plain: 100,
  transactions: 40,
  queues: 50,
  tiering: 40,
  operations: 25,
  slow: 5,
  keys: 40,
  standby: 40,
  gray: 25,
}
/** Of each kind. With --ci they run twice, to check determinism. */
const FRESH_SEEDS = 5
const LANDING_FIXED_SEEDS = 5
/**
 * Which seed reaches a rare mark changes with the code, so a kind goes on while it lacks one, up to this many fixed seeds. They miss
 * a mark that one seed in a hundred reaches with a chance of 1 in 23,000.
 */
export const FIXED_SEEDS_MAX = 1_000

export interface ChosenSeeds {
  readonly seeds: readonly number[]
  /** Whether the seed runs twice, so that its traces can be compared. */
  readonly isCompared: (seed: number) => boolean
  /** The next seed after `seeds`; null if no more are needed. */
  readonly extraSeed: () => number | null
  /** A description with which they can be run again. */
  readonly described: string
}

export function ciSeeds(coverage: Coverage): ChosenSeeds {
  const fresh = LOAD_KINDS.map((kind) => freshSeeds(FRESH_SEEDS, kind))
  const fixed = LOAD_KINDS.map((kind) => seedsFrom(FIRST_SEEDS[kind], FIXED_SEEDS[kind]))
  const compared = new Set(fresh.flat())
  const taken = { ...FIXED_SEEDS }
  return {
    seeds: [...new Set([...compared, ...fixed.flat()])],
    isCompared: (seed) => compared.has(seed),
    extraSeed() {
      const kind = LOAD_KINDS.find(
        (one) => taken[one] < FIXED_SEEDS_MAX && coverage.missingForCi(one).length > 0,
      )
      return kind === undefined ? null : FIRST_SEEDS[kind] + taken[kind]++
    },
    described: `at least ${describeRanges(fixed)}; twice ${describeRanges(fresh)}`,
  }
}

/**
 * These seeds are too few to reach every mark. The fresh ones find bugs that no fixed seed does. They follow from the commit, so that
 * a failed run can be repeated even if its output is lost.
 * @param commitHash null outside a git repository, where the fresh seeds are random
 */
export function landingSeeds(commitHash: string | null): ChosenSeeds {
  const ranges = LOAD_KINDS.flatMap((kind) => [
    seedsFrom(FIRST_SEEDS[kind], LANDING_FIXED_SEEDS),
    commitHash === null ? freshSeeds(FRESH_SEEDS, kind) : seedsOfCommit(commitHash, FRESH_SEEDS, kind),
  ])
  return {
    seeds: ranges.flat(),
    isCompared: () => false,
    extraSeed: () => null,
    described: describeRanges(ranges),
  }
}

function describeRanges(ranges: readonly (readonly number[])[]): string {
  return ranges.map((seeds) => `${seeds.length} seeds from ${seeds[0]}`).join(', ')
}
