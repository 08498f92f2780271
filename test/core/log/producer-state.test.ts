import { describe, expect, it } from 'vitest'
import { ProducerState } from '../../../src/core/log/producer-state.ts'
import { stampLogAppendTime } from '../../../src/formats/record/batch-format.ts'
import { decodeProducers, encodeProducers } from '../../../src/io/storage/state/producer-snapshot.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { PRODUCERS_PER_PARTITION_MAX } from '../../../src/model/limits.ts'
import { type BatchSpec, batchOf, cpu, joined, stamped } from '../../io/storage/fixtures.ts'

type Numbers = NonNullable<BatchSpec['producer']>
const EVICTED = 'UNKNOWN_PRODUCER_ID'
const GAP = 'OUT_OF_ORDER_SEQUENCE_NUMBER'

const at = (offset: number, producer: Numbers): Uint8Array =>
  stamped({ text: 'v', records: 2, producer, offset, leaderEpoch: 4 })

/** Producer 7, epoch 1, has six batches of two records: sequences 0 to 11 at the offsets 100 to 111. */
function sixBatches(): ProducerState {
  const state = new ProducerState()
  for (let sequence = 0; sequence < 12; sequence += 2)
    state.onBatchesWritten(at(100 + sequence, [7, 1, sequence]), 0)
  return state
}

/** @returns the offset of the original, 'append', or the code of the error. */
function verdict(
  state: ProducerState,
  producer: Numbers,
  { records = 2, isPipelined = false } = {},
): number | string {
  try {
    return state.check(batchOf({ text: 'v', records, producer }), isPipelined)?.baseOffset ?? 'append'
  } catch (thrown) {
    return toVltavaError(thrown).code
  }
}

describe('producer state', () => {
  it.each<[string, Numbers, number | string]>([
    ['the next sequence', [7, 1, 12], 'append'],
    ['the last batch again', [7, 1, 10], 110],
    ['the fifth last again', [7, 1, 2], 102],
    ['the sixth last again', [7, 1, 0], GAP],
    ['a gap', [7, 1, 13], GAP],
    ['an overlap', [7, 1, 11], GAP],
    ['an older epoch', [7, 0, 12], 'INVALID_PRODUCER_EPOCH'],
    ['a newer epoch from 0', [7, 2, 0], 'append'],
    ['a newer epoch from elsewhere', [7, 2, 10], GAP],
    ['an unknown producer', [8, 3, 55], 'append'],
    ['no producer, as kafkajs writes it', [-1, 0, 0], 'append'],
  ])('TXN-02: %s %j -> %s', (_name, producer, expected) => {
    expect(verdict(sixBatches(), producer)).toBe(expected)
  })

  it('TXN-02: the same first sequence with fewer records -> no duplicate', () => {
    expect(verdict(sixBatches(), [7, 1, 10], { records: 1 })).toBe(GAP)
  })

  it.each([
    [2 ** 31 - 2, 0],
    [2 ** 31 - 1, 1],
  ])('TXN-02: two records from sequence %i -> the next is %i', (sequence, next) => {
    const state = new ProducerState()
    state.onBatchesWritten(at(5, [7, 0, sequence]), 0)
    expect([sequence, next, next + 1].map((one) => verdict(state, [7, 0, one]))).toEqual([5, 'append', GAP])
  })

  it('TXN-02: a follower gets a gap and an older epoch -> it takes them', () => {
    const state = sixBatches()
    state.onBatchesWritten(joined([at(112, [7, 1, 50]), at(114, [7, 0, 9])]), 0)
    expect([verdict(state, [7, 0, 9]), verdict(state, [7, 0, 11])]).toEqual([114, 'append'])
  })

  it('a pipelined batch of an unknown producer -> it does not overtake the one before it', () => {
    expect(verdict(new ProducerState(), [7, 0, 2], { isPipelined: true })).toBe(GAP)
  })

  it('an idempotent batch beside another one -> refused', () => {
    const two = joined([batchOf({ text: 'a' }), batchOf({ text: 'b', producer: [7, 0, 0] })])
    expect(() => new ProducerState().check(two, false)).toThrowError(/not the only one/)
  })

  it('queued batches -> they count at once, and no more when their write fails', () => {
    const state = sixBatches()
    state.onAppendQueued(at(112, [7, 1, 12]), 0)
    state.onAppendQueued(at(114, [7, 1, 14]), 0)
    state.onBatchesWritten(at(112, [7, 1, 12]), 0)
    const verdicts = (): unknown => [12, 14, 16].map((sequence) => verdict(state, [7, 1, sequence]))
    expect(verdicts()).toEqual([112, 114, 'append'])
    state.discardQueuedAppends()
    expect(verdicts()).toEqual([112, 'append', GAP])
  })

  it('all five batches truncated -> the producer goes on with the first of them', () => {
    const state = sixBatches()
    state.truncateTo(102)
    expect([0, 2, 4].map((sequence) => verdict(state, [7, 1, sequence]))).toEqual([GAP, 'append', GAP])
  })

  it('a repair brings old batches -> they take their places, and the newest stays the newest', () => {
    const state = new ProducerState()
    for (const batch of [at(104, [7, 1, 2]), at(102, [7, 1, 0]), at(100, [7, 0, 8])])
      state.onBatchesWritten(batch, 0)
    expect([0, 2, 4].map((sequence) => verdict(state, [7, 1, sequence]))).toEqual([102, 104, 'append'])
  })

  it('TXN-05: expiry -> by the time of the last batch; the producer is unknown then', () => {
    const state = sixBatches()
    state.onBatchesWritten(at(112, [8, 0, 0]), 10)
    state.onBatchesWritten(at(114, [7, 1, 12]), 20)
    state.expire(20)
    expect([verdict(state, [8, 0, 40]), verdict(state, [7, 1, 12])]).toEqual(['append', 114])
  })

  it('SEC-43: one producer beyond the limit -> the least recently seen are evicted, and their retries refused', () => {
    const state = new ProducerState()
    for (let id = 0; id <= PRODUCERS_PER_PARTITION_MAX; id++)
      state.onBatchesWritten(at(2 * id, [id, 0, 0]), 0)
    expect(state.entries.size).toBe(17_500)
    expect([0, 2_500, 2_501].map((id) => verdict(state, [id, 0, 0]))).toEqual([EVICTED, EVICTED, 5_002])
  })
})

describe('producer state with LogAppendTime', () => {
  function appended(appendTimeMs: number, producer: Numbers, timestampMs = 1_000): Uint8Array {
    const batch = stamped({ text: 'v', producer, timestampMs, offset: producer[2], leaderEpoch: 4 })
    stampLogAppendTime(batch, appendTimeMs, cpu)
    return batch
  }

  it('retries after a restart from a snapshot -> each gets the time of its original', () => {
    const state = new ProducerState()
    state.onBatchesWritten(
      joined([appended(5_000, [7, 0, 0]), appended(6_000, [7, 0, 1]), at(2, [7, 0, 2])]),
      0,
    )
    const file = JSON.stringify(encodeProducers({ endOffset: 4, leaderEpoch: 4, ...state.snapshot() }, 0))
    const restored = new ProducerState()
    restored.restore(decodeProducers(JSON.parse(file), 0)!)
    const retries = [appended(9_000, [7, 0, 0]), appended(9_000, [7, 0, 1]), at(2, [7, 0, 2])]
    expect(retries.map((retry) => restored.check(retry, false)!.logAppendTimeMs)).toEqual([
      5_000,
      6_000,
      undefined,
    ])
  })

  it.each([
    ['behind', 1_000],
    ['ahead of', 90_000],
  ])(
    "SEC-43: an evicted producer whose clock is %s the leader's -> its retry is refused, its next batch not",
    (_where, clockMs) => {
      const state = new ProducerState()
      state.onBatchesWritten(joined([appended(5_000, [7, 0, 0], clockMs), at(1, [8, 0, 0])]), 0)
      state.evict()
      expect(() => state.check(appended(6_000, [7, 0, 0], clockMs), false)).toThrow('evicted')
      expect(state.check(appended(6_000, [7, 0, 1], clockMs + 1), false)).toBeNull()
    },
  )
})
