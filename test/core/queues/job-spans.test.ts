import { describe, expect, it } from 'vitest'
import { jobAt, jobSpans } from '../../../src/core/queues/job-status.ts'
import type { RecordRange, RecordState } from '../../../src/core/queues/record-ranges.ts'

function range(offset: number, state: RecordState, deliveryCount: number): RecordRange {
  const rest = { wasAbandoned: false, dueMs: 0, lock: null, reason: null }
  return { firstOffset: offset, lastOffset: offset, state, deliveryCount, ...rest }
}

const STATE = {
  endOffset: 5,
  ranges: [
    range(0, 'backoff', 1),
    range(1, 'acquired', 2),
    range(3, 'archiving', 5),
    range(4, 'available', 0),
  ],
}

describe('jobs of a share partition', () => {
  it.each([
    [0, 6, 'backoff#2 active#2 finished dead-lettering#5 waiting#1 waiting#1 uncommitted'],
    [6, 7, 'deleted active#2 deleted dead-lettering#5 deleted deleted waiting#1'],
    [0, 0, 'uncommitted active#2 uncommitted dead-lettering#5 uncommitted uncommitted uncommitted'],
  ])('a log that is readable from %i to %i -> %s', (logStartOffset, readableEndOffset, expected) => {
    const found = Array.from({ length: 7 }, (_, offset) =>
      jobAt(STATE, { logStartOffset, readableEndOffset }, offset),
    )
    expect(
      found.map((one) => (typeof one === 'string' ? one : `${one.state}#${one.attempt}`)).join(' '),
    ).toBe(expected)
  })

  it('a page that begins inside the backlog -> one span, however long the backlog is', () => {
    expect([...jobSpans(STATE, { logStartOffset: 0, readableEndOffset: 1e12 }, 9)]).toMatchObject([
      { firstOffset: 9, lastOffset: 1e12 - 1, state: 'waiting' },
    ])
  })
})
