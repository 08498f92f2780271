import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { PermitPool } from '../../../src/core/groups/queues/permit-pool.ts'
import type { StoredPermits } from '../../../src/core/groups/queues/share-records.ts'
import { HeldPermits } from '../../../src/core/queues/held-permits.ts'
import type { PartitionKey } from '../../../src/model/ids.ts'
import type { PermitReport, QueueLimits } from '../../../src/model/queues/permits.ts'

class Coordinator {
  nowMs = 0
  readonly #stored = new Map<PartitionKey, { permits: StoredPermits }>()
  readonly #limits: QueueLimits
  #pool!: PermitPool

  constructor(limits: QueueLimits) {
    this.#limits = limits
    this.failOver()
  }

  get wallMs(): number {
    return 1e12 + this.nowMs
  }

  failOver(): void {
    this.#pool = new PermitPool(this.#stored, this)
  }

  report(name: string, counts: Partial<PermitReport> = {}) {
    const key = name as PartitionKey
    const report = { lockCount: 0, unusedCount: 0, usedCount: 0, wantedCount: 5, ...counts }
    const { grant, stored, offered } = this.#pool.report(key, report, this.#limits, this)
    if (stored !== null) this.#stored.set(key, { permits: stored })
    return { ...grant, offered }
  }
}

const DEMAND = { lockCount: 0, readyCount: 1, slotCount: 1, hasLastAttempts: false }

function leaderOfOneLock(canExtend: boolean) {
  const pool = new Coordinator({ concurrencyLimit: 1 })
  const permits = new HeldPermits(0)
  const write = (durationMs: number) => {
    const grant = pool.report('a', permits.report(DEMAND, pool.nowMs))
    pool.nowMs += durationMs
    permits.onGrant(grant, pool.nowMs, canExtend)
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
    const { permits, write } = leaderOfOneLock(true)
    write(20_000)
    expect([permits.count, permits.nextReportMs(DEMAND)]).toEqual([0, 0])
    write(20_000)
    expect([permits.count, permits.expiresAtMs(0)]).toEqual([1, 140_000])
  })

  it('writes are fast again -> the short timeout holds before its report is confirmed', () => {
    const { permits, write } = leaderOfOneLock(true)
    write(20_000)
    write(10)
    permits.report(DEMAND, 20_010)
    expect(permits.expiresAtMs(0)).toBe(50_010)
  })

  it('slow writes, and an older broker may become the coordinator -> the short timeout', () => {
    const { permits, write } = leaderOfOneLock(false)
    write(12_000)
    write(12_000)
    expect([permits.count, permits.expiresAtMs(0)]).toEqual([1, 42_000])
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

  it('lost responses, late deliveries and new coordinators -> both limits hold, and each partition progresses', () => {
    for (let seed = 1; seed <= 30; seed++) {
      const random = seededRandom(seed)
      const [concurrencyLimit, max] = [1 + random.below(8), 1 + random.below(40)]
      const pool = new Coordinator({ concurrencyLimit, rateLimit: { max, perMs: 1_000 } })
      const leaders = Array.from('abcde', (name) => ({
        name,
        permits: new HeldPermits(0),
        lockCount: 0,
        total: 0,
      }))
      let aheadCount = 0
      for (; pool.nowMs < 60_000; pool.nowMs += 10) {
        aheadCount = Math.max(0, aheadCount - max / 100)
        const leader = leaders[random.below(5)]!
        const { name, permits, lockCount } = leader
        const step = random.below(300)
        permits.onFetch()
        if (step === 0) pool.failOver()
        else if (step < 150) {
          const grant = pool.report(
            name,
            permits.report(
              { lockCount, readyCount: 9, slotCount: 1 + random.below(9), hasLastAttempts: false },
              pool.nowMs,
            ),
          )
          if (random.below(5) > 0) permits.onGrant(grant, pool.nowMs, true)
        } else if (step < 230) leader.lockCount = Math.max(0, lockCount - 1)
        else if (permits.count > 0) {
          leader.lockCount += permits.count
          leader.total += permits.count
          aheadCount += permits.count
          permits.use(permits.count)
          expect(aheadCount, `seed ${seed}`).toBeLessThan(Math.ceil(max / 4) + 0.01)
          expect(leaders.reduce((sum, each) => sum + each.lockCount, 0)).toBeLessThanOrEqual(concurrencyLimit)
        }
      }
      expect(Math.min(...leaders.map(({ total }) => total)), `seed ${seed}`).toBeGreaterThan(0)
    }
  })
})
