import { describe, expect, it } from 'vitest'
import { UsageError } from '../../../src/cli/terminal/terminal.ts'
import { parsePartitionName } from '../../../src/cli/terminal/text-options.ts'

describe('a partition as operators name it', () => {
  it.each([
    ['orders/3', { topic: 'orders', partition: 3 }],
    ['orders/2147483647', { topic: 'orders', partition: 2_147_483_647 }],
  ])('%j -> topic and number', (name, expected) => {
    expect(parsePartitionName(name)).toEqual(expected)
  })

  it.each([...['orders', '/3', 'orders/', 'orders/x', 'orders/-1'], ...['orders/1.5', 'orders/2147483648']])(
    '%j -> says what to give',
    (name) => {
      expect(() => parsePartitionName(name)).toThrow(UsageError)
    },
  )
})
