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
})
