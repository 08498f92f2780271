import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  DURATION_FORMS,
  parseDurationMs,
  parseSizeBytes,
  readQuantity,
  SIZE_FORMS,
} from '../../src/base/units.ts'

describe('parseDurationMs', () => {
  it.each([
    ['0s', 0],
    ['250ms', 250],
    ['30s', 30_000],
    ['15m', 900_000],
    ['1.5h', 5_400_000],
    ['1.1s', 1_100],
    ['1.6ms', 2],
    ['7d', 604_800_000],
    ['2w', 1_209_600_000],
    ['1h30m', 5_400_000],
    ['1m500ms', 60_500],
    [' 1h 30 m ', 5_400_000],
    ['7D', 604_800_000],
    ['250MS', 250],
    ['9007199254740991ms', Number.MAX_SAFE_INTEGER],
  ])('%j -> %d ms', (text, ms) => expect(parseDurationMs(text)).toBe(ms))

  it.each([
    ...['', '30', 's', '1h30', '-1s', '+1s', '.5s', '1.s', '1,5h', '1e3s', '1  s', '1 1s', '1y', '7days'],
    ...['1M', '1h30M', '1Ms', '7GiB', '9007199254740992ms', `${'9'.repeat(400)}w`],
  ])('%j -> null', (text) => expect(parseDurationMs(text)).toBeNull())
})

describe('parseSizeBytes', () => {
  it.each([
    ['0B', 0],
    ['512B', 512],
    ['1KiB', 1_024],
    ['64MiB', 2 ** 26],
    ['1.5GiB', 1.5 * 2 ** 30],
    ['2TiB', 2 ** 41],
    ['0.1KiB', 102],
    ['1kB', 1e3],
    ['1KB', 1e3],
    ['500MB', 5e8],
    ['1.1GB', 1.1e9],
    ['3TB', 3e12],
    [' 64 MiB ', 2 ** 26],
    ['64mib', 2 ** 26],
    ['64MIB', 2 ** 26],
    ['64mb', 64e6],
  ])('%j -> %d bytes', (text, bytes) => expect(parseSizeBytes(text)).toBe(bytes))

  it.each([
    ...['', '64', 'MiB', '-1KiB', '1,5GiB', '1e3B', '1.000B', '1GiB1MiB', '1PiB', '7d'],
    ...['64m', '64M', '64k', '64Mb', '64Mib', '64mB', '8192TiB'],
  ])('%j -> null', (text) => expect(parseSizeBytes(text)).toBeNull())
})

it.each([
  [DURATION_FORMS, parseDurationMs],
  [SIZE_FORMS, parseSizeBytes],
])('%s: every example -> accepted', (forms, parse) => {
  expect(forms.match(/\d+\w+/g)!.map(parse)).not.toContain(null)
})

describe('readQuantity', () => {
  const range = { min: -1, max: 2 ** 31 }

  it.each([
    [' 250 ', 'ms', 250],
    ['-1', 'ms', -1],
    ['1.1s', 'ms', 1_100],
    ['5m', 's', 300],
    ['7d', 'minutes', 10_080],
    ['120s', 'minutes', 2],
    ['2GiB', 'bytes', 2 ** 31],
  ] as const)('%j in %s -> %d', (text, unit, value) => {
    expect(readQuantity(text, unit, range)).toEqual({ value })
  })

  it.each([
    ['7GiB', 'ms', `(milliseconds) or ${DURATION_FORMS}, got "7GiB"`],
    ['7d', 'bytes', `(bytes) or ${SIZE_FORMS}, got "7d"`],
    ['-2', 'ms', '(milliseconds), got "-2"'],
    ['0.4ms', 'ms', '(milliseconds), got "0.4ms", which is 0.4 milliseconds'],
    ['90s', 'minutes', '(minutes), got "90s", which is 1.5 minutes'],
    ['0.1KiB', 'bytes', '(bytes), got "0.1KiB", which is 102.4 bytes'],
    ['3GB', 'bytes', '(bytes), got "3GB", which is 3000000000 bytes'],
  ] as const)('%j in %s -> says what is wrong', (text, unit, problem) => {
    expect(readQuantity(text, unit, range)).toEqual({
      problem: `must be an integer from -1 to 2147483648 ${problem}`,
    })
  })

  it('any decimal that is whole in the unit -> exact, despite floating point', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 1e7 }), (thousandths) => {
        const count = (thousandths / 1_000).toFixed(3)
        expect(readQuantity(`${count}h${count}s`, 'ms')).toEqual({ value: thousandths * 3_601 })
        expect(readQuantity(`${count}GB`, 'bytes')).toEqual({ value: thousandths * 1e6 })
      }),
    )
  })
})
