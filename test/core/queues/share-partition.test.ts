import { describe, expect, it } from 'vitest'
import { Queue } from './partitions.ts'

describe('backoff', () => {
  it('a failover during a backoff -> the record comes neither early nor much later', () => {
    const queue = new Queue(1, { backoffMs: 1_600 })
    queue.take('a', 1)
    queue.ack('a', 'release', 0)
    queue.pass(1_000)
    queue.failOver()
    queue.pass(599)
    expect(queue.take('a', 1)).toEqual([])
    queue.pass(101)
    expect(queue.acquire('a', 1)).toEqual([{ firstOffset: 0, lastOffset: 0, deliveryCount: 2 }])
  })

  it('JOB-16: a new leader finds a job in backoff -> the next job of its key waits, and other keys go on', () => {
    const queue = new Queue(3, { ordersByKey: true, backoffMs: 1_000 })
    queue.keyAt = (offset) => 'aab'.charCodeAt(offset)
    expect(queue.take('m', 1)).toEqual([0])
    queue.ack('m', 'release', 0)
    queue.failOver()
    expect(queue.take('m', 3)).toEqual([2])
    queue.pass(2_000)
    expect(queue.take('m', 3)).toEqual([0])
  })
})
