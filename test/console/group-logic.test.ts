import { describe, expect, it } from 'vitest'
import { assignmentText, effectText, resetEffects } from '../../console/groups/group-text.ts'
import { type ResetChoice, toResetOptions } from '../../console/groups/reset-choice.ts'
import { parseWallTime } from '../../console/ui/zoned-time.ts'

describe('a typed time', () => {
  it.each([
    ['2026-07-01T12:00', 'Europe/Prague', '2026-07-01T10:00Z'],
    ['2026-01-01T00:00:30', 'Asia/Kathmandu', '2025-12-31T18:15:30Z'],
    ['2026-10-25T02:30', 'Europe/Prague', '2026-10-25T00:30Z'],
    ['2026-10-25T03:30', 'Europe/Prague', '2026-10-25T02:30Z'],
    ['2026-03-29T01:30', 'Europe/Prague', '2026-03-29T00:30Z'],
    ['2026-03-08T02:30', 'America/New_York', '2026-03-08T06:30Z'],
    ['1900-01-01T00:00', 'UTC', '1970-01-01T00:00Z'],
  ])('%s in %s -> %s', (typed, zone, moment) => {
    expect(parseWallTime(typed, zone)).toBe(Date.parse(moment))
  })
})

describe('the reset form', () => {
  const blank: ResetChoice = { target: 'end', topic: '', partition: '', offset: '', records: '', time: '' }

  it.each<[Partial<ResetChoice>, ReturnType<typeof toResetOptions>]>([
    [{ partition: '1' }, { to: 'end', topics: ['t', 'u'] }],
    [
      { target: 'back', records: '5', topic: 't' },
      { to: { by: -5 }, topics: ['t'] },
    ],
    [
      { target: 'forward', records: '1' },
      { to: { by: 1 }, topics: ['t', 'u'] },
    ],
    [
      { target: 'offset', offset: '0', topic: 't', partition: '0' },
      { to: { offset: 0 }, topics: [{ topic: 't', partition: 0 }] },
    ],
    [{ target: 'offset' }, null],
    [{ target: 'time' }, null],
    [{ target: 'back', records: '-1' }, null],
    [{ topic: 't', partition: '1.5' }, null],
  ])('%j -> %j', (choice, reset) => {
    expect(toResetOptions({ ...blank, ...choice }, { timeZone: 'UTC', topics: ['t', 'u'] })).toEqual(reset)
  })
})

describe('texts about a group', () => {
  it.each([
    [[5], 'stays in place'],
    [[7, 9, 4], 'reads 6 records again and skips 1 record'],
    [[null], 'gets a first position'],
  ])('from %j to 5 -> %s', (befores, text) => {
    expect(
      effectText(befores.map((before) => ({ topic: 't', partition: 0, before, position: 5, lag: 9 }))),
    ).toBe(text)
  })

  it('a rewind over markers -> counts only the records', () => {
    expect(effectText([{ topic: 't', partition: 0, before: 6, position: 0, lag: 3 }])).toBe(
      'reads 3 records again',
    )
  })

  it.each([
    [null, 30, 'skips 30 records'],
    [5, 30, 'skips 30 records'],
    [5, 0, 'passes only deleted records'],
  ])('from %j with a lag of %i to the end at 50 -> %s', (before, lag, text) => {
    const place = { topic: 't', partition: 0 }
    const resets = [{ ...place, before, position: 50, lag: 0 }]
    expect(effectText(resetEffects(resets, [{ ...place, position: before, highWatermark: 50, lag }]))).toBe(
      text,
    )
  })

  it('an assignment -> runs of partitions for each topic', () => {
    const ofA = [10, 0, 2, 1].map((partition) => ({ topic: 'a', partition }))
    expect(assignmentText([{ topic: 'b', partition: 11 }, ...ofA])).toBe('a 0–2, 10; b 11')
  })
})
