// Each kind of load has a range of seeds, so that a seed alone decides a run.

export const LOAD_KINDS = [
  'plain',
  'transactions',
  'queues',
  'tiering',
  'operations',
  'slow',
  'keys',
  'standby',
  'gray',
] as const

export type LoadKind = (typeof LOAD_KINDS)[number]

export const FIRST_SEEDS: Readonly<Record<LoadKind, number>> = {
  plain: 0,
  transactions: 4_000_000_000,
  queues: 5_000_000_000,
  tiering: 6_000_000_000,
  operations: 7_000_000_000,
  slow: 8_000_000_000,
  keys: 9_000_000_000,
  standby: 10_000_000_000,
  gray: 11_000_000_000,
}

export const SEED_MAX = 11_999_999_999

export function loadKindOf(seed: number): LoadKind {
  return LOAD_KINDS.findLast((kind) => seed >= FIRST_SEEDS[kind]) ?? 'plain'
}

/** Every fifth slow or gray seed runs the load and the faults of another kind. null for the others, which check progress. */
export function faultedKindOf(
  seed: number,
): Exclude<LoadKind, 'operations' | 'slow' | 'keys' | 'standby' | 'gray'> | null {
  const kinds = ['queues', 'transactions', 'tiering', 'plain'] as const
  return seed % 5 === 4 ? kinds[Math.floor(seed / 5) % kinds.length]! : null
}

/** Every fifth queue seed has no faults, and checks how workers share the limits. */
export function isFairnessSeed(seed: number): boolean {
  return loadKindOf(seed) === 'queues' && seed % 5 === 2
}

export function isFinalizedSeed(seed: number): boolean {
  return seed % 3 !== 0
}

/** Exclusive. */
export function endOfRange(kind: LoadKind): number {
  return Object.values(FIRST_SEEDS).find((first) => first > FIRST_SEEDS[kind]) ?? SEED_MAX + 1
}
