// Each kind of load has a range of seeds, so that a seed alone decides a run.

export const LOAD_KINDS = ['plain', 'transactions', 'queues', 'tiering', 'operations'] as const

export type LoadKind = (typeof LOAD_KINDS)[number]

export const FIRST_SEEDS: Readonly<Record<LoadKind, number>> = {
  plain: 0,
  transactions: 4_000_000_000,
  queues: 5_000_000_000,
  tiering: 6_000_000_000,
  operations: 7_000_000_000,
}

export const SEED_MAX = 7_999_999_999

export function loadKindOf(seed: number): LoadKind {
  return LOAD_KINDS.findLast((kind) => seed >= FIRST_SEEDS[kind]) ?? 'plain'
}

/** Exclusive. */
export function endOfRange(kind: LoadKind): number {
  return Object.values(FIRST_SEEDS).find((first) => first > FIRST_SEEDS[kind]) ?? SEED_MAX + 1
}
