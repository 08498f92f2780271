import fc from 'fast-check'
import { expect, it } from 'vitest'
import { assign, type Subscriber, type TargetAssignment } from '../../../src/core/groups/assignors.ts'
import { ASSIGNORS } from '../../../src/model/group-names.ts'
import { TestCatalog } from './test-group.ts'

const RUNS = { seed: 19, numRuns: 300 }
const NAMES = ['t', 'u', 'v']
const loadOf = (target: TargetAssignment, memberId: string): number =>
  [...target.values()].filter((id) => id === memberId).length
const equals = (count: number): Subscriber[] =>
  Array.from({ length: count }, (_, i) => ({ memberId: `m${i}`, rack: null, topics: NAMES }))

const catalogs = fc
  .array(fc.array(fc.subarray(['x', 'y', 'z']), { minLength: 1, maxLength: 9 }), { maxLength: 3 })
  .map((topics) => {
    const catalog = new TestCatalog()
    for (const [i, racks] of topics.entries())
      catalog.set(NAMES[i]!, racks.length, (partition) => racks[partition]!)
    return catalog
  })
const groups = fc
  .array(fc.record({ rack: fc.constantFrom(null, 'x', 'y', 'far'), topics: fc.subarray(NAMES) }), {
    maxLength: 6,
  })
  .map((members) => members.map((member, i) => ({ ...member, memberId: `m${i}` })))

it.each(ASSIGNORS)(
  '%s: any group after any other -> each partition has a subscriber, in balance; the result is a fixed point',
  (assignor) => {
    const property = fc.property(catalogs, groups, groups, (catalog, earlier, members) => {
      const previous = assign('uniform', { catalog, members: earlier, previous: new Map() })
      const target = assign(assignor, { catalog, members, previous })
      for (const { name, partitions } of catalog.topics.values()) {
        const readers = members.filter(({ topics }) => topics.includes(name)).map(({ memberId }) => memberId)
        const owners = partitions.flatMap(({ key }) => target.get(key) ?? [])
        const load = (id: string): number =>
          assignor === 'uniform' ? loadOf(target, id) : owners.filter((owner) => owner === id).length
        expect(owners).toHaveLength(readers.length === 0 ? 0 : partitions.length)
        expect(
          owners.filter(
            (owner) => !readers.includes(owner) || load(owner) > Math.min(...readers.map(load)) + 1,
          ),
        ).toEqual([])
      }
      expect(assign(assignor, { catalog, members: members.toReversed(), previous: target })).toEqual(target)
    })
    fc.assert(property, RUNS)
  },
)

it.each(ASSIGNORS)('%s: one of equal members comes or goes -> only its partitions move', (assignor) => {
  const property = fc.property(catalogs, fc.integer({ min: 2, max: 8 }), (catalog, count) => {
    const previous = assign(assignor, { catalog, members: equals(count), previous: new Map() })
    const more = assign(assignor, { catalog, members: equals(count + 1), previous })
    const fewer = assign(assignor, { catalog, members: equals(count).slice(1), previous })
    expect([...more].filter(([key, id]) => id !== `m${count}` && id !== previous.get(key))).toEqual([])
    expect([...previous].filter(([key, id]) => id !== 'm0' && id !== fewer.get(key))).toEqual([])
  })
  fc.assert(property, RUNS)
})

it.each(ASSIGNORS)(
  '%s: a member in each rack joins, one by one -> each reads in its own rack',
  (assignor) => {
    const catalog = new TestCatalog().set('t', 9, (i) => [`m${i % 3}`])
    let previous: TargetAssignment = new Map()
    for (const count of [1, 2, 3])
      previous = assign(assignor, {
        catalog,
        previous,
        members: equals(count).map((member) => ({ ...member, rack: member.memberId })),
      })
    for (const { key, racks } of catalog.byName('t')!.partitions) expect([previous.get(key)]).toEqual(racks)
  },
)

it('range: a second topic of the same size -> equal indexes go to the members that have the first', () => {
  const catalog = new TestCatalog().set('u', 5)
  const previous = assign('range', { catalog, members: equals(2).toReversed(), previous: new Map() })
  const target = assign('range', { catalog: catalog.set('t', 5), members: equals(2), previous })
  const owners = (assignment: TargetAssignment, name: string): unknown =>
    catalog.byName(name)!.partitions.map(({ key }) => assignment.get(key))
  for (const name of ['t', 'u']) expect(owners(target, name)).toEqual(owners(previous, 'u'))
})
