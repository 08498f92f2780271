import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { utcText } from '../../src/base/display.ts'

describe('a time as text', () => {
  it('any time up to the year 9999 -> as a Date shows it', () => {
    const leapDays = [951_782_399_999, 951_782_400_000, 1_709_164_800_000, 4_107_542_400_000, 0]
    for (const ms of leapDays) expect(utcText(ms)).toBe(new Date(ms).toISOString())
    const time = fc.integer({ min: 0, max: Date.UTC(9999, 11, 31) })
    fc.assert(fc.property(time, (ms) => utcText(ms) === new Date(ms).toISOString()))
  })

  it('the latest time that a record can have -> a year of many digits', () => {
    expect(utcText(Number.MAX_SAFE_INTEGER)).toBe('287396-10-12T08:59:00.991Z')
  })
})
