import fc from 'fast-check'
import { expect, it } from 'vitest'
import { assignShared } from '../../../src/core/groups/assignors.ts'
import type { PartitionKey } from '../../../src/model/ids.ts'
import { TestCatalog } from './test-group.ts'

const RUNS = { seed: 34, numRuns: 300 }
const NAMES = ['t', 'u', 'v']

function assign(
  catalog: TestCatalog,
  subscriptions: readonly (readonly string[])[],
  previous: readonly (readonly PartitionKey[])[] = [],
): PartitionKey[][] {
  const members = subscriptions.map((topics, i) => ({ topics, previous: previous[i] ?? [] }))
  return assignShared(members, catalog)
}

const equals = (count: number): string[][] => Array.from({ length: count }, () => NAMES)
const keysOf = (catalog: TestCatalog, topics: readonly string[]): PartitionKey[] =>
  topics.flatMap((name) => catalog.byName(name)?.partitions.map(({ key }) => key) ?? [])
const catalogs = fc.array(fc.integer({ min: 1, max: 7 }), { minLength: 1, maxLength: 3 }).map((counts) => {
  const catalog = new TestCatalog()
  for (const [i, count] of counts.entries()) catalog.set(NAMES[i]!, count)
  return catalog
})
const sizes = fc.integer({ min: 1, max: 30 })

it('equal subscriptions, after any other size -> ceil(members / partitions) share a partition, evenly; a fixed point', () => {
  fc.assert(
    fc.property(catalogs, sizes, sizes, (catalog, before, count) => {
      const assigned = assign(catalog, equals(count), assign(catalog, equals(before)))
      const keys = keysOf(catalog, NAMES)
      for (const key of keys)
        expect(assigned.filter((own) => own.includes(key))).toHaveLength(Math.ceil(count / keys.length))
      const loads = assigned.map(({ length }) => length)
      expect(Math.min(...loads)).toBeGreaterThanOrEqual(Math.max(1, Math.max(...loads) - 1))
      expect(assign(catalog, equals(count), assigned)).toEqual(assigned)
    }),
    RUNS,
  )
})

it('any subscriptions -> every subscribed partition is assigned, only to subscribers, and no subscriber is idle', () => {
  const groups = fc.array(fc.subarray(NAMES), { maxLength: 8 })
  fc.assert(
    fc.property(catalogs, groups, groups, (catalog, before, subscriptions) => {
      const assigned = assign(catalog, subscriptions, assign(catalog, before))
      expect(new Set(assigned.flat())).toEqual(new Set(keysOf(catalog, subscriptions.flat())))
      for (const [i, topics] of subscriptions.entries()) {
        const subscribed = keysOf(catalog, topics)
        expect(subscribed).toEqual(expect.arrayContaining(assigned[i]!))
        expect(assigned[i]!.length > 0).toBe(subscribed.length > 0)
      }
    }),
    RUNS,
  )
})

it('a member joins a group with more partitions than members -> the others only lose partitions', () => {
  const catalog = new TestCatalog().set('t', 12)
  const before = assign(catalog, equals(3))
  const after = assign(catalog, equals(4), before)
  for (const [i, own] of before.entries()) expect(own).toEqual(expect.arrayContaining(after[i]!))
})
