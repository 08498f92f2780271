import { describe, expect, it } from 'vitest'
import { HeldPermits } from '../../../src/core/queues/held-permits.ts'
import { Coordinator, checkRandomReports } from './permit-pool-fixtures.ts'

const DEMAND = { lockCount: 0, readyCount: 1, slotCount: 1, hasLastAttempts: false }

function leaderOfOneLock() {
  const pool = new Coordinator({ concurrencyLimit: 1 })
  const permits = new HeldPermits(0)
  const write = (durationMs: number) => {
    const grant = pool.report('a', permits.report(DEMAND, pool.nowMs))
    pool.nowMs += durationMs
    permits.onGrant(grant, pool.nowMs)
  }
  return { permits, write }
}

const TEN_AN_HOUR = { rateLimit: { max: 10, perMs: 3_600_000 } }

describe('JOB-21: permits', () => {
  it('a lock ends -> the next partition gets an offer, and is passed over if it does not respond', () => {
    const pool = new Coordinator({ concurrencyLimit: 1 })
    expect(['a', 'b', 'c'].map((name) => pool.report(name, { wantedCount: 1 }).count)).toEqual([1, 0, 0])
    expect(pool.report('a', { usedCount: 1 })).toMatchObject({ count: 0, offered: ['b'] })
    pool.nowMs += 250
    expect(pool.report('a')).toMatchObject({ count: 0, offered: ['c'] })
    expect(pool.report('c').count).toBe(1)
  })

  it('writes of 20 s -> the first grant is given back, and the next one outlasts its renewal', () => {
    const { permits, write } = leaderOfOneLock()
    write(20_000)
    expect([permits.count, permits.nextReportMs(DEMAND)]).toEqual([0, 0])
    write(20_000)
    expect([permits.count, permits.expiresAtMs(0)]).toEqual([1, 140_000])
  })

  it('writes are fast again -> the short timeout holds before its report is confirmed', () => {
    const { permits, write } = leaderOfOneLock()
    write(20_000)
    write(10)
    permits.report(DEMAND, 20_010)
    expect(permits.expiresAtMs(0)).toBe(50_010)
  })

  it.each([
    [40_000, false],
    [160_000, true],
  ])('a silent leader -> its locks count for %d ms, also at a new coordinator', (expiryMs, isSlow) => {
    const pool = new Coordinator({ concurrencyLimit: 1 })
    pool.report('a')
    pool.report('a', { unusedCount: 1, isSlow })
    pool.failOver()
    pool.nowMs += expiryMs - 1
    expect(pool.report('b').count).toBe(0)
    pool.nowMs += 1
    expect(pool.report('b').count).toBe(1)
  })

  it('10 an hour, and a new coordinator each minute -> the second permit comes after six minutes', () => {
    const pool = new Coordinator(TEN_AN_HOUR)
    expect(pool.report('a').count).toBe(1)
    expect(pool.report('a', { usedCount: 1 }).rateWaitMs).toBeCloseTo(360_000, -2)
    const counts = Array.from({ length: 6 }, () => {
      pool.nowMs += 61_000
      pool.failOver()
      return pool.report('a').count
    })
    expect(counts).toEqual([0, 0, 0, 0, 0, 1])
  })

  it('an unused permit is given back -> another partition gets its token', () => {
    const pool = new Coordinator(TEN_AN_HOUR)
    pool.report('a')
    pool.report('a', { wantedCount: 0 })
    expect(pool.report('b').count).toBe(1)
  })

  it('lost responses, late deliveries and new coordinators -> both limits hold, and each partition progresses', () =>
    checkRandomReports(6))
})
