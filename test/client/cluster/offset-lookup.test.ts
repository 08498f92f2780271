import { expect, it } from 'vitest'
import { lookUpOffsets } from '../../../src/client/cluster/offset-lookup.ts'
import { resolveStartOffset } from '../../../src/client/cluster/start-position.ts'
import { TOPIC_ID } from '../../io/storage/fixtures.ts'

const spec = { type: 'timestamp', timestampMs: 1 } as const
const partitions = [{ topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: 0, spec }]
const log = { error: null, offset: null, leaderEpoch: 0, logStartOffset: 0, logEndOffset: 9 }

it.each([
  ['a match behind it', { offset: 6, highWatermark: 9, lastStableOffset: 3 }, 6, 3],
  ['no match', { highWatermark: 9, lastStableOffset: 3 }, 9, 3],
  ['no match, and the transaction has ended', { highWatermark: 9 }, 9, 9],
  ['an aborted match before it', { offset: 1, highWatermark: 9, lastStableOffset: 3 }, 3, 3],
])(
  'a broker ends its search at an open transaction, and the log has %s -> a second lookup finds the start',
  async (_, uncommitted, start, end) => {
    const [result] = await lookUpOffsets({ partitions }, async ({ isolation }) => ({
      partitions: [{ ...log, ...(isolation === 'read_uncommitted' ? uncommitted : { highWatermark: 3 }) }],
    }))
    expect([resolveStartOffset(new Date(1), result!), result!.highWatermark]).toEqual([start, end])
  },
)
