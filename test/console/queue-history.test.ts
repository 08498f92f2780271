import { describe, expect, it } from 'vitest'
import { nextHistory, SAMPLES_MAX } from '../../console/queues/queue-history.ts'
import {
  buildQueueDescription,
  type DescribeQueueResponse,
  type QueueDescription,
} from '../../src/client/admin/queues/queue-description.ts'
import { shareStateAt } from '../../src/model/queues/share-state.ts'

/** Two jobs in backoff hold the start offset at 0. */
function queue(
  endOffset: number | null,
  undeliveredCount: number | null,
  hidesTopics = false,
): QueueDescription {
  const status = endOffset === null ? null : { ...shareStateAt(0), endOffset, backoffCount: 2 }
  const topics = [{ topic: 't', policy: {}, partitions: [{ partition: 0, status, undeliveredCount }] }]
  const response = { members: [], topics, hidesTopics } as unknown as DescribeQueueResponse
  return buildQueueDescription({
    queue: 'q',
    coordinator: 1,
    response,
    delayed: new Map(),
    dead: new Map(),
    warnings: [],
  })
}

describe('the charts of a queue', () => {
  it.each([
    ['progress after a job in backoff', queue(10, 50), queue(30, 36), [3, 10, 38]],
    ['no worker yet', queue(null, 4), queue(null, 10), [3, 0, 10]],
    ['the first fetch', queue(null, 0), queue(9_000, 0), [null, null, 2]],
    ['a reset to the beginning', queue(30, 0), queue(2, 28), [null, null, 30]],
    ['a leader that is down', queue(10, 5), queue(10, null), [null, null, null]],
    ['a leader that is back', queue(10, null), queue(20, 5), [null, null, 7]],
    ['a hidden topic', queue(10, 5, true), queue(20, 5, true), [null, null, null]],
  ])('%s -> the rates and the backlog, or a gap', (_name, before, after, expected) => {
    const { added, finished, unfinished } = nextHistory(nextHistory(null, before, 0), after, 2_000)
      .samples[1]!
    expect([added, finished, unfinished]).toEqual(expected)
  })

  it('a page that stays open -> a bounded history, which starts again if the clock is set back', () => {
    let history = nextHistory(null, queue(2, 0), 0)
    for (let atMs = 1; atMs <= SAMPLES_MAX; atMs++) history = nextHistory(history, queue(2, 0), atMs)
    expect(history.samples).toHaveLength(SAMPLES_MAX)
    expect(nextHistory(history, queue(2, 0), 5).samples).toMatchObject([{ atMs: 5, finished: null }])
  })
})
