import { describe, expect, it } from 'vitest'
import { failureFigure, nextHistory } from '../../console/queues/queue-history.ts'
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
    const poll = { survey: { history: null }, pollMs: 2_000 }
    const { timeline } = nextHistory(nextHistory(null, before, { ...poll, atMs: 0 }), after, {
      ...poll,
      atMs: 2_000,
    })
    const { added, finished, lag } = timeline.points[1]!
    expect([added, finished, lag]).toEqual(expected)
  })

  const step = (succeeded: number | null, failed: number | null, durationMs = 30_000) => ({
    durationMs,
    succeeded,
    failed,
  })
  it.each([
    ['no history', [], '– not known'],
    ['unknown attempts in the last step', [step(5, 5), step(null, null)], '– not known'],
    ['a pause after unknown attempts', [step(null, null), step(0, 0)], '– not known'],
    ['an idle queue', [step(0, 0), step(0, 0, 4_200)], '– no attempts in the last 35 s'],
    ['failures long ago', [step(0, 99), ...Array(10).fill(step(90, 10))], '10 % of 1,000 in the last 5 min'],
    [
      'a step with unknown attempts',
      [step(0, 99), step(null, null), step(2, 1)],
      '33.3 % of 3 in the last 30 s',
    ],
    ['no failure', [step(7, 0)], '0 % of 7 in the last 30 s'],
    ['a rare failure', [step(9_999, 1)], '< 0.1 % of 10,000 in the last 30 s'],
    ['a rare success', [step(1, 9_999)], '> 99.9 % of 10,000 in the last 30 s'],
  ])('%s -> the share of failed attempts, and what it is a share of', (_name, steps, expected) => {
    expect(Object.values(failureFigure(steps)).join(' ')).toBe(expected)
  })
})
