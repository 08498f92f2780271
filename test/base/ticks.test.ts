import { expect, it } from 'vitest'
import { untilNextTickMs } from '../../src/base/clock.ts'

it.each([
  [0, 500, 500],
  [1_003.5, 500, 496.5],
  [1_499, 500, 1],
  [1_499, 250, 1],
  [1_499.999_999_999, 500, 500],
])('untilNextTickMs: at %d ms, every %d ms -> %d ms', (nowMs, intervalMs, expectedMs) => {
  expect(untilNextTickMs(nowMs, intervalMs)).toBeCloseTo(expectedMs)
})
