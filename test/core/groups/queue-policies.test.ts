import { describe, expect, it } from 'vitest'
import { TestShareGroup } from './test-share-group.ts'

const CONTROLS = { ordersByKey: true, concurrencyLimit: 7, rateLimit: { max: 10, perMs: 1_000, burst: 30 } }
const NONE = { ordersByKey: undefined, concurrencyLimit: undefined, rateLimit: undefined }

describe('order and limits', () => {
  it('JOB-20: workers without the options join last -> they stay until a worker unsets them', () => {
    const group = new TestShareGroup()
    group.work('new', CONTROLS)
    group.work('old')
    group.shareBeat('java', 0)
    expect(group.policy).toMatchObject(CONTROLS)
    expect(group.view.conflicts).toEqual([])
    group.work('off', { ordersByKey: false, concurrencyLimit: 0, rateLimit: { max: 0, perMs: 1 } })
    expect(group.policy).toMatchObject(NONE)
  })

  it.each([true, false])(
    'a worker of another topic sets them (first: %s) -> the limits cover this topic, the order does not',
    (isFirst) => {
      const group = new TestShareGroup()
      if (!isFirst) group.work('a')
      group.work('b', CONTROLS, { topics: ['other'] })
      group.work('a')
      expect(group.policy).toMatchObject({ ...CONTROLS, ordersByKey: undefined })
    },
  )

  it.each([
    ['share.rate.limit', '100/s', { rateLimit: { max: 100, perMs: 1_000 } }],
    ['share.rate.limit', '10 / 1h', { rateLimit: { max: 10, perMs: 3_600_000 } }],
    ['share.rate.limit', 'none', { rateLimit: undefined }],
    ['share.concurrency.limit', '3', { concurrencyLimit: 3 }],
    ['share.concurrency.limit', '-1', { concurrencyLimit: undefined }],
    ['share.order.by.key', 'false', { ordersByKey: undefined }],
  ])('%s=%s -> overrides the worker, which is a conflict', (name, value, expected) => {
    const group = new TestShareGroup().configure({ [name]: value })
    group.work('a', CONTROLS)
    expect(group.policy).toMatchObject({ ...CONTROLS, ...expected })
    expect(group.view.conflicts).toHaveLength(1)
  })

  it.each([
    ...['0/1s', '10', '10/0s', '10/25h', '10/1M', '1000001/1s', ''].map((value) => [
      'share.rate.limit',
      value,
    ]),
    ...['0', '1.5', '1000001'].map((value) => ['share.concurrency.limit', value]),
  ])('%s=%s -> refused with the allowed values', (name, value) => {
    expect(() => new TestShareGroup().configure({ [name]: value })).toThrow(
      /must be "none", or .* set share.paused/,
    )
  })
})

describe('workers that disagree', () => {
  it('one joins briefly with the defaults -> the others are in conflict, also after it has left', () => {
    const group = new TestShareGroup()
    for (const id of ['a', 'b']) group.work(id, { deliveryCountLimit: 50 })
    group.work('script')
    group.leave('script')
    expect(group.view.conflicts).toEqual([
      {
        topic: 't',
        option: 'retry.attempts',
        requested: '50',
        effective: '5',
        workerCount: 2,
        clientId: 'c',
      },
    ])
  })

  it('a pinned policy -> no worker changes it, and a group config does', () => {
    const group = new TestShareGroup()
    group.work('a', { deliveryCountLimit: 50, backoffMs: 7, ...CONTROLS })
    group.configure({ 'share.policy.pinned': 'true' })
    group.work('script', { ordersByKey: false, concurrencyLimit: 0 })
    expect(group.policy).toMatchObject({ deliveryCountLimit: 50, backoffMs: 7, isPinned: true, ...CONTROLS })
    group.configure({ 'share.retry.backoff.ms': '9' })
    expect(group.policy).toMatchObject({ deliveryCountLimit: 50, backoffMs: 9 })
  })
})
