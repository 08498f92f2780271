import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { decideCreatePartitions } from '../../../../src/core/metadata/decisions/decide-topics.ts'
import { contextOf, decided, withTopic } from '../cluster-fixture.ts'
import { create, located, partitionsIn, planFor } from './spread-fixtures.ts'

const cluster = (count: number, placeOf: (index: number) => string) =>
  located(...Array.from({ length: count }, (_, i) => placeOf(i)))
const zones = (count: number) => cluster(count, (i) => `r${i % 3}/h${i}`)
const listsOf = (image: ClusterImage) => partitionsIn(image).map(({ replicas }) => replicas)
const setsOf = (lists: readonly (readonly number[])[]) =>
  [...new Set(lists.map((replicas) => replicas.toSorted((a, b) => a - b).join()))].sort()

/** The highest count of a broker less the lowest. */
function gap({ brokers }: ClusterImage, ids: readonly number[]): number {
  const counts = [...brokers.keys()].map((id) => ids.filter((other) => other === id).length)
  return Math.max(...counts) - Math.min(...counts)
}

const grow = (image: ClusterImage, partitions: number) =>
  decided(
    image,
    decideCreatePartitions({ ...contextOf(image), random: seededRandom(5) }, { topic: 't', partitions }),
  )

describe('new partitions in lanes', () => {
  it.each<[string, ClusterImage, string[]]>([
    ['three zones', zones(9), ['1,2,3', '4,5,6', '7,8,9']],
    ['no racks', cluster(6, (i) => `-/h${i}`), ['1,2,3', '4,5,6']],
    ['two brokers on each of three machines', cluster(6, (i) => `-/h${i >> 1}`), ['1,3,5', '2,4,6']],
    ['two racks', cluster(6, (i) => `r${i % 2}/h${i}`), ['1,2,3', '4,5,6']],
    ['seven brokers', cluster(7, (i) => `-/h${i}`), ['1,2,3', '4,5,6', '4,5,7', '4,6,7', '5,6,7']],
  ])('%s -> each lane replicates only within itself, with even loads', (_, image, sets) => {
    const lists = listsOf(create(image, { partitions: 12 * image.brokers.size }))
    expect([
      setsOf(lists),
      gap(image, lists.flat()),
      gap(
        image,
        lists.map(([leader]) => leader!),
      ),
    ]).toEqual([sets, 0, 0])
  })

  it.each([1, 2, 3, 4, 7, 10])(
    '%i partitions on nine brokers -> they use all lanes, and so do the ones that are added',
    (partitions) => {
      const created = create(zones(9), { partitions })
      expect(gap(created, listsOf(created).flat())).toBeLessThanOrEqual(1)
      const grown = listsOf(grow(created, 18))
      const leaders = grown.map(([leader]) => leader!)
      expect([setsOf(grown), gap(created, grown.flat()), gap(created, leaders)]).toEqual([
        ['1,2,3', '4,5,6', '7,8,9'],
        0,
        0,
      ])
    },
  )

  it('a broker fails -> the two others of its lane are each next in line for half of its partitions', () => {
    const successors = listsOf(create(zones(6), { partitions: 24 })).flatMap(([leader, next]) =>
      leader === 1 ? [next] : [],
    )
    expect(successors.sort((a, b) => a! - b!)).toEqual([2, 2, 3, 3])
  })

  it('a lane would lack a rack -> racks come first', () => {
    const image = cluster(6, (i) => `r${[0, 0, 0, 1, 1, 2][i]}/h${i}`)
    expect(listsOf(create(image, {})).every((replicas) => replicas.includes(6))).toBe(true)
  })

  it('a topic from before the lanes grows -> the new partitions lie in lanes', () => {
    const lists = [
      [1, 5, 6],
      [2, 6, 1],
      [3, 1, 2],
    ]
    const image = withTopic(
      zones(6),
      lists.map((replicas) => ({ replicas, isr: replicas })),
    )
    const { name } = [...image.topics.values()][0]!
    const grown = decided(
      image,
      decideCreatePartitions(
        { ...contextOf(image), random: seededRandom(5) },
        { topic: name, partitions: 6 },
      ),
    )
    expect(setsOf(listsOf(grown).slice(3))).toEqual(['1,2,3', '4,5,6'])
  })
})

describe('a balance', () => {
  it('from 3 brokers to 6, with partitions of any sizes -> every partition stays in a lane', () => {
    const image = { ...create(zones(3), { partitions: 24 }), brokers: zones(6).brokers }
    for (let seed = 0; seed < 50; seed++) {
      const random = seededRandom(seed)
      const { moves } = planFor(image, new Map(), Infinity, () => (1 + random.below(30)) * 2 ** 20)
      const copying = moves.filter(({ bytes }) => bytes > 0)
      expect(setsOf(copying.map(({ replicas }) => replicas)), `seed ${seed}`).toEqual(['4,5,6'])
    }
  })

  it.each([
    [3, 6, 54],
    [3, 9, 72],
    [6, 9, 36],
  ])(
    'from %i brokers to %i -> keeps the lanes, with the least number of copies, %i',
    (before, after, copies) => {
      const image = { ...create(zones(before), { partitions: 36 }), brokers: zones(after).brokers }
      const { moves, brokers } = planFor(image, new Map())
      const lists = listsOf(image).map(
        (old, i) => moves.find(({ partition }) => partition === i)?.replicas ?? old,
      )
      expect(setsOf(lists)).toEqual(['1,2,3', '4,5,6', '7,8,9'].slice(0, after / 3))
      expect(moves.flatMap(({ from, replicas }) => replicas.filter((id) => !from.includes(id)))).toHaveLength(
        copies,
      )
      expect(new Set(brokers.map((one) => one.after.leaders))).toEqual(new Set([36 / after]))
    },
  )
})
