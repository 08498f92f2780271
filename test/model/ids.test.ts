import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { PartitionMap, partitionKey } from '../../src/model/ids.ts'

describe('PartitionMap', () => {
  it('any sets and deletes -> the content of a map by partition key', () => {
    const targets = fc.record({
      topicId: fc.constantFrom('a', 'b'),
      partition: fc.constantFrom(0, 2 ** 31 - 1),
    })
    fc.assert(
      fc.property(fc.array(fc.tuple(targets, fc.option(fc.nat()), targets)), (steps) => {
        const map = new PartitionMap<number>()
        const model = new Map<string, number>()
        for (const [target, value, { topicId, partition }] of steps) {
          const key = partitionKey(target.topicId, target.partition)
          if (value === null) {
            map.delete(target)
            model.delete(key)
          } else {
            map.set(target, value)
            model.set(key, value)
          }
          expect([map.size, map.get(topicId, partition)]).toEqual([
            model.size,
            model.get(partitionKey(topicId, partition)),
          ])
        }
      }),
    )
  })
})
