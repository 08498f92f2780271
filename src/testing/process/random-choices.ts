// The seeded random choices of simulations and fault tests.

import { crc32c } from '../../base/crc32c.ts'
import { type Random, seededRandom } from '../../base/random.ts'

/** An integer from `min` to `max`, both inclusive. */
export function randomIntBetween(random: Random, min: number, max: number): number {
  return min + random.below(max - min + 1)
}

export function randomElement<T>(random: Random, values: readonly T[]): T {
  return values[random.below(values.length)]!
}

export function randomChance(random: Random, percent: number): boolean {
  return random.below(100) < percent
}

/** Mean 1, at most about 22. */
export function randomExponential(random: Random): number {
  return -Math.log((random.u32() + 1) / 2 ** 32)
}

export function shuffled<T>(random: Random, values: readonly T[]): T[] {
  const left = [...values]
  const order: T[] = []
  while (left.length > 0) order.push(...left.splice(random.below(left.length), 1))
  return order
}

const encoder = new TextEncoder()

/** Derives independent named random generators from one seed. Extra calls to one generator do not affect the others (SIM-6). */
export class RandomStreams {
  readonly #seed: number

  /** @param seed a non-negative integer */
  constructor(seed: number) {
    this.#seed = seed
  }

  /** The same name always yields the same sequence. */
  stream(name: string): Random {
    return seededRandom(crc32c(encoder.encode(`${this.#seed}/${name}`)))
  }
}
