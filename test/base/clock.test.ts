import { describe, expect, it } from 'vitest'
import { AssertionError } from '../../src/base/assert.ts'
import { CLOCK_DELAY_MAX_MS, clampTimerDelayMs } from '../../src/base/clock.ts'

describe('clampTimerDelayMs', () => {
  it.each([
    [-5, 0],
    [0, 0],
    [1.5, 1.5],
    [CLOCK_DELAY_MAX_MS, CLOCK_DELAY_MAX_MS],
    [CLOCK_DELAY_MAX_MS + 1, CLOCK_DELAY_MAX_MS],
    [Number.POSITIVE_INFINITY, CLOCK_DELAY_MAX_MS],
  ])('SEC-54: %d -> %d', (delayMs, clampedMs) => {
    expect(clampTimerDelayMs(delayMs)).toBe(clampedMs)
  })

  it('not a number -> AssertionError', () => {
    expect(() => clampTimerDelayMs(Number.NaN)).toThrow(AssertionError)
  })
})
