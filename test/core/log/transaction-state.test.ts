import { describe, expect, it } from 'vitest'
import {
  OPEN_TRANSACTIONS_GUARANTEED,
  ProducerBudget,
  ProducerState,
} from '../../../src/core/log/producer-state.ts'
import { EXACT_RANGES } from '../../../src/core/log/transaction-state.ts'
import {
  writeBaseOffsetAndEpoch,
  writeProducerFields,
  writeRecordsCount,
} from '../../../src/formats/record/batch-format.ts'
import { decodeProducers, encodeProducers } from '../../../src/io/storage/state/producer-snapshot.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  OPEN_TRANSACTIONS_PER_PARTITION_MAX,
  PRODUCERS_PER_PARTITION_MAX,
} from '../../../src/model/limits.ts'
import { batchOf } from '../../io/storage/fixtures.ts'
import { abort, aborts, commit, data, plain } from '../../io/storage/transactions/transaction-fixtures.ts'

function partition(budget: ProducerBudget | null = null) {
  const state = new ProducerState(budget)
  let endOffset = 0
  const add = (batches: readonly Uint8Array[], { isQueued = false, nowMs = 0 } = {}): void => {
    for (const batch of batches) {
      writeBaseOffsetAndEpoch(batch, 0, { baseOffset: endOffset++, leaderEpoch: 1 })
      if (isQueued) state.onAppendQueued(batch, nowMs)
      else state.onBatchesWritten(batch, nowMs)
    }
  }
  /** The producers get the ids from 100 on. */
  const addProducers = (count: number, batch: Uint8Array): void => {
    for (let i = 0; i < count; i++) {
      writeProducerFields(batch, 0, { producerId: 100 + i, producerEpoch: 0, baseSequence: 0 })
      add([batch])
    }
  }
  const verdict = (batch: Uint8Array, version: 1 | 2 = 1): string => {
    try {
      return state.check(batch, false, version) === null ? 'appended' : 'duplicate'
    } catch (error) {
      if (error instanceof VltavaError) return error.code
      throw error
    }
  }
  const stableAt = (highWatermark: number): number => state.useTransactions().lastStableOffset(highWatermark)
  return { state, add, addProducers, verdict, stableAt }
}

const FENCED = 'INVALID_PRODUCER_EPOCH'
const OUT_OF_ORDER = 'OUT_OF_ORDER_SEQUENCE_NUMBER'
const epoch = 1

describe('the checks of a leader', () => {
  const ended = [data(1), commit(1, { epoch, coordinatorEpoch: 5 })]
  const next = [...ended, data(1, { epoch })]
  const markerBy = (coordinatorEpoch: number) => abort(1, { epoch, coordinatorEpoch })
  it.each<[string, 1 | 2, string, Uint8Array[], Uint8Array]>([
    ['TX-05: a late marker inside the next transaction', 2, FENCED, next, markerBy(5)],
    ['TX-05: a marker of a deposed coordinator', 1, 'TRANSACTION_COORDINATOR_FENCED', next, markerBy(4)],
    [
      "TX-05: the same after an operator's marker",
      1,
      'TRANSACTION_COORDINATOR_FENCED',
      [...next, markerBy(-1)],
      markerBy(4),
    ],
    ['TX-06: a repeated marker', 2, 'appended', ended, markerBy(5)],
    ['TX-06: a marker repeated by a new coordinator', 2, 'appended', ended, markerBy(6)],
    ['a marker with the epoch of its transaction', 1, 'appended', next, markerBy(5)],
    ["an operator's marker", 1, 'appended', next, markerBy(-1)],
    ['a marker of a lower epoch', 1, FENCED, ended, abort(1, { coordinatorEpoch: 5 })],
    ['a marker of an unknown producer', 2, 'appended', [], abort(1)],
    ['a batch after a marker with a higher epoch', 2, FENCED, ended, data(1, { sequence: 1 })],
    ['a batch after a lone marker with a higher epoch', 1, FENCED, [markerBy(5)], data(1)],
    ['the old sequence in a new epoch', 1, OUT_OF_ORDER, ended, data(1, { epoch, sequence: 1 })],
    ['the next sequence after a marker', 1, 'appended', [data(1), commit(1)], data(1, { sequence: 1 })],
    ['a retry', 2, 'duplicate', next, data(1, { epoch })],
    ['any sequence after a lone marker', 1, 'appended', [commit(1)], data(1, { sequence: 7 })],
    ['a first sequence above 0', 1, 'appended', [], data(1, { sequence: 7 })],
    ['a first sequence above 0', 2, OUT_OF_ORDER, [], data(1, { sequence: 7 })],
    [
      'a plain batch inside a transaction',
      1,
      'INVALID_TXN_STATE',
      [data(1)],
      batchOf({ text: 'a', producer: [1, 0, 1] }),
    ],
    ["a group's offsets, twice", 2, 'appended', [data(1, { sequence: -1 })], data(1, { sequence: -1 })],
    ["a group's offsets of a lower epoch", 2, FENCED, ended, data(1, { sequence: -1 })],
  ])(
    '%s, version %i -> %s, whether queued, written or restored',
    (_name, version, expected, before, batch) => {
      const [queued, written, restored] = [partition(), partition(), partition()]
      queued.add(before, { isQueued: true })
      written.add([...before, data(2)])
      const stored = JSON.stringify(
        encodeProducers({ endOffset: 9, leaderEpoch: 1, ...written.state.snapshot() }, 0),
      )
      restored.state.restore(decodeProducers(JSON.parse(stored), 0)!)
      expect([queued, written, restored].map(({ verdict }) => verdict(batch, version))).toEqual([
        expected,
        expected,
        expected,
      ])
    },
  )

  it.each([
    ['the limit', OPEN_TRANSACTIONS_PER_PARTITION_MAX, null],
    ['an exhausted memory budget', OPEN_TRANSACTIONS_GUARANTEED, new ProducerBudget(0)],
  ])('open transactions up to %s -> no new one until one ends', (_name, count, budget) => {
    const { state, add, addProducers, verdict } = partition(budget)
    addProducers(count - 1, data(0))
    expect([state.entries.size, verdict(data(1))]).toEqual([count - 1, 'appended'])
    add([data(1)], { isQueued: true })
    expect([verdict(data(2)), verdict(data(1, { sequence: 1 }))]).toEqual(['POLICY_VIOLATION', 'appended'])
    add([commit(100)], { isQueued: true })
    expect(verdict(data(2))).toBe('appended')
  })
})

describe('a producer with a transaction', () => {
  it('TX-23: 20,001 other producers and a day -> still open, still fenced; its marker counts as activity', () => {
    const { state, add, addProducers, verdict, stableAt } = partition()
    const dayMs = 86_400_000
    add([data(1, { epoch })])
    addProducers(PRODUCERS_PER_PARTITION_MAX + 1, plain())
    state.expire(dayMs)
    expect([state.entries.size, stableAt(20_002), verdict(data(1))]).toEqual([1, 0, FENCED])
    add([commit(1, { epoch })], { nowMs: dayMs })
    state.expire(dayMs)
    expect(verdict(data(1))).toBe(FENCED)
    state.expire(dayMs + 1)
    expect(state.entries.size).toBe(0)
  })

  it('is evicted between two transactions -> the next may have old timestamps', () => {
    const { state, add, verdict } = partition()
    add([data(1), commit(1), data(2), commit(2)])
    expect([state.evict(), verdict(data(1, { sequence: 1 }))]).toEqual([true, 'appended'])
  })

  it('appends, or another producer does -> only its own batch replaces the open transaction', () => {
    const { state, add } = partition()
    add([data(1)])
    const before = state.transactions!.openOf(1)
    add([data(2), commit(2)])
    expect(state.transactions!.openOf(1)).toBe(before)
    add([data(1, { sequence: 1 })], { isQueued: true })
    expect(state.transactions!.openOf(1)).not.toBe(before)
  })
})

describe('the last stable offset', () => {
  it('interleaved transactions -> passes each only when its marker is below the high watermark', () => {
    const { add, stableAt } = partition()
    add([plain(), data(1), data(2), commit(1), plain(), abort(2), commit(3), data(1), plain()])
    expect(Array.from({ length: 10 }, (_, offset) => stableAt(offset))).toEqual([
      0, 1, 1, 1, 2, 2, 6, 7, 7, 7,
    ])
  })

  it('batches that compaction has emptied or made plain -> neither open nor end a transaction', () => {
    const { add, stableAt } = partition()
    const [emptyData, emptyMarker] = [data(1), commit(2)]
    for (const batch of [emptyData, emptyMarker]) writeRecordsCount(batch, 0, 0)
    add([emptyData, data(2), emptyMarker, batchOf({ text: 'a', producer: [2, 0, 1] })])
    expect(stableAt(4)).toBe(1)
  })

  it.each([EXACT_RANGES, 1_000])(
    'the high watermark lags by %i transactions -> follows it, never backwards, in bounded memory',
    (lag) => {
      const { state, add, stableAt } = partition()
      const pair = aborts(1)
      const stable: number[] = []
      const errors: number[] = []
      for (let count = 1; count <= 4_000; count++) {
        add(pair)
        const highWatermark = 2 * Math.max(0, count - lag)
        stable.push(stableAt(highWatermark))
        errors.push(highWatermark - stable.at(-1)!)
      }
      expect(stable).toEqual(stable.toSorted((a, b) => a - b))
      expect(Math.max(...errors)).toBeLessThanOrEqual(lag === EXACT_RANGES ? 0 : lag / 2)
      expect(state.snapshot().transactions!.ended.length).toBeLessThan(2 * EXACT_RANGES)
    },
  )

  it('the high watermark stands still while transactions go on -> so does the last stable offset', () => {
    const { add, stableAt } = partition()
    add(aborts(40))
    expect(stableAt(61)).toBe(60)
    add(aborts(2_000))
    expect(stableAt(61)).toBe(60)
  })
})
