import { expect, it } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { type Choice, evenOut, Tally } from '../../src/model/even-shares.ts'

const IDS = [1, 2, 3, 4]

function tallyOf(choices: readonly Choice[]): Tally {
  const tally = new Tally()
  for (const { topic, chosen } of choices) tally.add(topic, chosen)
  return tally
}

/** The squared counts of the topics, which outweigh those of the totals. */
function unevenness(choices: readonly Choice[]): number {
  const tally = tallyOf(choices)
  const squares = (id: number): number =>
    1_000 * (tally.inTopic('a', id) ** 2 + tally.inTopic('b', id) ** 2) + tally.total(id) ** 2
  return IDS.reduce((sum, id) => sum + squares(id), 0)
}

function leastUnevenness([next, ...rest]: readonly Choice[], made: readonly Choice[] = []): number {
  if (next === undefined) return unevenness(made)
  return Math.min(...next.candidates.map((chosen) => leastUnevenness(rest, [...made, { ...next, chosen }])))
}

it('any choices -> as even as an exhaustive search finds, and a second call changes nothing', () => {
  for (let seed = 0; seed < 300; seed++) {
    const random = seededRandom(seed)
    const choices = Array.from({ length: 8 }, (): Choice => {
      const candidates = [...new Set([IDS[random.below(4)]!, IDS[random.below(4)]!])]
      return { topic: random.below(2) === 0 ? 'a' : 'b', candidates, chosen: candidates[0]! }
    })
    const tally = tallyOf(choices)
    evenOut(tally, choices)
    expect(unevenness(choices), `seed ${seed}`).toBe(leastUnevenness(choices))
    const result = structuredClone(choices)
    evenOut(tally, choices)
    expect(choices, `seed ${seed}`).toEqual(result)
  }
})
