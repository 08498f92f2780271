import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { StoredPermits } from '../../../src/core/groups/group-records.ts'
import { PermitPool } from '../../../src/core/groups/permit-pool.ts'
import { HeldPermits } from '../../../src/core/queues/held-permits.ts'
import type { PartitionKey } from '../../../src/model/ids.ts'
import type { PermitReport } from '../../../src/model/queues/permits.ts'
import type { QueueLimits } from '../../../src/model/queues/queue-policy.ts'

export class Coordinator {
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

export function checkRandomReports(seedCount: number): void {
  for (let seed = 1; seed <= seedCount; seed++) {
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
        if (random.below(5) > 0) permits.onGrant(grant, pool.nowMs)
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
}
