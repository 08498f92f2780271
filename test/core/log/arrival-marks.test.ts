import fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  type ArrivalMark,
  agesFromMs,
  earliestArrivalMs,
  markAfter,
  needsMark,
  withMark,
} from '../../../src/core/log/retention.ts'
import { ARRIVAL_MARKS_MAX } from '../../../src/model/limits.ts'

const MINUTE = 60_000
const DAY = 1_440 * MINUTE
const NOW = 1_000 * DAY
const FUTURE = 9_000 * DAY
const marksOf = (...pairs: [number, number][]): ArrivalMark[] =>
  pairs.map(([offset, timeMs]) => ({ offset, timeMs }))

it.each([
  ['a right timestamp', NOW - 500, [], DAY, false],
  ['a minute short of the retention', NOW - DAY + MINUTE, [], DAY, true],
  ['late by more than 1% of the retention', NOW - MINUTE, [], 60 * MINUTE, true],
  ['old, without a retention', 0, [], null, true],
  ['in the future', FUTURE, [], DAY, true],
  ['old, just after a mark', 0, marksOf([0, NOW - MINUTE]), DAY, false],
  ['old, long after a mark', 0, marksOf([0, NOW - 11 * MINUTE]), DAY, true],
  ['old, after a mark of a wrong clock', 0, marksOf([0, FUTURE]), DAY, true],
])('needsMark: %s', (_, timestampMs, marks, retentionMs, expected) => {
  expect(needsMark(marks, timestampMs, NOW, retentionMs)).toBe(expected)
})

it.each([
  ['no marks -> the timestamp', 5, [], 5],
  ['an import -> its arrival', 5, marksOf([9, DAY]), DAY],
  ['an import after them -> the timestamp', 5, marksOf([10, DAY]), 5],
  ['an earlier import -> the timestamp', 2 * DAY, marksOf([0, DAY]), 2 * DAY],
  ['a future timestamp -> the next mark', FUTURE, marksOf([0, DAY], [10, 2 * DAY], [20, 3 * DAY]), 2 * DAY],
  ['a future timestamp, and no next mark -> unknown', FUTURE, marksOf([9, DAY]), null],
  ['the mark of a clock that was ahead -> the next mark', 5, marksOf([0, FUTURE], [10, DAY]), DAY],
  ['the mark of a clock that was behind -> ignored', FUTURE, marksOf([0, DAY], [10, 7]), null],
])('STO-25: the age of the records below offset 10: %s', (_, maxTimestampMs, arrivals, expected) => {
  expect(agesFromMs({ endOffset: 10, maxTimestampMs }, { arrivals }, NOW)).toBe(expected)
})

it('withMark: marks beyond the end, or superseded below the start -> dropped', () => {
  const marks = marksOf([0, 1], [3, 2], [7, 3], [12, 4])
  expect(withMark(marks, { offset: 9, timeMs: 5 }, 4)).toEqual(marksOf([3, 2], [7, 3], [9, 5]))
})

it('withMark: any number of marks -> within the limit, and no record looks older, or much younger', () => {
  const gaps = fc.array(fc.integer({ min: 1, max: 1_000 }), { minLength: 200, maxLength: 400 })
  fc.assert(
    fc.property(gaps, (gapsMs) => {
      let marks: ArrivalMark[] = []
      let timeMs = 0
      const times = gapsMs.map((gapMs, offset) => {
        timeMs += gapMs
        marks = withMark(marks, { offset, timeMs }, 0)
        return timeMs
      })
      expect(marks).toHaveLength(ARRIVAL_MARKS_MAX)
      const wrong = times.filter((arrivalMs, offset) => {
        const lateMs = earliestArrivalMs(marks, offset + 1) - arrivalMs
        return (
          lateMs < 0 || lateMs > timeMs / 16 || (markAfter(marks, offset + 1, NOW)?.timeMs ?? NOW) < arrivalMs
        )
      })
      expect(wrong).toEqual([])
    }),
    { numRuns: 20, seed: 1 },
  )
})
