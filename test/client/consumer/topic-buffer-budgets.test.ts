import { describe, expect, it } from 'vitest'
import { TopicBufferBudgets } from '../../../src/client/consumer/fetcher.ts'

describe('TopicBufferBudgets', () => {
  it('one topic -> the whole buffer, and a fetch gets all that the topic allows', () => {
    const shares = new TopicBufferBudgets(1_000, [700])
    expect([shares.topicLimitBytes(700), shares.isTopicFull(700), shares.fetchLimitBytes([300], 0)]).toEqual([
      1_000,
      false,
      300,
    ])
    expect(new TopicBufferBudgets(1_000, [1_200]).isTopicFull(1_200)).toBe(true)
  })

  it('several topics -> equal shares, which one fetch pools up to half of the buffer', () => {
    const shares = new TopicBufferBudgets(1_000, [0, 0, 0, 0])
    expect(shares.topicLimitBytes(0)).toBe(250)
    expect(shares.fetchLimitBytes([125, 125], 0)).toBe(250)
    expect(shares.fetchLimitBytes([250, 250, 250], 0)).toBe(500)
    expect(shares.fetchLimitBytes([], 0)).toBe(0)
  })

  it('a topic above its share -> it is full, the others divide the rest, and none can borrow', () => {
    const shares = new TopicBufferBudgets(1_000, [550, 0, 0, 0])
    expect([shares.isTopicFull(550), shares.topicLimitBytes(0)]).toEqual([true, 150])
    expect(shares.fetchLimitBytes([75, 40, 75], 0)).toBe(40)
  })

  it('fetches in flight -> count against the buffer', () => {
    const shares = new TopicBufferBudgets(1_000, [400, 400])
    expect([shares.fetchLimitBytes([100], 150), shares.fetchLimitBytes([100], 200)]).toEqual([50, 0])
  })
})
