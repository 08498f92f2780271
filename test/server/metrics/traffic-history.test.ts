import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { TopicId } from '../../../src/model/ids.ts'
import { TRAFFIC_HISTORY_STEP_MS as STEP_MS } from '../../../src/model/limits.ts'
import { budgetBytes, hostedReplicasMax, MEMORY_BYTES_PER_ITEM } from '../../../src/model/memory-budgets.ts'
import { NO_TRAFFIC, TrafficHistory } from '../../../src/server/metrics/traffic-history.ts'

const HOUR_MS = 3_600_000
const MIB = 1024 * 1024
const RING_BYTES = MEMORY_BYTES_PER_ITEM.trafficHistory

function start(limitBytes = MIB, startMs = 0) {
  const history = new TrafficHistory({ startMs, limitBytes })
  const traffic = (recordsIn: number) => ({ ...NO_TRAFFIC, recordsIn })
  let last = { nowMs: startMs, counts: {} as Readonly<Record<string, number>>, total: 0 }
  return {
    history,
    sample: (nowMs: number, counts: typeof last.counts, total = 0): void => {
      last = { nowMs, counts, total }
      const topics = Object.entries(counts).map(([id, count]) => [id as TopicId, traffic(count)] as const)
      history.sample(nowMs, traffic(total), new Map(topics))
    },
    records: (id: string | null) =>
      history
        .steps(id as TopicId | null, last.nowMs, traffic(id === null ? last.total : (last.counts[id] ?? 0)))
        .map(({ recordsIn }) => recordsIn),
  }
}

describe('traffic history', () => {
  it('a start and a request within steps -> a short first step, and a last one up to now', () => {
    const { history, sample } = start(MIB, 20_000)
    sample(65_000, {}, 45)
    const steps = history.steps(null, 68_000, { ...NO_TRAFFIC, recordsIn: 48 })
    expect(steps.map(({ durationMs, recordsIn }) => [durationMs, recordsIn])).toEqual([
      [10_000, 10],
      [30_000, 30],
      [8_000, 8],
    ])
  })

  it('any samples and pauses -> each step of the last hour has its share of the growth', () => {
    const pauseSeconds = fc.oneof(fc.nat(90), fc.nat(2_000), fc.nat(9_000))
    const interval = fc.record({ seconds: pauseSeconds, perSecond: fc.constantFrom(0, 0, 1, 700) })
    fc.assert(
      fc.property(fc.array(interval, { maxLength: 12 }), (intervals) => {
        const { sample, records } = start()
        const expected = [0]
        let [second, count] = [0, 0]
        for (const { seconds, perSecond } of intervals) {
          for (let i = 0; i < seconds; i++) {
            expected[expected.length - 1]! += perSecond
            if ((++second * 1_000) % STEP_MS === 0) expected.push(0)
          }
          count += seconds * perSecond
          sample(second * 1_000, { a: count }, count)
        }
        expect([records('a'), records(null)]).toEqual([expected.slice(-121), expected.slice(-121)])
      }),
      { seed: 1, numRuns: 100 },
    )
  })

  it('topics that are idle, idle for an hour, or deleted -> take no memory; their old counts do not return', () => {
    const { history, sample, records } = start()
    sample(STEP_MS, { idle: 0, once: 9, deleted: 9 })
    expect(history.memory.usedBytes).toBe(2 * RING_BYTES)
    sample(2 * STEP_MS, { idle: 0, once: 9 })
    expect([history.memory.usedBytes, records('deleted')]).toEqual([RING_BYTES, [0, 0, 0]])
    sample(2 * HOUR_MS, { idle: 0, once: 9 })
    expect(history.memory.usedBytes).toBe(0)
    sample(2 * HOUR_MS + STEP_MS, { idle: 0, once: 10 })
    expect(records('once').filter(Boolean)).toEqual([1])
  })

  it('the budget is used up -> a further topic has no history rather than zeros, until memory is free', () => {
    const { history, sample, records } = start(RING_BYTES)
    sample(STEP_MS, { a: 1, b: 5 }, 6)
    expect([records('a'), records('b'), records(null)]).toEqual([[1, 0], [0], [6, 0]])
    sample(2 * STEP_MS, { b: 7 }, 8)
    expect([records('b'), history.memory.usedBytes]).toEqual([[2, 0], RING_BYTES])
  })

  it.each([256, 512, 1_024, 65_536])(
    'a limit of %i MiB -> a history for every replica that the broker accepts',
    (mib) => {
      expect(budgetBytes('traffic_history', mib * MIB)).toBeGreaterThanOrEqual(
        hostedReplicasMax(mib * MIB) * RING_BYTES,
      )
    },
  )
})
