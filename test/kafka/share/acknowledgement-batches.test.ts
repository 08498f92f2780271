import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { toAcknowledgements } from '../../../src/kafka/share/share-partitions.ts'
import { SHARE_LOCKS_MAX } from '../../../src/model/limits.ts'
import { ACKNOWLEDGE_TYPES } from '../../../src/model/queues/share-state.ts'
import { errorOf } from '../../formats/record/batches.ts'
import type { Batch } from './wire-member.ts'

function convert(batches: readonly Batch[], isRenewAck = false): ReturnType<typeof toAcknowledgements> {
  return toAcknowledgements(
    batches.map(([firstOffset, lastOffset, ...acknowledgeTypes]) => ({
      firstOffset,
      lastOffset,
      acknowledgeTypes,
    })),
    isRenewAck,
  )
}

describe('acknowledgement batches', () => {
  it('any valid batches -> the same type for each offset, in the fewest ranges', () => {
    const shape = fc.record({
      skipped: fc.nat(1),
      types: fc.array(fc.nat(4), { minLength: 1, maxLength: 6 }),
      isUniform: fc.boolean(),
    })
    const property = fc.property(fc.array(shape), (shapes) => {
      const expected: [number, string][] = []
      const batches = shapes.map(({ skipped, types, isUniform }): Batch => {
        const first = (expected.at(-1)?.[0] ?? -1) + 1 + skipped
        for (const [i, type] of types.entries())
          expected.push([first + i, ACKNOWLEDGE_TYPES[isUniform ? types[0]! : type]!])
        return [first, first + types.length - 1, ...(isUniform ? types.slice(0, 1) : types)]
      })
      const ranges = convert(batches, true)
      const offsets = ranges.flatMap(({ firstOffset, lastOffset, type }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => [firstOffset + i, type]),
      )
      expect(offsets).toEqual(expected)
      const starts = expected.filter(
        ([offset, type], i) => expected[i - 1]?.join() !== `${offset - 1},${type}`,
      )
      expect(ranges).toHaveLength(starts.length)
    })
    fc.assert(property, { seed: 1 })
  })

  it('one type for 2^52 offsets -> one range', () => {
    expect(convert([[0, 2 ** 52, 1]])).toEqual([{ firstOffset: 0, lastOffset: 2 ** 52, type: 'accept' }])
  })

  it.each<[string, readonly Batch[], string]>([
    ['a negative offset', [[-1, 0, 1]], 'not a range'],
    ['a reversed range', [[5, 4, 1]], 'not a range'],
    ['an offset beyond 2^53', [[0, 2 ** 63, 1]], 'not a range'],
    [
      'an overlap',
      [
        [0, 2, 1],
        [2, 3, 1],
      ],
      'ascend',
    ],
    [
      'descending ranges',
      [
        [5, 6, 1],
        [0, 1, 1],
      ],
      'ascend',
    ],
    ['no type', [[0, 0]], 'got 0'],
    ['too few types', [[0, 2, 1, 1]], 'got 2'],
    ['a negative type', [[0, 0, -1]], 'got -1'],
    ['the native type return', [[0, 0, 5]], 'got 5'],
    ['a renewal without its flag', [[0, 1, 1, 4]], 'isRenewAck'],
    [
      'too many ranges',
      [[0, SHARE_LOCKS_MAX, ...Array.from({ length: SHARE_LOCKS_MAX + 1 }, (_, i) => 1 + (i % 2))]],
      'at most',
    ],
  ])('%s -> INVALID_REQUEST', (_, batches, message) => {
    expect(errorOf(() => convert(batches))).toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining(message),
    })
  })
})
