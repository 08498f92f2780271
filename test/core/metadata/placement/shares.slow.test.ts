import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { balanced, checkLife, created, drained, equalBrokers, gapsOf, range } from './shares-fixtures.ts'

it('creation, a drain and a balance on any number of brokers -> even shares for each topic and in total', () => {
  for (const seed of range(300)) checkLife(seed)
})

it('10,000 partitions of any sizes in three racks, a drain, and three more brokers -> even shares and bytes', () => {
  const random = seededRandom(1)
  const first = created(
    equalBrokers(12, 3),
    range(20).map(() => [500, 3]),
    random,
  )
  const sizes = first.map((lists) => lists.map(() => random.below(2 ** 30)))
  const last = balanced(
    equalBrokers(15, 3),
    drained(equalBrokers(12, 3), first, 1, 1_000),
    (i, j) => sizes[i]![j]!,
  )
  const ids = range(15).map((i) => i + 1)
  expect(Math.max(...Object.values(gapsOf(ids, last)))).toBeLessThanOrEqual(1)
  const bytes = ids.map((id) =>
    last
      .flatMap((lists, i) => sizes[i]!.filter((_, j) => lists[j]!.includes(id)))
      .reduce((sum, one) => sum + one),
  )
  expect(Math.max(...bytes) / Math.min(...bytes)).toBeLessThan(1.05)
})
