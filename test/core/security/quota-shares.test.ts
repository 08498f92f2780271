import { describe, expect, it } from 'vitest'
import { QuotaBudgets, type ResolvedQuota, resolveQuota } from '../../../src/core/security/quotas.ts'
import { QUOTA_BUDGETS_MAX } from '../../../src/model/limits.ts'
import { QUOTA_DEFAULT } from '../../../src/model/quotas.ts'
import { quotasOf } from '../../security/quotas/keeper-rig.ts'

const CLIENT = { user: 'ann', clientId: 'app', ip: null }
const KAFKA_ORDER = [
  { user: 'ann', clientId: 'app' },
  { user: 'ann', clientId: QUOTA_DEFAULT },
  { user: 'ann' },
  { user: QUOTA_DEFAULT, clientId: 'app' },
  { user: QUOTA_DEFAULT, clientId: QUOTA_DEFAULT },
  { user: QUOTA_DEFAULT },
  { clientId: 'app' },
  { clientId: QUOTA_DEFAULT },
]

describe('the share of a client', () => {
  it.each([...KAFKA_ORDER.entries()])(
    'step %i, %j -> wins over all later ones, and splits by its own parts',
    (step, entity) => {
      const quotas = quotasOf(
        ...KAFKA_ORDER.slice(step).map((one, i) => [one, { producer_byte_rate: 1 + i }] as const),
      )
      const shareWith = (change: object): ResolvedQuota | null =>
        resolveQuota(quotas, 'producer_byte_rate', { ...CLIENT, ...change })
      const { key, value } = shareWith({})!
      expect(value).toBe(1)
      expect(shareWith({ user: 'bob' })?.key !== key).toBe('user' in entity)
      expect(shareWith({ clientId: 'other' })?.key !== key).toBe('clientId' in entity)
    },
  )

  it('an entity without a value of that name -> the next one counts, or none', () => {
    const quotas = quotasOf(
      [{ user: 'ann' }, { producer_byte_rate: 1 }],
      [{ clientId: 'app' }, { consumer_byte_rate: 2 }],
    )
    expect(resolveQuota(quotas, 'consumer_byte_rate', CLIENT)?.value).toBe(2)
    expect(resolveQuota(quotas, 'request_percentage', CLIENT)).toBeNull()
  })
})

it('SEC-23: a flood of client ids -> bounded budgets, no debt forgiven, and none left once they are paid', () => {
  const budgets = new QuotaBudgets()
  const share = (id: number): ResolvedQuota => ({ key: String(id), fallbackKey: 'default', value: 100 })
  for (let id = 0; id < QUOTA_BUDGETS_MAX + 3; id++) budgets.bucketFor(share(id), 0).charge(399, 0)
  expect(budgets.bucketFor(share(-1), 2_000).waitMs(2_000)).toBeGreaterThan(8_000)
  expect(budgets.bucketFor(share(0), 2_000).waitMs(2_000)).toBe(1_000)
  expect(budgets.size).toBe(QUOTA_BUDGETS_MAX + 1)
  budgets.bucketFor(share(-1), 20_000)
  expect(budgets.size).toBe(1)
})
