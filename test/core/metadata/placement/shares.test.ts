import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { balanced, checkLife, created, equalBrokers, gapsOf, range } from './shares-fixtures.ts'

it('creation, a drain and a balance on any number of brokers -> even shares for each topic and in total', () => {
  for (const seed of range(15)) checkLife(seed)
})

it.each([1, 2, 6])(
  'seven brokers, and 35 topics of %i partitions -> the lane of three gets no more than that of four',
  (partitions) => {
    const topics = created(
      equalBrokers(7),
      range(35).map(() => [partitions, 3]),
      seededRandom(1),
    )
    expect(gapsOf([1, 2, 3, 4, 5, 6, 7], topics).replicas).toBeLessThanOrEqual(4)
  },
)

it('even totals, but each topic on its own broker -> a balance spreads both topics', () => {
  const topics = [range(4).map(() => [1]), range(4).map(() => [2])]
  for (const bytes of [0, 2 ** 30])
    expect(
      Object.values(
        gapsOf(
          [1, 2],
          balanced(equalBrokers(2), topics, () => bytes),
        ),
      ),
    ).toEqual([0, 0, 0, 0])
})

it('one partition is as large as a whole other topic -> the bytes count before the shares of that topic', () => {
  const topics = [[[1]], range(100).map(() => [2])]
  const [, spread] = balanced(equalBrokers(2), topics, (topic) => (topic === 0 ? 100 : 1) * 2 ** 30)
  expect(spread!.filter(([id]) => id === 1)).toHaveLength(26)
})
