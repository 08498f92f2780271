import fc from 'fast-check'
import { expect, it } from 'vitest'
import { find, itemsOf, type SortedMap, withItem, without } from '../../../src/client/table/sorted-map.ts'

function isBalanced(map: SortedMap<number>): boolean {
  if (map === null) return true
  const weights = [map.left, map.right].map((child) => (child?.size ?? 0) + 1)
  return Math.max(...weights) <= 3 * Math.min(...weights) && isBalanced(map.left) && isBalanced(map.right)
}

it('sorted map: any changes -> every version is balanced, and still equals the Map of its time', () => {
  const steps = fc.array(fc.tuple(fc.nat(60).map(String), fc.option(fc.nat(), { freq: 3 })), {
    minLength: 100,
  })
  const property = fc.property(steps, (changes) => {
    const model = new Map<string, number>()
    let map: SortedMap<number> = null
    const versions = changes.map(([id, item]) => {
      if (item === null) model.delete(id)
      else model.set(id, item)
      map = item === null ? without(map, id) : withItem(map, id, item)
      return {
        map,
        id,
        expected: [
          true,
          item,
          model.size,
          [...model.keys()]
            .sort()
            .map((key) => model.get(key))
            .join(),
        ],
      }
    })
    expect(
      versions.map(({ map, id }) => [
        isBalanced(map),
        find(map, id) ?? null,
        map?.size ?? 0,
        [...itemsOf(map)].join(),
      ]),
    ).toEqual(versions.map(({ expected }) => expected))
  })
  fc.assert(property, { seed: 1, numRuns: 30 })
})
