import { expect, it } from 'vitest'
import { AdaptiveTimeout } from '../../../src/base/async/deadlines.ts'

it.each([
  ['no attempt', [], 0, 1_000],
  ['fast attempts', [10, 300], 0, 1_000],
  ['timeouts', [1_000, 3_000], 0, 9_000],
  ['a fast attempt after a slow one', [2_000, 1], 0, 6_000],
  ['a slow attempt long ago', [2_000], 20_000, 1_000],
  ['many fast attempts since a slow one', [2_000, ...Array<number>(200).fill(100)], 0, 1_000],
  ['a frozen process', [3_600_000], 0, 60_000],
])('AdaptiveTimeout: %s -> follows the longest recent attempt', (_, attemptsMs, idleMs, expectedMs) => {
  let nowMs = 0
  const timeout = new AdaptiveTimeout({ monotonicMs: () => nowMs })
  for (const tookMs of attemptsMs) {
    nowMs += tookMs
    timeout.recordSince(nowMs - tookMs)
  }
  nowMs += idleMs
  expect([timeout.atLeast(1_000), timeout.atLeast(90_000)]).toEqual([expectedMs, 90_000])
})
