import { describe, expect, it } from 'vitest'
import { avoidDamage } from '../../../src/core/object-storage/backup-plan.ts'
import {
  expiredBackups,
  isReadInPass,
  msUntilCheck,
  readingRounds,
} from '../../../src/core/object-storage/schedules.ts'
import type { BackupState } from '../../../src/model/object-storage/backup-state.ts'
import {
  OFFSET_RANGES_MAX,
  type OffsetRange,
  subtract,
  unionOf,
} from '../../../src/model/object-storage/offset-ranges.ts'
import { damageWithin, emptyRange } from '../../../src/model/object-storage/remote-log.ts'
import { RandomStreams } from '../../../src/testing/process/random-choices.ts'

const span = (startOffset: number, endOffset: number): OffsetRange => ({ startOffset, endOffset })
const offsetsOf = (ranges: readonly OffsetRange[]): number[] =>
  ranges.flatMap(({ startOffset, endOffset }) =>
    Array.from({ length: endOffset - startOffset }, (_, i) => startOffset + i),
  )

describe('the record of damage', () => {
  it('random ranges -> a bounded, sorted set that has all their offsets; a subtraction is exact', () => {
    const random = new RandomStreams(1).stream('ranges')
    const draw = (): OffsetRange[] =>
      Array.from({ length: random.below(30) }, () => random.below(300)).map((at) =>
        span(at, at + random.below(8)),
      )
    for (let round = 0; round < 100; round++) {
      const [added, removed] = [draw(), draw()]
      const set = unionOf(added)
      const [kept, gone] = [new Set(offsetsOf(set)), new Set(offsetsOf(removed))]
      expect(set.length).toBeLessThanOrEqual(OFFSET_RANGES_MAX)
      expect(set.filter((range, i) => i > 0 && range.startOffset <= set[i - 1]!.endOffset)).toEqual([])
      expect(offsetsOf(added).filter((offset) => !kept.has(offset))).toEqual([])
      expect(offsetsOf(subtract(set, removed))).toEqual([...kept].filter((offset) => !gone.has(offset)))
    }
  })

  it.each([
    [15, { damaged: [], lost: [span(15, 30)] }],
    [20, { damaged: [span(20, 30)], lost: [] }],
    [30, undefined],
  ])('10 to 29 are lost, with a copy from 20 on, and the log now starts at %i -> %j', (start, expected) => {
    const left = damageWithin(
      { damaged: [], lost: [span(10, 30)], resumeOffset: 20, hasUnaskedReplica: false, problem: '' },
      span(start, 99),
    )
    expect(left && { damaged: left.damaged, lost: left.lost }).toEqual(expected)
  })
})

describe('a cut of 0 to 99, whose leader has 50 and later on disk', () => {
  const tiered = { ...emptyRange(0), manifest: 'm', endOffset: 80 }
  it.each([
    [[], { logStartOffset: 0, tiered }],
    [[span(60, 70)], { logStartOffset: 0, tiered: null }],
    [[span(0, 10), span(20, 30)], { logStartOffset: 30, tiered, omitted: span(0, 30) }],
    [[span(40, 60)], { logStartOffset: 50, tiered: null, omitted: span(0, 50) }],
    [[span(10, 20), span(60, 70)], { logStartOffset: 20, tiered: null, omitted: span(0, 20) }],
  ])('damage in %j -> shares no damaged object, and omits only what it must', (damaged, expected) => {
    expect(avoidDamage({ logStartOffset: 0, tiered }, damaged, 50)).toEqual(expected)
  })
})

describe('the retention of two backups', () => {
  it.each([
    ['IIIPPP', [0, 3]],
    ['IDDD', [1]],
    ['DDPPP', [0, 2]],
    ['PDII', [0, 1]],
  ])('intact, partial and damaged ones as in %s -> %j expire', (kinds, expired) => {
    const backups = kinds.split('').map((kind) => ({
      status: 'complete',
      isScheduled: true,
      manifest: { omissions: kind === 'P' ? {} : undefined },
      damage: kind === 'D' ? {} : undefined,
    })) as unknown as BackupState[]
    const schedule = { intervalMs: 1, retentionCount: 2 }
    expect(expiredBackups(backups, schedule).map((backup) => backups.indexOf(backup))).toEqual(expired)
  })
})

describe('the schedule of the check', () => {
  const HOUR_MS = 3_600_000
  const pass = {
    metadataOffset: 5,
    finishedAtMs: 0,
    sequence: 1,
    objectCount: 0,
    damagedCount: 0,
    problem: null,
  }
  it.each([
    ['a request during the last pass', 6, pass, 0, 0],
    ['no interval', 5, pass, 0, Number.POSITIVE_INFINITY],
    ['an interval', 5, pass, 24 * HOUR_MS, 24 * HOUR_MS - 10],
    ['no pass yet', 0, null, 24 * HOUR_MS, HOUR_MS - 10],
    ['objects were left unchecked', 5, { ...pass, problem: 'denied' }, 0, HOUR_MS - 10],
    ['the last pass had a wrong clock', 5, { ...pass, finishedAtMs: 99 * HOUR_MS }, HOUR_MS, 0],
  ])('%s', (_, requestedAt, lastPass, intervalMs, waitMs) => {
    expect(msUntilCheck({ requestedAt, lastPass }, intervalMs, { wallMs: 10, uptimeMs: 10 })).toBe(waitMs)
  })

  it('a store that one pass cannot read -> consecutive passes read each object once', () => {
    const limits = { intervalMs: 4 * HOUR_MS, bytesPerSecond: 1 }
    expect([0, 3_600, 3 * 3_600].map((bytes) => readingRounds(bytes, limits))).toEqual([1, 1, 4])
    const passes = [7, 8, 9, 10].filter((sequence) =>
      isReadInPass('0-0-v1-0123456789abcdef.log', sequence, 4),
    )
    expect(passes).toHaveLength(1)
  })
})
