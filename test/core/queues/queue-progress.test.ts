import { describe, expect, it } from 'vitest'
import {
  type QueueProgress,
  slowerQueue,
  stuckOffsets,
  withWorkers,
} from '../../../src/core/queues/queue-progress.ts'

const base = { groupId: 'q', finishedBelow: 0 }
const QUEUES: Readonly<Record<string, QueueProgress>> = {
  done: withWorkers({ ...base, unfinished: [] }, [7], true),
  'done-idle': withWorkers({ ...base, unfinished: [] }, [7], false),
  busy: withWorkers({ ...base, unfinished: [7] }, [7], true),
  idle: withWorkers({ ...base, unfinished: [7] }, [7], false),
  // What a coordinator of 0.6.0 reports.
  'old-busy': { ...base, unfinished: [7] },
  'old-idle': { ...base, unfinished: [7], idleQueue: { groupId: 'q', unfinished: [7] } },
}

describe('stuckOffsets', () => {
  it.each([
    ['idle', false],
    ['idle idle', false],
    ['idle busy', false],
    ['done busy', false],
    ['done idle busy', false],
    ['done idle old-busy', false],
    ['done done-idle', false],
    ['done idle', true],
    ['done-idle idle idle', true],
    ['old-idle', true],
  ])('the queues %s -> %s, in either order', (names, isStuck) => {
    const queues = names.split(' ').map((name) => QUEUES[name]!)
    for (const ordered of [queues, queues.toReversed()])
      expect(stuckOffsets(ordered.reduce(slowerQueue, null)!)).toEqual(isStuck ? [7] : [])
  })
})
