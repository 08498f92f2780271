import { expect, it } from 'vitest'
import { changedKeys, copyMapWithChanges, tally, valuesWhere } from '../../src/base/layered-map.ts'
import { seededRandom } from '../../src/base/random.ts'

const isEven = (value: number): boolean => value % 2 === 0
const digitsOf = (value: number): string => String(value)

it.each([1, 2, 3])(
  'seed %i, random changes -> every version is like a copied Map, in order and in queries',
  (seed) => {
    const random = seededRandom(seed)
    const model = new Map<string, number>()
    let map: ReadonlyMap<string, number> = new Map()
    const versions = Array.from({ length: 150 }, (_, step) => {
      // The map grows beyond a plain one, and then shrinks again.
      const changes = Array.from({ length: 1 + random.below(step % 25 === 0 ? 100 : 5) }, () => {
        const isDeleted = random.below(10) < (step < 100 ? 2 : 9)
        return [`k${random.below(90)}`, isDeleted ? null : random.below(20)] as const
      })
      for (const [key, value] of changes) {
        if (value === null) model.delete(key)
        else model.set(key, value)
      }
      map = copyMapWithChanges(map, changes)
      return { map, expected: new Map(model) }
    })
    const keys = Array.from({ length: 90 }, (_, i) => `k${i}`).sort()
    for (const [i, { map, expected }] of versions.entries()) {
      expect([map.size, [...map]]).toEqual([expected.size, [...expected]])
      expect(keys.map((key) => map.get(key))).toEqual(keys.map((key) => expected.get(key)))
      expect(valuesWhere(map, isEven).sort((a, b) => a - b)).toEqual(
        [...expected.values()].filter(isEven).sort((a, b) => a - b),
      )
      const digits = new Map<string, number>()
      for (const digit of [...expected.values()].join('')) digits.set(digit, (digits.get(digit) ?? 0) + 1)
      expect(tally(map, digitsOf)).toEqual(digits)
      const other = versions[Math.abs(i + 3 - random.below(8)) % versions.length]!
      expect(changedKeys(other.map, map).sort()).toEqual(
        keys.filter((key) => other.expected.get(key) !== expected.get(key)),
      )
    }
    expect(new Set(versions.map(({ map }) => map instanceof Map))).toEqual(new Set([true, false]))
  },
)

it('200 single changes among 10,000 entries -> a query looks at fewer than 200 entries on average', () => {
  let looks = 0
  const matches = (): boolean => looks++ < 0
  let map = copyMapWithChanges(
    new Map<string, number>(),
    Array.from({ length: 10_000 }, (_, i) => [`k${i}`, i] as const),
  )
  valuesWhere(map, matches)
  looks = 0
  for (let i = 0; i < 200; i++) {
    map = copyMapWithChanges(map, [[`new${i}`, i]])
    valuesWhere(map, matches)
  }
  expect(looks / 200).toBeLessThan(200)
})
