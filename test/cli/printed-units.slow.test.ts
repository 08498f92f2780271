// Whatever a command prints as a duration or a rate, the flags read back to within the rounding of the text.
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { byteSize, duration, formatByteSize, formatCount } from '../../src/base/display.ts'
import { parseDurationMs, plainRate } from '../../src/base/units.ts'
import { readQuotaValue } from '../../src/cli/security/quota.ts'
import { parseThrottle } from '../../src/cli/terminal/move-options.ts'
import { formatSeconds } from '../../src/cli/terminal/output.ts'
import { parseDuration, parseQuantity, parseTime } from '../../src/cli/terminal/text-options.ts'
import { configText, withPlainNumbers } from '../../src/client/common/config-text.ts'

const MAX = Number.MAX_SAFE_INTEGER
const THROTTLE = 'leader.replication.throttled.rate'
/** Of every magnitude, and often whole in a larger unit. */
const amounts = fc
  .tuple(fc.nat(5_000), fc.constantFrom(1, 77, 1_000, 1_024, 60_000, 2 ** 20, 86_400_000))
  .map(([a, b]) => a * b)

/** A rounded value is followed by the exact one in parentheses. */
const configTexts = (name: string, value: number): string[] =>
  configText(name, String(value)).replace(')', '').split(' (')
const readConfig = (name: string, text: string): number => Number(withPlainNumbers({ [name]: text })[name])

function expectRoundTrip(
  min: number,
  print: (value: number) => string[],
  read: (text: string) => number[],
): void {
  fc.assert(
    fc.property(
      amounts.filter((value) => value >= min),
      (value) => {
        for (const text of print(value))
          for (const result of read(text))
            expect(Math.abs(result - value), text).toBeLessThanOrEqual(value * 0.05)
      },
    ),
    { seed: 1, numRuns: 300 },
  )
}

it('durations', () => {
  expectRoundTrip(
    0,
    (ms) => [duration(ms), formatSeconds(ms), `${formatCount(ms)} ms`, ...configTexts('retention.ms', ms)],
    (text) => [
      parseDuration(text, { option: '--wait', minMs: 0, maxMs: MAX }),
      parseQuantity(text, { option: '--linger', unit: 'ms', min: 0, max: MAX }),
      MAX - parseTime(text, MAX)!,
      readConfig('retention.ms', text),
    ],
  )
  expect(parseQuantity('1.73 ms', { option: '--linger', unit: 'ms', min: 0, max: MAX })).toBe(2)
})

it('byte rates', () => {
  expectRoundTrip(
    1_024,
    (bytes) => [
      `${byteSize(bytes)}/s`,
      `${formatByteSize(bytes)}/s`,
      `${bytes} bytes/s`,
      ...configTexts(THROTTLE, bytes),
    ],
    (text) => [
      parseThrottle(text)!,
      (readQuotaValue('producer_byte_rate', text) as { value: number }).value,
      readConfig(THROTTLE, text),
      readConfig('log.scrub.bytes.per.second', text),
    ],
  )
})

it('other rates', () => {
  expectRoundTrip(
    1,
    (rate) => [`${formatCount(rate)}/s`, `${formatCount(rate)} records/s`],
    (text) => [
      Number(plainRate(text, 'count')),
      (readQuotaValue('connection_creation_rate', text) as { value: number }).value,
      readConfig('remote.storage.check.max.requests.per.second', text),
    ],
  )
})

it('a decimal comma, or a unit of another kind -> refused', () => {
  for (const text of ['1,5 h', '0,500 s', '1,500s', '5mins', '5 s/s'])
    expect(parseDurationMs(text), text).toBeNull()
  for (const text of ['5,000 records/s', '5 Mb/s', '5 MiB/min', '/s'])
    expect(() => parseThrottle(text)).toThrow(text)
  expect(() => readConfig('retention.bytes', '5 MiB/s')).toThrow('must be')
})
