import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { parseTime } from '../../../src/cli/terminal/text-options.ts'

const NOW_MS = Date.UTC(2026, 11, 18, 12)

describe('parseTime', () => {
  const zone = process.env['TZ']
  beforeAll(() => {
    process.env['TZ'] = 'America/New_York'
  })
  afterAll(() => {
    if (zone === undefined) delete process.env['TZ']
    else process.env['TZ'] = zone
  })

  it.each([
    // Without a zone: local time, five hours behind UTC in winter and four in summer.
    ['2026-12-10', Date.UTC(2026, 11, 10, 5)],
    ['2026-12-10T00:00', Date.UTC(2026, 11, 10, 5)],
    ['2026-07-10 09:30:05', Date.UTC(2026, 6, 10, 13, 30, 5)],
    ['2015-07-29 17:41:44,747', Date.UTC(2015, 6, 29, 21, 41, 44, 747)],
    ['2015/07/29 17:41:44', Date.UTC(2015, 6, 29, 21, 41, 44)],
    // With a zone.
    ['2026-12-10T10:00:00Z', Date.UTC(2026, 11, 10, 10)],
    ['2026-12-10t10:00:00z', Date.UTC(2026, 11, 10, 10)],
    ['2026-12-10 10:00:00.123456789 UTC', Date.UTC(2026, 11, 10, 10, 0, 0, 123)],
    ['2026-12-10T10:00:00+02', Date.UTC(2026, 11, 10, 8)],
    ['2026-12-10T10:00:00+0530', Date.UTC(2026, 11, 10, 4, 30)],
    ['2026-12-10T10:00:00-05:00', Date.UTC(2026, 11, 10, 15)],
    ['2024-02-29T00:00Z', Date.UTC(2024, 1, 29)],
    [' 2026-12-10T10:00:00Z ', Date.UTC(2026, 11, 10, 10)],
    // Since 1970, in the unit that the number of digits tells.
    ['0', 0],
    ['1797633296', 1_797_633_296_000],
    ['1797633296123', 1_797_633_296_123],
    ['1797633296123456', 1_797_633_296_123],
    ['1797633296123456789', 1_797_633_296_123],
    // Ago.
    ['90s', NOW_MS - 90_000],
    ['1h30m', NOW_MS - 5_400_000],
    ['1.5h', NOW_MS - 5_400_000],
    ['2d', NOW_MS - 172_800_000],
  ])('%j -> %d', (text, expected) => {
    expect(parseTime(text, NOW_MS)).toBe(expected)
  })

  it.each([
    '',
    'yesterday',
    '2026-02-30',
    '2026-12-10T10:00:00+99',
    '2026-12-10T10:00:00+02:75',
    '2025-02-29',
    '2026-13-01',
    '2026-12-10T24:00',
    '2026-12-10T10:60',
    '2026-12-10T10',
    '2026-12/10',
    '10.12.2026',
    '12/10/2026',
    '-5',
    '-5m',
    '5M',
    '999999999999999999999',
    // A time ago without its unit, and dates without their signs.
    '5',
    '20261210',
    '202612100930',
    '20261210093000',
    '20261210093000123',
  ])('%j -> null, never another instant', (text) => {
    expect(parseTime(text, NOW_MS)).toBeNull()
  })
})
