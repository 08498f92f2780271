import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { NO_KEY } from '../../../src/core/queues/key-order.ts'
import type { QueuePolicy } from '../../../src/model/queues/queue-policy.ts'
import { Queue } from './partitions.ts'

/** Each character is a record's key. `-` is a record without one, and `.` an offset without a record. */
function ordered(keys: string, policy: Partial<QueuePolicy> = {}): Queue {
  const queue = new Queue(keys.length, { ordersByKey: true, ...policy })
  queue.keyAt = (offset) => {
    if (keys[offset] === '.') return null
    return keys[offset] === '-' ? NO_KEY : keys.charCodeAt(offset)
  }
  return queue
}

function store({ core }: Queue): void {
  core.order!.onWriteStarted()
  core.order!.onWriteConfirmed()
}

describe('order by key', () => {
  it('several keys -> the first record of each, and all without a key', () => {
    expect(ordered('aab--bca').take('m', 10)).toEqual([0, 2, 3, 4, 6])
  })

  it('JOB-17: an accept -> the next record waits for a write that began after it', () => {
    const queue = ordered('aa')
    queue.take('m', 2)
    queue.core.order!.onWriteStarted()
    queue.ack('m', 'accept', 0)
    queue.core.order!.onWriteConfirmed()
    queue.core.order!.onWriteStarted()
    expect(queue.take('m', 2)).toEqual([])
    store(queue)
    expect(queue.take('m', 2)).toEqual([1])
  })

  it.each<[string, (queue: Queue) => unknown]>([
    ['fails', (queue) => queue.ack('m', 'release', 0)],
    ['is postponed', (queue) => queue.ack('m', 'release', 0, 0, { delayMs: 5_000 })],
    ['loses its lock', (queue) => queue.pass(30_000)],
    ['loses its worker', (queue) => queue.core.releaseMember('m', 'release')],
    ['is returned', (queue) => queue.core.releaseMember('m', 'return')],
    ['gets a new leader', (queue) => queue.failOver()],
  ])('JOB-16: a job %s -> it is not overtaken, and other keys go on', (_, event) => {
    const queue = ordered('aab', { backoffMs: 1_000 })
    queue.take('m', 1)
    event(queue)
    store(queue)
    const atOnce = queue.take('n', 3)
    queue.pass(10_000)
    expect(atOnce).toContain(2)
    expect([...atOnce, ...queue.take('n', 3)].toSorted((a, b) => a - b)).toEqual([0, 2])
  })

  it.each<[string, (queue: Queue) => unknown]>([
    ['deleted', (queue) => queue.core.onLogStart(1)],
    ['compacted', (queue) => (queue.keyAt = ordered('.aa').keyAt)],
    [
      'compacted at the next leader',
      (queue) => {
        queue.failOver()
        queue.keyAt = ordered('.aa').keyAt
      },
    ],
    [
      'dead',
      (queue) => {
        queue.take('m', 1)
        queue.ack('m', 'reject', 0)
        store(queue)
        expect(queue.take('m', 3)).toEqual([])
        queue.core.onDeadLettersWritten(0, 0)
      },
    ],
  ])('JOB-18: the first job is %s -> the next is delivered once that is stored', (_, event) => {
    const queue = ordered('aaa')
    queue.take('m', 3)
    queue.ack('m', 'release', 0)
    event(queue)
    expect(queue.take('m', 3)).toEqual([])
    store(queue)
    expect(queue.take('m', 3)).toEqual([1])
  })

  it('JOB-19: a million jobs of one key -> 10,000 are tracked, no fetch is woken, and the first is named', () => {
    const queue = ordered('a'.repeat(1_000_000))
    const { core } = queue
    expect(queue.take('m', 100)).toEqual([0])
    expect([core.order!.size, core.state.ranges.length]).toEqual([10_000, 2])
    expect([core.deliverableCount(1_000_000), core.nextOffsetFor('n')]).toEqual([0, null])
    expect(core.keyOrderHold(1_000_000)).toEqual({
      reason: 'key-order',
      blockingOffset: 0,
      blockedCount: 9_999,
      isLookaheadFull: true,
    })
  })

  it('turned on while two jobs of a key run -> the third waits for both; turned off -> the rest go out', () => {
    const queue = ordered('aaaaa', { ordersByKey: false })
    queue.take('m', 2)
    queue.core.policy = { ...queue.core.policy, ordersByKey: true }
    for (const offset of [1, 0]) {
      expect(queue.take('m', 5)).toEqual([])
      queue.ack('m', 'accept', offset)
      store(queue)
    }
    expect(queue.take('m', 5)).toEqual([2])
    queue.core.policy = { ...queue.core.policy, ordersByKey: false }
    expect(queue.acquire('m', 5)).toEqual([{ firstOffset: 3, lastOffset: 4, deliveryCount: 1 }])
  })

  it.each([
    [1, 'b'],
    [1_000, 'a'],
  ])('%i deliveries a second of key a, while b is ready -> the next is of %s', (count, key) => {
    const keys = `${'a'.repeat(count + 2)}b`
    const queue = ordered(keys)
    queue.take('m', 2)
    queue.ack('m', 'return', count + 2)
    for (let offset = 0; offset <= count; offset++) {
      if (offset > 0) queue.take('m', 1)
      queue.ack('m', 'accept', offset)
      store(queue)
    }
    queue.pass(1_000)
    expect(keys[queue.take('m', 1)[0]!]).toBe(key)
  })

  it('random histories -> only the oldest unfinished record of a key is delivered, and all finish', () => {
    for (let seed = 1; seed <= 200; seed++) {
      const random = seededRandom(seed)
      const keys = Array.from({ length: 80 }, () => 'aaabbcde-.'[random.below(10)]).join('')
      const queue = ordered(keys, { backoffMs: 100, backoffMaxMs: 100, deliveryCountLimit: 1_000 })
      const unfinished = new Set(Array.from(keys, (_, i) => i).filter((i) => keys[i] !== '.'))
      const accepted: number[] = []
      const held: number[] = []
      for (let step = 0; step < 5_000 && unfinished.size > 0; step++) {
        queue.core.lookaheadMax = seed % 2 === 0 ? 1 + random.below(10) : 10_000
        for (const offset of queue.take('m', random.below(5))) {
          const oldest = [...unfinished].find((other) => keys[other] === keys[offset])
          if (keys[offset] !== '-') expect(offset, `seed ${seed}`).toBe(oldest)
          held.push(offset)
        }
        for (const offset of held.splice(random.below(4), 1)) {
          const type = (['accept', 'accept', 'release', 'return'] as const)[random.below(4)]!
          expect(queue.ack('m', type, offset)).toBeNull()
          if (type === 'accept') accepted.push(offset)
        }
        queue.pass(10)
        if (random.below(3) > 0) continue
        store(queue)
        for (const offset of accepted.splice(0)) unfinished.delete(offset)
        if (random.below(10) > 0) continue
        queue.failOver()
        held.length = 0
      }
      expect([unfinished.size, queue.core.order!.size], `seed ${seed}`).toEqual([0, 0])
    }
  })
})
