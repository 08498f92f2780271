import { describe, expect, it } from 'vitest'
import { CommitEpochs } from '../../../src/broker/groups/log-end-lookup.ts'
import { epochToStore, judgeOffset } from '../../../src/core/groups/committed-offsets.ts'
import { progressIn } from '../../../src/core/queues/queue-progress.ts'
import { encodeShareState } from '../../../src/core/queues/snapshot.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { shareStateAt, shareStateEpoch } from '../../../src/model/queues/share-state.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

const cpu = createNodeCpu()
const context = { cpu, nowMs: 0, wallMs: 0 }

describe('offset 50', () => {
  it.each([
    ['its epoch ends there', 3, { epochEndOffset: 50 }, { kind: 'valid' }],
    ['its epoch ends earlier', 3, { epochEndOffset: 49 }, { kind: 'rewind', offset: 49 }],
    ['the leader is no newer', 5, { epochEndOffset: 0 }, { kind: 'unknown' }],
    ['it has no epoch', undefined, {}, { kind: 'stamp', offset: 50 }],
    ['it has no epoch, and no records yet', undefined, { highWatermark: 49 }, { kind: 'beyond-end' }],
  ])('%s', (_, storedInEpoch, report, verdict) => {
    const log = { leaderEpoch: 5, highWatermark: 80, logEndOffset: 80, ...report }
    expect(judgeOffset({ offset: 50, leaderEpoch: -1, storedInEpoch }, log)).toEqual(verdict)
  })

  it.each([
    [false, 3, 5],
    [true, 3, 3],
    [true, 5, undefined],
    [true, -1, undefined],
  ])(
    'committed in epoch 5, beyond the end: %s, after a commit in %i -> epoch %s',
    (isBeyondEnd, leaderEpoch, expected) => {
      expect(epochToStore({ leaderEpoch: 5, isBeyondEnd }, { offset: 1, leaderEpoch })).toBe(expected)
    },
  )

  it.each([
    ['is silent', undefined],
    ['is deposed, and has an uncommitted tail', { leaderEpoch: 3, highWatermark: 40, logEndOffset: 60 }],
    ['is deposed, and ends earlier', { leaderEpoch: 3, highWatermark: 40, logEndOffset: 40 }],
  ])('the metadata is stale, and its leader %s -> the epoch of the controller', async (_, report) => {
    const partition = { leaderEpoch: 3 }
    const options = {
      environment: { clock: new ManualClock() },
      registry: { find: () => null, appliedImage: { topics: new Map([['t', { partitions: [partition] }]]) } },
      freshImage: async () => Object.assign(partition, { leaderEpoch: 4 }),
    }
    const epochs = new CommitEpochs(options as never, { report: async () => report } as never)
    expect(await epochs.find([{ topicId: 't', partition: 0, offset: 50 }])).toEqual([
      { leaderEpoch: 4, isBeyondEnd: false, isConfirmed: true },
    ])
  })
})

describe('the state of a queue', () => {
  it.each([0, 63, 64, 2 ** 20, 2 ** 31 - 1])(
    'a reset in epoch %i -> the bytes that a leader would write',
    (leaderEpoch) => {
      const written = encodeShareState({ endOffset: 50, ranges: [], leaderEpoch, epochs: [] }, context)
      expect(shareStateAt(50, leaderEpoch)).toEqual(written)
      expect(shareStateEpoch(written)).toBe(leaderEpoch)
    },
  )

  it('retention had moved the start of the lost log -> no new record counts as finished', () => {
    const epochs = [{ epoch: 3, startOffset: 30 }]
    const state = encodeShareState({ endOffset: 50, ranges: [], leaderEpoch: 3, epochs }, context)
    const log = { logStartOffset: 0, logEndOffset: 60, epochs: [{ epoch: 5, startOffset: 0 }] }
    expect(progressIn(state, log, cpu).finishedBelow).toBe(0)
  })
})
