import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { copyMapWithChanges } from '../../src/base/sharded-immutable-map.ts'

describe('copyMapWithChanges', () => {
  it('random changes -> every version keeps the entries of a copied Map, and its order when built anew', () => {
    const random = seededRandom(1)
    const model = new Map<string, object>([['first', {}]])
    let map: ReadonlyMap<string, object> = new Map(model)
    const versions = Array.from({ length: 10 }, (_, step) => {
      const changes = Array.from(
        { length: 200 },
        () => [`k${random.below(800)}`, random.below(3) === 0 ? null : { step }] as const,
      )
      for (const [key, value] of changes) {
        if (value === null) model.delete(key)
        else model.set(key, value)
      }
      map = copyMapWithChanges(map, changes)
      return [map, new Map(model)] as const
    })
    for (const [version, expected] of versions) {
      expect(version.size).toBe(expected.size)
      expect([...version.keys()].sort()).toEqual([...expected.keys()].sort())
      expect([...expected].filter(([key, value]) => version.get(key) !== value)).toEqual([])
      expect([...copyMapWithChanges(new Map(), [...version]).keys()]).toEqual([...version.keys()])
    }
  })

  it('one change among 10,000 -> copies below 50 entries', () => {
    const shardsOf = (map: object): Map<string, object>[] => Reflect.get(map, 'shards')
    const before = copyMapWithChanges(
      new Map(),
      Array.from({ length: 10_000 }, (_, i) => [`User:${i}`, {}]),
    )
    const copied = shardsOf(copyMapWithChanges(before, [['new', {}]])).filter(
      (shard, i) => shard !== shardsOf(before)[i],
    )
    expect(copied).toHaveLength(1)
    expect(Math.max(...shardsOf(before).map(({ size }) => size))).toBeLessThan(50)
  })
})
