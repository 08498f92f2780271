import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { LinkedQueue, QueueNode } from '../../src/base/collections.ts'

describe('LinkedQueue', () => {
  it('any operations -> the order of an array without duplicates', () => {
    const operations = fc.array(fc.tuple(fc.constantFrom('add', 'addFirst', 'delete', 'shift'), fc.nat(3)))
    fc.assert(
      fc.property(operations, (steps) => {
        const queue = new LinkedQueue<number>()
        const nodes = [0, 1, 2, 3].map((value) => new QueueNode(value))
        let model: number[] = []
        for (const [operation, value] of steps) {
          const others = model.filter((other) => other !== value)
          if (operation === 'shift') expect(queue.shift()).toBe(model.shift() ?? null)
          else queue[operation](nodes[value]!)
          if (operation === 'add' && !model.includes(value)) model.push(value)
          if (operation === 'addFirst') model = [value, ...others]
          if (operation === 'delete') model = others
          const values: number[] = []
          for (let node = queue.first; node !== null; node = node.next) values.push(node.value)
          expect(values).toEqual(model)
        }
      }),
    )
  })
})
