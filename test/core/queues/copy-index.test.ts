import { describe, expect, it } from 'vitest'
import { CopyIndex } from '../../../src/core/queues/job-status.ts'

function filled(): CopyIndex {
  const index = new CopyIndex()
  index.add(30, 40, [3, 2 ** 32 - 1])
  index.add(0, 10, [1])
  index.add(10, 20, [2])
  return index
}

describe('CopyIndex', () => {
  it.each([
    [1, 0, [0, 10, true]],
    [1, 5, [5, 10, true]],
    [2, 0, [10, 20, true]],
    [1, 10, [20, 30, false]],
    [3, 25, [25, 30, false]],
    [2 ** 32 - 1, 30, [30, 40, true]],
    [1, 30, [40, Number.POSITIVE_INFINITY, false]],
  ])('the hash %i from offset %i -> %j', (hash, offset, expected) => {
    const { firstOffset, endOffset, isIndexed } = filled().nextRange(hash, offset)
    expect([firstOffset, endOffset, isIndexed]).toEqual(expected)
  })

  it.each([
    [15, 25],
    [20, 31],
    [0, 50],
  ])('the range from %i to %i overlaps a chunk -> it is ignored', (first, end) => {
    const index = filled()
    index.add(first, end, [])
    expect([index.sizeBytes, index.nextRange(9, 0)]).toEqual([filled().sizeBytes, filled().nextRange(9, 0)])
  })

  it('the log start moves -> only whole chunks below it are dropped, with their bytes', () => {
    const index = filled()
    index.trim(15)
    expect(index.sizeBytes).toBe(filled().sizeBytes - CopyIndex.chunkBytes(1))
    expect(index.nextRange(2, 15)).toMatchObject({ firstOffset: 15, isIndexed: true })
  })
})
