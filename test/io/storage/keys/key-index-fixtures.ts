import type { Pair } from './indexed-log.ts'

export const keysOf = (count: number) => Array.from({ length: count }, (_, i) => `k${i}`)
export const pairsOf = (count: number, value = 'v'): Pair[] =>
  keysOf(count).map((key) => [key, `${value} ${key}`])
