// How long the responses and the notifications of a connection are held back, each kind in its own order.
import type { Random } from '../../../src/base/random.ts'
import { randomChance, randomExponential } from '../../../src/testing/process/random-choices.ts'

/** Rare and short, so that the cluster stays as available as without them. */
export function randomMessageDelayMs(random: Random, { percent = 3, meanMs = 10 } = {}): number {
  return randomChance(random, percent) ? meanMs * Math.min(4, randomExponential(random)) : 0
}
