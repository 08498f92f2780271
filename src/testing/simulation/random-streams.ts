import { crc32c } from '../../base/crc32c.ts'
import { type Random, seededRandom } from '../../base/random.ts'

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
