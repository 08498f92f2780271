import { describe, expect, it } from 'vitest'
import { backoffMsAfter } from '../../../src/core/queues/deliveries.ts'
import {
  SHARE_DEAD_LETTER_RANGES_MAX,
  SHARE_LOCKS_MAX,
  SHARE_STATE_RANGES_MAX,
} from '../../../src/model/limits.ts'
import { offsetsOf, POLICY, Queue } from './partitions.ts'

describe('acknowledgements', () => {
  it.each([
    ['accept', { startOffset: 1 }, []],
    ['gap', { startOffset: 1 }, []],
    ['release', { availableCount: 1 }, [2]],
    ['return', { availableCount: 1 }, [1]],
    ['reject', { archivingCount: 1 }, []],
    ['renew', { acquiredCount: 1 }, []],
  ] as const)('%s -> %o, and the next delivery has the count %o', (type, summary, counts) => {
    const queue = new Queue(1)
    queue.take('a', 1)
    expect(queue.ack('a', type, 0)).toBeNull()
    expect(queue.core.summary).toMatchObject(summary)
    expect(queue.acquire('b', 1).map(({ deliveryCount }) => deliveryCount)).toEqual(counts)
  })

  it('one range of several is not held -> none is applied', () => {
    const queue = new Queue(4)
    queue.take('a', 2)
    queue.take('b', 2)
    const ranges = [0, 2].map((offset) => ({
      firstOffset: offset,
      lastOffset: offset,
      type: 'accept' as const,
    }))
    expect(queue.core.acknowledge('a', ranges, 1)?.message).toContain('offset 2')
    expect(queue.core.acknowledge('a', ranges.toReversed(), 1)?.code).toBe('INVALID_REQUEST')
    expect(queue.ack('a', 'accept', 1, 0)).toBe('INVALID_REQUEST')
    expect(queue.ack('b', 'accept', 2, Number.MAX_SAFE_INTEGER)).toBe('INVALID_RECORD_STATE')
    expect([queue.core.summary.acquiredCount, queue.core.revision]).toEqual([4, 0])
  })

  it.each(['accept', 'release'] as const)(
    'Q-03: a late %s -> refused, and the new delivery keeps the record',
    (type) => {
      const queue = new Queue(1)
      queue.take('a', 1)
      queue.pass(30_000)
      queue.take('b', 1)
      expect(queue.ack('a', type, 0)).toBe('INVALID_RECORD_STATE')
      queue.pass(30_000)
      queue.take('a', 1)
      expect(queue.ack('a', type, 0, 0, { lockId: 1 })).toBe('INVALID_RECORD_STATE')
      expect(queue.ack('a', type, 0, 0, { lockId: 3 })).toBeNull()
    },
  )

  it("Q-04: a repeated accept -> changes nothing; only Kafka's clients get success, below the start offset", () => {
    const queue = new Queue(3)
    queue.take('a', 3)
    for (const offset of [0, 2]) queue.ack('a', 'accept', offset)
    const before = queue.stored()
    expect(queue.ack('a', 'accept', 0)).toBeNull()
    expect(queue.ack('a', 'accept', 0, 0, { lockId: 1 })).toBe('INVALID_RECORD_STATE')
    expect(queue.ack('a', 'accept', 2)).toBe('INVALID_RECORD_STATE')
    expect([queue.stored(), queue.counts.accepted]).toEqual([before, 2])
  })

  // A failed write changes nothing in memory, so only a failover before its retry can undo the accept.
  it.each([
    ['accept expire failover', { startOffset: 1, archivingCount: 0 }],
    ['accept failover expire', { startOffset: 1, archivingCount: 0 }],
    ['expire accept failover', { startOffset: 0, archivingCount: 1 }],
    ['expire failover accept', { startOffset: 0, archivingCount: 1 }],
    ['failover accept expire', { startOffset: 0, availableCount: 1 }],
    ['failover expire accept', { startOffset: 0, availableCount: 1 }],
  ])('Q-05: the last attempt meets %s -> one state, %o', (order, summary) => {
    const queue = new Queue(1, { deliveryCountLimit: 1 })
    queue.take('a', 1)
    for (const event of order.split(' ')) {
      if (event === 'accept') queue.ack('a', 'accept', 0)
      else if (event === 'expire') queue.pass(30_000)
      else queue.failOver()
    }
    expect(queue.core.summary).toMatchObject({ acquiredCount: 0, ...summary })
  })

  it('the lock duration is lowered, or renewal is forbidden -> the reported duration holds, or a clear error', () => {
    const queue = new Queue(1)
    queue.take('a', 1)
    queue.core.policy = { ...POLICY, lockDurationMs: 1_000 }
    queue.pass(20_000)
    queue.ack('a', 'renew', 0)
    queue.pass(29_999)
    expect(queue.core.summary.acquiredCount).toBe(1)
    queue.core.policy = { ...POLICY, allowsRenewal: false }
    expect(queue.ack('a', 'renew', 0)).toBe('INVALID_RECORD_STATE')
    expect(queue.ack('a', 'renew', 0, 0, { lockId: 1 })).toBe('INVALID_REQUEST')
  })

  it('no dead-letter topic -> failed records are discarded and counted', () => {
    const queue = new Queue(2, { deadLetterTopic: null, deliveryCountLimit: 1 })
    queue.take('a', 2)
    queue.ack('a', 'reject', 0)
    queue.ack('a', 'release', 1)
    expect([queue.core.summary.startOffset, queue.counts.discarded]).toEqual([2, 2])
  })
})

describe('backoff', () => {
  it.each([
    [1, 1_000, 60_000, 1_000],
    [3, 1_000, 60_000, 4_000],
    [999, 1_000, 60_000, 60_000],
    [2, 90_000, 60_000, 90_000],
    [4, 0, 60_000, 0],
  ])('after delivery %i with %i to %i ms -> %i ms', (count, backoffMs, backoffMaxMs, expected) => {
    expect(backoffMsAfter(count, { ...POLICY, backoffMs, backoffMaxMs })).toBe(expected)
  })
})

describe('limits', () => {
  it('Q-06: offset 0 is renewed for ever -> the 100,000 after it finish, in one range of state', () => {
    const queue = new Queue(100_001)
    queue.take('slow', 1)
    for (let offset = 1; offset <= 100_000; offset += 500) {
      queue.take('a', 500)
      expect(queue.ack('a', 'accept', offset, offset + 499)).toBeNull()
      queue.pass(10_000)
      expect(queue.ack('slow', 'renew', 0)).toBeNull()
    }
    expect(queue.core.summary).toMatchObject({ startOffset: 0, endOffset: 100_001, acquiredCount: 1 })
    expect(queue.core.state.ranges).toHaveLength(1)
  })

  it('Q-07: 5,000 records in backoff -> new ones are delivered, until the limit of backoff', () => {
    const queue = new Queue(10_000, { backoffMs: 60_000, backoffRecordsMax: 6_000 })
    for (let offset = 0; offset < 6_000; offset += 1_000) {
      expect(queue.take('a', 1_000)[0]).toBe(offset)
      queue.ack('a', 'release', offset, offset + 999)
    }
    expect([queue.take('a', 1), queue.core.pauseReason]).toEqual([[], 'backoff-records'])
    queue.pass(70_000)
    expect([queue.take('a', 1), queue.core.pauseReason]).toEqual([[0], null])
  })

  it('all locks are taken -> nothing goes out until one ends', () => {
    const queue = new Queue(500, { locksMax: 100 })
    expect(queue.take('a', 500)).toHaveLength(100)
    expect([queue.take('b', 1), queue.core.pauseReason, queue.core.deliverableCount(500)]).toEqual([
      [],
      'locks',
      0,
    ])
    queue.ack('a', 'accept', 50)
    expect(queue.take('b', 9)).toEqual([100])
  })

  it('Q-08: every second record is accepted -> delivery pauses at the limit, and a failover forgets no accept', () => {
    const queue = new Queue(10_000, { backoffMs: 1_000, rangesMax: 500 })
    const accepted = []
    for (let taken = queue.take('a', 100); taken.length > 0; taken = queue.take('a', 100))
      for (const offset of taken) {
        queue.ack('a', offset % 2 === 0 ? 'accept' : 'release', offset)
        if (offset % 2 === 0) accepted.push(offset)
      }
    expect([accepted.length, queue.core.pauseReason]).toEqual([500, 'state-ranges'])
    queue.failOver()
    queue.pass(2_000)
    expect(queue.take('b', 500)).toEqual(accepted.map((offset) => offset + 1))
  })

  it('Q-08: one long range splits in its retries -> the snapshot stays bounded, and all records finish', () => {
    const ranges = [
      {
        firstOffset: 0,
        lastOffset: 79_999,
        state: 'available',
        deliveryCount: 1,
        wasAbandoned: false,
        dueMs: 0,
        lock: null,
        reason: null,
      } as const,
    ]
    const queue = new Queue(
      80_000,
      { backoffMs: 1_000, locksMax: SHARE_LOCKS_MAX },
      { endOffset: 80_000, ranges },
    )
    let rangesMax = 0
    for (let round = 0; round < 200 && queue.core.summary.startOffset < 80_000; round++) {
      const acquired = queue.acquire('a', 5_000)
      for (const range of acquired)
        for (const offset of offsetsOf([range]))
          queue.ack('a', offset % 2 === 1 && range.deliveryCount === 2 ? 'release' : 'accept', offset)
      rangesMax = Math.max(rangesMax, queue.core.state.ranges.length)
      if (acquired.length > 0) continue
      queue.failOver()
      queue.pass(10_000)
    }
    expect(queue.counts.accepted).toBe(80_000)
    expect(rangesMax).toBe(SHARE_STATE_RANGES_MAX + SHARE_LOCKS_MAX)
  })

  it('Q-21: dead letters are not written -> delivery pauses at their limit, and resumes', () => {
    const queue = new Queue(5_000)
    for (let offset = 0; offset < SHARE_DEAD_LETTER_RANGES_MAX; offset++) {
      queue.take('a', 1)
      queue.ack('a', 'reject', offset, offset, { error: `no ${offset}` })
    }
    expect([queue.take('a', 1), queue.core.pauseReason]).toEqual([[], 'dead-letters'])
    queue.core.onDeadLettersWritten(0, 0)
    expect(queue.take('a', 1)).toEqual([SHARE_DEAD_LETTER_RANGES_MAX])
  })
})

describe('lost records and members', () => {
  it.each([2, 3, 5, 10])(
    'Q-09: one of 500 ends its session, with %i attempts -> one letter, 499 accepted',
    (deliveryCountLimit) => {
      const queue = new Queue(500, { deliveryCountLimit })
      for (let taken = queue.take('a', 500); taken.length > 0; taken = queue.take('a', 500)) {
        if (taken.includes(123)) queue.core.releaseMember('a', 'release')
        else for (const offset of taken) queue.ack('a', 'accept', offset)
      }
      expect(queue.counts.accepted).toBe(499)
      expect(queue.core.pendingDeadLetters()).toMatchObject([
        { firstOffset: 123, lastOffset: 123, deliveryCount: deliveryCountLimit },
      ])
    },
  )

  it('a member holds a last attempt -> it gets new records, but no other abandoned one', () => {
    const queue = new Queue(4, { deliveryCountLimit: 2 })
    queue.take('gone', 2)
    queue.core.releaseMember('gone', 'release')
    expect([queue.take('a', 9), queue.take('a', 1), queue.take('b', 9)]).toEqual([[0], [2], [1]])
  })

  it('Q-10: a member returns its records many times -> no attempt is used', () => {
    const queue = new Queue(1, { deliveryCountLimit: 1 })
    for (let i = 0; i < 6; i++) {
      expect(queue.acquire('a', 1)).toMatchObject([{ deliveryCount: 1 }])
      queue.core.releaseMember('a', 'return')
    }
  })

  it('Q-12: the log start passes held, released and undelivered records -> the held ones stay, the others are counted', () => {
    const queue = new Queue(20)
    queue.take('a', 6)
    queue.ack('a', 'release', 2, 3)
    queue.core.onLogStart(10)
    expect([queue.core.summary.startOffset, queue.counts.lostToRetention]).toEqual([0, 6])
    expect([queue.ack('a', 'accept', 0, 1), queue.ack('a', 'release', 4, 5)]).toEqual([null, null])
    queue.core.onLogStart(10)
    expect([queue.core.summary.startOffset, queue.counts.lostToRetention]).toEqual([10, 8])
    expect(queue.take('a', 1)).toEqual([10])
  })
})

describe('delays, jitter and permits', () => {
  it('a release with a delay on the last attempt -> comes back then, also at a new leader, as the same attempt', () => {
    const queue = new Queue(1, { deliveryCountLimit: 1 })
    queue.take('a', 1)
    queue.ack('a', 'release', 0, 0, { delayMs: 3_600_000 })
    queue.failOver()
    queue.pass(3_599_999)
    expect(queue.take('a', 1)).toEqual([])
    queue.pass(1_001)
    expect(queue.acquire('a', 1)).toEqual([{ firstOffset: 0, lastOffset: 0, deliveryCount: 1 }])
  })

  it('a jitter of 50 % and one release of 200 records -> they spread over the second half of the backoff', () => {
    const queue = new Queue(200, { backoffMs: 8_000, backoffJitterPercent: 50 })
    queue.take('a', 200)
    queue.ack('a', 'release', 0, 199)
    const counts = [3_999, 1_501, 1_500, 1_500].map((ms) => {
      queue.pass(ms)
      return queue.take('a', 200).length
    })
    expect(counts.map((count) => (count > 40 ? 'many' : count))).toEqual([0, 'many', 'many', 'many'])
    expect(queue.core.summary.acquiredCount).toBe(200)
  })

  it('the only permit and a last attempt -> a fetch that may not take that leaves the permit', () => {
    const queue = new Queue(10, { deliveryCountLimit: 2 })
    queue.take('a', 1)
    queue.core.releaseMember('a', 'release')
    queue.core.permitCount = 1
    expect(queue.core.nextOffsetFor('b', 'no-last-attempts')).toBeNull()
    expect(queue.core.nextOffsetFor('b', 'last-attempt')).toBe(0)
  })
})
