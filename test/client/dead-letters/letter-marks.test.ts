import fc from 'fast-check'
import { expect, it } from 'vitest'
import { decodeMarks, encodeMarks } from '../../../src/client/dead-letters/letter-scan.ts'
import { PartitionProgress } from '../../../src/client/dead-letters/replay-run.ts'

it('any marks -> decoded as they were', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.maxSafeNat(), fc.nat(2))), (entries) => {
      expect(decodeMarks(encodeMarks(new Map(entries)))).toEqual(new Map(entries))
    }),
    { seed: 1 },
  )
})

it.each(['', '5', 'done:', 'done:1@0,x'])('the foreign metadata %j -> no marks', (metadata) => {
  expect(decodeMarks(metadata).size).toBe(0)
})

it('full metadata -> no further mark, until the offset of a source replaces one', () => {
  const marks = new Map(Array.from({ length: 2_045 }, (_, i) => [i + 2, 0]))
  const progress = new PartitionProgress({ committedOffset: 0, marks })
  const letter = { offset: 2_047, leaderEpoch: 0 }
  progress.leavePending('mail')
  expect(progress.mark(letter)).toBe(false)
  expect(decodeMarks(progress.topicOffset.metadata)).toEqual(marks)
  progress.pass('billing', 2)
  expect([progress.mark(letter), [...progress.sourceOffsets]]).toEqual([true, [['billing', 3]]])
})
