// The producer state of several logs under one budget.
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { ProducerBudget, ProducerState } from '../../../src/core/log/producer-state.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { PRODUCER_IDS_PER_BLOCK } from '../../../src/model/limits.ts'
import { stamped } from '../../io/storage/fixtures.ts'

const EVICTED = 'UNKNOWN_PRODUCER_ID'
const HOUR_MS = 3_600_000

const batch = (producerId: number, timestampMs: number, sequence = 0, offset = 0): Uint8Array =>
  stamped({ text: 'v', producer: [producerId, 0, sequence], timestampMs, offset, leaderEpoch: 1 })

function verdict(state: ProducerState, bytes: Uint8Array): string {
  try {
    return state.check(bytes, false) === null ? 'append' : 'duplicate'
  } catch (thrown) {
    return toVltavaError(thrown).code
  }
}

/** A log that has evicted these producers, each given with its timestamp, at the time 0. */
function afterEvicting(producers: readonly (readonly [number, number])[]): ProducerState {
  const state = new ProducerState(new ProducerBudget(0))
  for (const [producerId, timestampMs] of [...producers, [2 ** 50, 0] as const]) {
    state.onBatchesWritten(batch(producerId, timestampMs), 0)
    state.evict()
  }
  return state
}

describe('producer budget', () => {
  it.each([
    [1, 3],
    [2, 3],
    [3, 500],
  ])(
    'SEC-43: churn with seed %i in %i id blocks -> within the budget, and no retry is appended',
    (seed, blocks) => {
      const random = seededRandom(seed)
      const budget = new ProducerBudget(60_000)
      const logs = Array.from({ length: 4 }, () => new ProducerState(budget))
      const stored: (readonly [ProducerState, Uint8Array])[] = []
      for (let i = 0; i < 6_000; i++) {
        const log = logs[random.below(logs.length)]!
        const timestampMs = random.below(50) === 0 ? random.below(1_000) * HOUR_MS : 500 * HOUR_MS + i
        const bytes = batch(random.below(blocks) * PRODUCER_IDS_PER_BLOCK + i, timestampMs, 0, i)
        if (blocks === 3) expect(verdict(log, bytes)).toBe('append')
        log.onBatchesWritten(bytes, i)
        stored.push([log, bytes])
        if (random.below(1_000) === 0) log.restore(log.snapshot())
        expect(budget.usedBytes).toBeLessThanOrEqual(budget.limitBytes)
      }
      const verdicts = stored.map(([log, bytes]) => verdict(log, bytes))
      expect(new Set(verdicts)).toEqual(new Set([EVICTED, 'duplicate']))
      expect(verdicts.filter((one) => one === EVICTED)).toHaveLength(budget.evictedProducerCount)
      expect(budget.usedBytes).toBe(logs.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))
    },
  )

  it('a flood on one log -> a quiet log keeps its producers', () => {
    const budget = new ProducerBudget(10_000)
    const [quiet, flooded] = [new ProducerState(budget), new ProducerState(budget)]
    for (let id = 0; id < 10; id++) quiet.onBatchesWritten(batch(id, 1), 0)
    for (let id = 10; id < 2_000; id++) flooded.onBatchesWritten(batch(id, 2), 1)
    expect([quiet.entries.size, verdict(flooded, batch(10, 2))]).toEqual([10, EVICTED])
  })

  it.each([
    ['a retry', batch(20, 2_000), EVICTED],
    ['an evicted producer with a later record', batch(20, 3_001, 1), 'append'],
    ['a new producer with an old record', batch(31, 1), 'append'],
    ['a new producer of a lower block', batch(PRODUCER_IDS_PER_BLOCK - 1, 1), 'append'],
    ['a retry of the producer whose clock is a year ahead', batch(25, 9_000 * HOUR_MS), EVICTED],
  ])('after evictions, %s', (_name, bytes, expected) => {
    const state = afterEvicting([
      [10, 1_000],
      [20, 2_000],
      [25, 9_000 * HOUR_MS],
      [30, 3_000],
      [PRODUCER_IDS_PER_BLOCK, 3_000],
    ])
    expect(verdict(state, bytes)).toBe(expected)
  })

  it('an evicted producer has written again -> the retry of its earlier batch is still refused as evicted', () => {
    const state = afterEvicting([[10, 1_000]])
    state.onBatchesWritten(batch(10, 2_000, 1, 5), 0)
    expect(verdict(state, batch(10, 1_000))).toBe(EVICTED)
  })

  it('evictions go on -> older ranges expire all the same', () => {
    const state = afterEvicting([[10, 1_000]])
    state.expire(0)
    for (const id of [11, 12]) state.onBatchesWritten(batch(id, 1_000), 50)
    while (state.evict());
    state.expire(1)
    expect([10, 11].map((id) => verdict(state, batch(id, 1_000)))).toEqual(['append', EVICTED])
  })
})
