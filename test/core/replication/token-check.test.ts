import { describe, expect, it } from 'vitest'
import { EpochHistory } from '../../../src/core/log/epoch-history.ts'
import { checkTokenPosition } from '../../../src/core/replication/log-position.ts'

// Epoch 1 wrote offsets 10 to 19 and epoch 3 offsets 20 to 29. The replica is in epoch 5, which has written nothing.
const epochs = new EpochHistory([
  { epoch: 1, startOffset: 10 },
  { epoch: 3, startOffset: 20 },
])
const LOG = { logStartOffset: 10, highWatermark: 25, logEndOffset: 30, leaderEpoch: 5, epochs }

describe('checkTokenPosition at a follower, a new leader, and a leader whose past is final', () => {
  it.each([
    ['deleted', 0, 10, 'met met met'],
    ['the last of an epoch', 1, 20, 'met met met'],
    ['the last committed', 3, 25, 'met met met'],
    ['not committed', 3, 26, 'behind behind behind'],
    ['replaced by a later epoch', 1, 21, 'lost lost lost'],
    ['of an epoch that left nothing', 2, 15, 'lost lost lost'],
    ['beyond the end, after a later epoch has committed', 1, 99, 'lost lost lost'],
    ['beyond the end of the last epoch', 3, 31, 'behind behind lost'],
    ['beyond the end in this epoch', 5, 31, 'behind unwritten unwritten'],
    ['of an unknown epoch, whatever the offset', 6, 5, 'behind behind behind'],
    ['without an epoch, committed', -1, 25, 'met met met'],
    ['without an epoch, beyond the end', -1, 31, 'behind behind lost'],
  ])('%s', (_, leaderEpoch, offset, expected) => {
    const leaders = [null, { areOldEpochsFinal: false }, { areOldEpochsFinal: true }]
    expect(
      leaders.map((leader) => checkTokenPosition({ leaderEpoch, offset }, { ...LOG, leader })).join(' '),
    ).toBe(expected)
  })
})
