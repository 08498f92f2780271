import { expect, it } from 'vitest'
import { parseReadRange } from '../../../src/cli/consume.ts'
import { parseFrom } from '../../../src/cli/terminal/text-options.ts'

const NOW_MS = 1_800_000_000_000
const parse = (...texts: string[]) => parseReadRange(texts, { nowMs: NOW_MS, hasGroup: false })

it.each([
  ...['beginning', 'END', '7', '-3', '@1h', '@1622505600', '@2026-12-10', '@2026-12-10T09:30'],
  ...['@2026-12-10 09:30:00Z', '@2026/12/10T09:30:00+01:00'],
])('our own position %s -> keeps its meaning', (text) => {
  expect(parse('1', text)).toEqual({ start: parseFrom(text, NOW_MS), exitsAtEnd: false })
})

it.each([
  [':end', 'beginning', true],
  ['@:end', 'beginning', true],
  ['newest', 'end', false],
  ['5:', { offset: 5 }, false],
  ['5:end', { offset: 5 }, true],
  ['s@1622505600', { timestampMs: 1_622_505_600 }, false],
  ['@1622505600:end', { timestampMs: 1_622_505_600_000 }, true],
  ['@-1m3ms', { timestampMs: NOW_MS - 60_003 }, false],
  ['@2022-02-14:', { timestampMs: Date.UTC(2022, 1, 14) }, false],
  ['@2022-02-14T01:02:03Z:end', { timestampMs: Date.UTC(2022, 1, 14, 1, 2, 3) }, true],
])('%s -> starts at %j, and exits at the end: %s', (text, start, exitsAtEnd) => {
  expect(parse(text)).toEqual({ start, exitsAtEnd })
})

it.each(['', ':', '@:', ':5', '1-5', '+2', '-3:end', '@1h:end', '@:-1h', 's@', 'e@5', 'stored', 'json'])(
  '%j -> refused',
  (text) => expect(() => parse(text)).toThrow(/^--from/),
)

it.each(['beginning', '5', 's@1'])("kcat's end before the start %s -> refused, not dropped", (start) => {
  expect(() => parse('e@1', start)).toThrow(/^--from e@/)
})
