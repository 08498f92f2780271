import { describe, expect, it } from 'vitest'
import { historyBelow, lastErrorAt, outcomeAt } from '../../../src/core/queues/job-history.ts'
import { SHARE_STATE_RANGES_MAX } from '../../../src/model/limits.ts'
import { Queue } from './partitions.ts'

describe('the job history', () => {
  it('only first attempts succeed -> no entry', () => {
    const queue = new Queue(100)
    for (const offset of queue.take('a', 100).toReversed()) queue.ack('a', 'accept', offset)
    expect(queue.core.history.size).toBe(0)
  })

  it('endless failures with long errors, around a slow job -> a small snapshot, with the newest error and that success', () => {
    const queue = new Queue(3_000, { deadLetterTopic: null })
    queue.take('slow', 1)
    for (let offset = 1; offset < 3_000; offset++) {
      queue.take('a', 1)
      queue.ack('a', 'reject', offset, offset, { error: `${offset} `.repeat(200) })
    }
    queue.ack('slow', 'accept', 0)
    expect(queue.stored().snapshot.length).toBeLessThan(6_000)
    queue.failOver()
    const { state } = queue.core.history
    expect([0, 1, 2_500].map((offset) => outcomeAt(state, offset).state)).toEqual([
      'succeeded',
      'unknown',
      'failed',
    ])
    expect([lastErrorAt(state, 2_500), lastErrorAt(state, 2_999)]).toEqual([null, '2999 '.repeat(40)])
  })

  it('a state of an earlier release -> its finished jobs are unknown', () => {
    const queue = new Queue(10, {}, { endOffset: 5, ranges: [] })
    expect(outcomeAt(queue.core.history.state, 4).state).toBe('unknown')
  })

  it('the log has lost cancelled jobs -> the new jobs at their offsets have their own outcome', () => {
    const queue = new Queue(10)
    queue.core.cancel(0, 9, ['available'])
    const history = historyBelow(queue.core.history.state, 5)
    expect([4, 5].map((offset) => outcomeAt(history, offset).state)).toEqual(['cancelled', 'succeeded'])
  })

  it('cancellations split the backlog too often -> refused, but a purge works', () => {
    const { core } = new Queue(1e6)
    for (let i = 0; i < SHARE_STATE_RANGES_MAX; i++) core.cancel(2 * i + 1, 2 * i + 1, ['available'])
    expect(() => core.cancel(5e5, 5e5, ['available'])).toThrow('purge the queue')
    expect(core.cancel(0, 1e6 - 1, ['available'])).toBe(1e6 - SHARE_STATE_RANGES_MAX)
  })
})
