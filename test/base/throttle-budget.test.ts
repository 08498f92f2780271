import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { ThrottleBudget } from '../../src/base/pacing.ts'

describe('ThrottleBudget', () => {
  it('no rate -> no limit, and what was copied is no debt', () => {
    const budget = new ThrottleBudget()
    budget.charge(1_000_000, 0)
    expect([budget.hasRateLimit, budget.burstBytes, budget.waitMs(0)]).toEqual([
      false,
      Number.POSITIVE_INFINITY,
      0,
    ])
    budget.setRate(1_000, 0)
    expect([budget.hasRateLimit, budget.burstBytes, budget.waitMs(0)]).toEqual([true, 1_000, 0])
  })

  it('a batch larger than the budget -> is let through, and its debt is paid first', () => {
    const budget = new ThrottleBudget()
    budget.setRate(1_000, 0)
    budget.charge(5_000, 0)
    expect(budget.waitMs(0)).toBe(4_001)
    expect(budget.waitMs(4_000)).toBe(1)
    expect(budget.waitMs(4_001)).toBe(0)
  })

  it('a long silence -> no more than one second is saved up', () => {
    const budget = new ThrottleBudget()
    budget.setRate(1_000, 0)
    expect(budget.waitMs(3_600_000)).toBe(0)
    budget.charge(1_000, 3_600_000)
    expect(budget.waitMs(3_600_000)).toBe(1)
  })

  it('another rate -> the debt stays and is paid at the new rate; without a limit it is forgotten', () => {
    const budget = new ThrottleBudget()
    budget.setRate(1_000, 0)
    budget.charge(11_000, 0)
    budget.setRate(10_000, 0)
    expect(budget.waitMs(0)).toBe(1_001)
    budget.setRate(null, 0)
    expect(budget.waitMs(0)).toBe(0)
    budget.setRate(1_000, 10)
    expect(budget.waitMs(10)).toBe(0)
  })

  it('a clock that stands -> nothing is given twice', () => {
    const budget = new ThrottleBudget()
    budget.setRate(1_000, 500)
    budget.charge(1_000, 500)
    for (let i = 0; i < 10; i++) expect(budget.waitMs(500)).toBe(1)
  })

  it('a sender that waits as told -> always makes progress, and takes the rate, one second and one batch at most', () => {
    const batches = fc.array(
      fc.record({ bytes: fc.integer({ min: 1, max: 50_000 }), idleMs: fc.integer({ min: 0, max: 3_000 }) }),
      { minLength: 1, maxLength: 60 },
    )
    fc.assert(
      fc.property(fc.integer({ min: 1, max: 20_000 }), batches, (rate, all) => {
        const budget = new ThrottleBudget()
        budget.setRate(rate, 0)
        let nowMs = 0
        let copied = 0
        for (const { bytes, idleMs } of all) {
          nowMs += idleMs
          // A millisecond more where the last one did not count in full.
          for (let waits = 0; budget.waitMs(nowMs) > 0; waits++) {
            expect(waits).toBeLessThan(3)
            nowMs += budget.waitMs(nowMs)
          }
          expect(copied).toBeLessThanOrEqual((nowMs * rate) / 1_000 + rate + 1)
          budget.charge(bytes, nowMs)
          copied += bytes
        }
      }),
    )
  })
})
