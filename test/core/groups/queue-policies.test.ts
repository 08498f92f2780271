import { describe, expect, it } from 'vitest'
import { RESETTABLE_OPTIONS } from '../../../src/model/queues/queue-policy.ts'
import { TestShareGroup } from './test-share-group.ts'

const CONTROLS = { ordersByKey: true, concurrencyLimit: 7, rateLimit: { max: 10, perMs: 1_000, burst: 30 } }
const NONE = { ordersByKey: undefined, concurrencyLimit: undefined, rateLimit: undefined }

describe('the options that a worker leaves out', () => {
  const STATED = {
    deliveryCountLimit: 8,
    lockDurationMs: 9_000,
    backoffMs: 7,
    backoffMaxMs: 70,
    backoffJitterPercent: 20,
    deadLetterTopic: '',
    isolation: 'read_uncommitted',
  } as const
  const POLICY = { ...STATED, deadLetterTopic: null }

  it.each(RESETTABLE_OPTIONS)('JOB-20: all but %s -> only that one returns to its default', (name) => {
    const fresh = new TestShareGroup()
    fresh.work('a')
    const group = new TestShareGroup()
    group.work('service', STATED)
    group.failOver()
    group.work('script', {}, { leftOut: RESETTABLE_OPTIONS })
    expect([group.policy, group.view.conflicts]).toMatchObject([POLICY, []])
    group.work('other', {}, { leftOut: RESETTABLE_OPTIONS.filter((one) => one !== name) })
    expect(group.policy).toMatchObject({ ...POLICY, [name]: name === 'backoffMs' ? 70 : fresh.policy[name] })
  })

  it.each<[string, (group: TestShareGroup) => void, string | null]>([
    ['does not exist', () => {}, 'dlq'],
    ['was created by a reset', (group) => group.reset({ 0: 0 }), 'dlq'],
    ['was read by a command', (group) => group.work('cli', null), 'dlq'],
    ['discards failed jobs', (group) => group.work('a', { deadLetterTopic: '' }), null],
    [
      'names a topic in its config',
      (group) => group.configure({ 'errors.deadletterqueue.topic.name': 'own' }).shareBeat('java', 0),
      'own',
    ],
  ])(
    'the queue %s -> the default dead-letter topic applies only if none was chosen',
    (_, prepare, expected) => {
      const group = new TestShareGroup()
      group.catalog.set('dlq', 1)
      prepare(group)
      group.work('script', { deadLetterTopic: 'dlq' }, { leftOut: RESETTABLE_OPTIONS })
      expect(group.policy.deadLetterTopic).toBe(expected)
    },
  )

  it('a stated backoff is above the maximum that was left out -> that maximum does not shorten it', () => {
    const group = new TestShareGroup()
    group.work('service', STATED)
    group.work(
      'other',
      { backoffMs: 500 },
      { leftOut: RESETTABLE_OPTIONS.filter((one) => one !== 'backoffMs') },
    )
    expect(group.policy).toMatchObject({ ...POLICY, backoffMs: 500, backoffMaxMs: 500 })
  })

  it('the retry topic is new to the queue -> it gets the options of its source', () => {
    const group = new TestShareGroup()
    group.catalog.set('retry.t.g', 1)
    group.work('service', STATED)
    group.work('script', {}, { topics: ['t', 'retry.t.g'], leftOut: RESETTABLE_OPTIONS })
    expect(group.view.topics.map(({ policy }) => policy)).toMatchObject([POLICY, POLICY])
  })
})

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
