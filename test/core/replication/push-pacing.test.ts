import { expect, test } from 'vitest'
import { PushPacing } from '../../../src/core/replication/fetch-session.ts'

function pacingAfter(cyclesMs: number[]) {
  const pacing = new PushPacing()
  let nowMs = 0
  pacing.onRequest(0, nowMs)
  for (const cycleMs of cyclesMs) {
    // The time for which a fetch is parked does not count.
    pacing.onResponse(nowMs + 500)
    nowMs += 500 + cycleMs
    pacing.onRequest(0, nowMs)
  }
  return { pacing, nowMs }
}

test.each([
  ['no cycle yet', [], null],
  ['a fast link', [0.25, 0.5, 0.5], null],
  ['a fast link and a slow disk', [0.25, 20, 20], null],
  ['another zone', [2, 3, 3], 1],
  ['another zone and a busy CPU', [2, 9, 8], null],
  ['another region', [96, 97, 97], 3],
  ['another region and a slow disk', [96, 146, 136, 156], 50],
  ['a single pause', [96, 97, 5_000], 3],
  ['a longer route', [0.25, ...Array(12).fill(96)], 3],
  ['a lasting overload', [0.25, ...Array(20).fill([40, 60]).flat()], null],
  ['a recovery', [2, 50, 50, 50, 3, 3], 1],
])('%s: cycles of %j ms -> a gap of %s ms', (_, cyclesMs, gapMs) => {
  const { pacing } = pacingAfter(cyclesMs)
  expect(pacing.isUseful ? pacing.gapMs : null).toBe(gapMs)
})

test.each([1, null])(
  'a request with fetchesInFlight %s just after a response -> the link does not look fast',
  (inFlight) => {
    const { pacing, nowMs } = pacingAfter([96, 96])
    pacing.onResponse(nowMs)
    pacing.onRequest(inFlight, nowMs + 0.5)
    expect([pacing.isUseful, pacing.gapMs]).toEqual([true, 3])
  },
)
