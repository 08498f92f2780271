import { describe, expect, it } from 'vitest'
import {
  GroupHistories,
  type GroupReading,
  GroupSeries,
  seriesBytes,
} from '../../../src/broker/groups/group-histories.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX, TRAFFIC_HISTORY_STEPS } from '../../../src/model/limits.ts'
import { budgetBytes } from '../../../src/model/memory-budgets.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

const topicId = 'id' as TopicId
const UNKNOWN: GroupReading = { lag: null, lagMs: null, backoff: null, offsets: null, retryEnds: new Map() }

/** `failed` is the leader's total. */
function write(stateEpoch: number, failed: number, { hasState = true, partition = 0 } = {}) {
  const attempts = { succeeded: 2 * failed, failed }
  return { topicId, partition, stateEpoch, state: hasState ? shareStateAt(0) : null, attempts }
}

const at = (added: number, finished: number, basis = 'a'): GroupReading => ({
  ...UNKNOWN,
  offsets: { basis, added, finished },
})

describe('the history of one group', () => {
  it.each([
    ['growing totals', [write(1, 0), write(1, 2), write(1, 5)], 5],
    [
      'a repeated and an overtaken write',
      [write(1, 0), write(1, 5), write(1, 5), write(1, 3), write(1, 6)],
      6,
    ],
    ['a new leader', [write(1, 0), write(1, 5), write(2, 1)], 6],
    ['a leader that counted before the history began', [write(1, 40), write(1, 41)], null],
    ['such a leader, idle at first', [write(1, 40, { hasState: false }), write(1, 41)], 1],
  ])('%s -> its attempts once, or unknown; the next step is known', (_name, writes, failed) => {
    const series = new GroupSeries(0)
    for (const one of writes) series.onWrite(one, 't')
    series.beginReading(30_000)(UNKNOWN)
    if (failed) expect([...series.topics]).toEqual(['t'])
    expect(series.read(31_000).steps).toMatchObject([
      { durationMs: 30_000, failed, succeeded: failed && 2 * failed },
      { durationMs: 1_000, failed: 0, succeeded: 0 },
    ])
  })

  it.each([
    ['progress', [at(5, 1), at(9, 8)], [null, 7]],
    ['an unreachable leader', [at(5, 1), UNKNOWN, at(9, 8), at(9, 9)], [null, null, null, 1]],
    ['other partitions', [at(5, 1), at(90, 80, 'b'), at(90, 82, 'b')], [null, null, 2]],
    ['a truncated log', [at(5, 1), at(4, 2)], [null, null]],
    ['a reset', [at(90, 1), 'reset', at(90, 80), at(90, 82)], [null, null, 2]],
    ['a reset during a measurement', [at(90, 1), 'race', at(90, 80), at(90, 82)], [null, null, null, 2]],
  ] as const)('%s -> the finished jobs, or unknown', (_name, events, expected) => {
    const series = new GroupSeries(0)
    for (const event of events) {
      const end = series.beginReading(0)
      if (typeof event === 'string') series.onReset(0)
      if (event !== 'reset') end(event === 'race' ? at(90, 2) : event)
    }
    expect(series.read(0).steps.map(({ finished }) => finished)).toEqual([...expected, null])
  })

  it.each([
    ['stays drained', [5, 5], []],
    ['has a backlog', [5, null], ['retry']],
    ['is drained again at the next sample', [5, 6, 6], ['retry']],
  ])('a retry topic that %s -> needs an ACL only if it has affected a figure', (_name, ends, expected) => {
    const series = new GroupSeries(0)
    series.onWrite(write(1, 0), 'retry')
    for (const end of ends) series.beginReading(0)({ ...UNKNOWN, retryEnds: new Map([['retry', end]]) })
    expect([...series.topics]).toEqual(expected)
  })

  it('more than an hour -> the last hour, and a former topic as long as a step has its figures', () => {
    const series = new GroupSeries(0)
    for (let step = 0; step <= TRAFFIC_HISTORY_STEPS; step++) {
      series.cover({ topics: [step === 0 ? 'former' : 'current'], partitionCount: 1 })
      series.beginReading(step)({ ...UNKNOWN, lag: step })
      expect([...series.topics].includes('former')).toBe(series.read(step).steps[0]!.lag === 0)
    }
    const lags = series.read(1_000).steps.map(({ lag }) => lag)
    expect(lags).toEqual([...Array.from({ length: TRAFFIC_HISTORY_STEPS }, (_, i) => i + 1), null])
  })
})

describe('the budget of the histories', () => {
  const clock = new ManualClock()
  const group = (groupId: string, { hasMembers = false, partitionCount = 1 } = {}) => ({
    groupId,
    hasMembers,
    extent: () => ({ groupId, topics: ['t'], partitionCount }),
  })

  it('too many groups -> those with members first, then those that have a history; a huge one crowds out none', () => {
    const histories = new GroupHistories(clock, 2 * seriesBytes(1))
    const choose = (...groups: ReturnType<typeof group>[]) =>
      histories.choose(groups).map(({ extent }) => extent.groupId)
    const huge = group('huge', { hasMembers: true, partitionCount: 100 })
    expect(choose(huge, group('a'), group('b'), group('c'))).toEqual(['a', 'b'])
    expect(choose(group('c'), group('b'), group('a'), group('d', { hasMembers: true }))).toEqual(['d', 'b'])
    histories.onWrite('c', write(1, 0), 't')
    expect([histories.open('c', group('c').extent()), histories.memory.usedBytes]).toEqual([
      null,
      2 * seriesBytes(1),
    ])
    histories.forget('d')
    expect(histories.open('c', group('c').extent())).not.toBeNull()
  })

  it('a queue outgrows the budget between two samples -> it loses its history', () => {
    const histories = new GroupHistories(clock, seriesBytes(2))
    const usedBytes = [0, 1, 2, 3].map((partition) => {
      histories.onWrite('q', write(1, 0, { partition }), 't')
      return histories.memory.usedBytes
    })
    expect(usedBytes).toEqual([seriesBytes(1), seriesBytes(2), 0, 0])
  })

  it('a broker without a memory limit -> no more partitions than one lag request may have', () => {
    const limitBytes = budgetBytes('group_history', Number.POSITIVE_INFINITY)
    expect(seriesBytes(PARTITIONS_PER_REQUEST_MAX)).toBeGreaterThan(limitBytes)
  })
})
