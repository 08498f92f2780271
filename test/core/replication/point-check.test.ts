import { expect, it } from 'vitest'
import { checkPoint } from '../../../src/core/replication/log-position.ts'
import { MemoryLog } from './memory-log.ts'

const POINT = {
  topicId: 't',
  partition: 0,
  leaderEpoch: 3,
  startOffset: 2,
  lastStableOffset: 6,
  endOffset: 8,
  lastEpoch: 2,
}

function epochsOf(epoch: number) {
  const log = new MemoryLog()
  log.append(Array.from({ length: 10 }, () => ({ epoch, value: 'a' })))
  return log.epochs
}

const LOG = {
  leaderEpoch: 3,
  comparedFromOffset: 0,
  localLogStartOffset: 0,
  logEndOffset: 10,
  flushedOffset: 8,
  epochs: epochsOf(2),
  compactedBelow: 6,
  isDamaged: false,
}

const CASES: [string, object, string][] = [
  ['it has the cut', {}, 'reached'],
  ['it has the cut, under a later leader', { leaderEpoch: 4 }, 'reached'],
  ['the last record is not fsynced', { flushedOffset: 7 }, 'unflushed'],
  ['it is too short', { logEndOffset: 7 }, 'waiting'],
  [
    'it is too short, and a later leader may never have the rest',
    { logEndOffset: 7, leaderEpoch: 4 },
    'impossible',
  ],
  ['its leader has not confirmed it', { comparedFromOffset: null }, 'waiting'],
  ['it is corrupt', { isDamaged: true }, 'waiting'],
  ['it was compacted beyond the last stable offset', { compactedBelow: 7 }, 'impossible'],
  ['it has other records there', { epochs: epochsOf(3) }, 'impossible'],
  ['its leader could not compare the first records', { comparedFromOffset: 3 }, 'impossible'],
  ['it starts after the start of the cut', { localLogStartOffset: 3 }, 'impossible'],
  ['it starts at the start of the cut', { localLogStartOffset: 2 }, 'reached'],
  ['it starts inside an open transaction', { localLogStartOffset: 7 }, 'impossible'],
]

it.each(CASES.map(([condition, change, state]) => ({ condition, change, state })))(
  "SBY-07: a standby's log: $condition -> $state",
  ({ change, state }) => {
    expect(checkPoint(POINT, { ...LOG, ...change }).state).toBe(state)
  },
)
