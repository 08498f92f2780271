import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  configFromInput,
  configText,
  configToInput,
  requireUnit,
  withPlainNumbers,
  withReadableRange,
} from '../../../src/client/common/config-text.ts'
import { describeAllowedRange } from '../../../src/core/metadata/settings/config-values.ts'
import { NODE_SETTINGS } from '../../../src/core/metadata/settings/node-settings.ts'
import { TOPIC_SETTINGS } from '../../../src/core/metadata/settings/topic-configs.ts'

const INTEGERS = [...Object.entries(TOPIC_SETTINGS), ...Object.entries(NODE_SETTINGS)].flatMap(
  ([name, row]) =>
    // In the configs of tiered storage, negative numbers have other meanings than "no limit".
    row.type === 'integer' && !/^(remote|local)\./.test(name)
      ? [{ name, min: row.min, max: row.max, allowed: describeAllowedRange(row) }]
      : [],
)
const config = (wanted: string) => INTEGERS.find(({ name }) => name === wanted)!

describe('config values for people', () => {
  it.each([
    ['retention.ms', '604800000', '7 d', '7d'],
    ['retention.ms', '5400000', '90 min', '90m'],
    ['retention.ms', '-1', 'no limit', 'no limit'],
    ['retention.ms', '0', '0 ms', '0ms'],
    ['flush.ms', '9007199254740991', 'no limit', 'no limit'],
    ['max.connections.per.ip', '2147483647', 'no limit', 'no limit'],
    ['max.message.bytes', '1048588', '1 MiB (1,048,588 B)', '1048588B'],
    ['offsets.retention.minutes', '10080', '7 d', '7d'],
    ['leader.replication.throttled.rate', '10485760', '10 MiB/s', '10MiB'],
    ['kafka.listener.port', '-1', 'off', '-1'],
    ['node.id', '2147483647', '2147483647', '2147483647'],
    ['cleanup.policy', 'compact', 'compact', 'compact'],
  ])('%s=%s -> reads %s, is edited as %s', (name, value, shown, typed) => {
    expect([configText(name, value), configToInput(name, value)]).toEqual([shown, typed])
  })

  it('the bounds of every config -> no sentinel in the value, the field or the allowed range', () => {
    const texts = INTEGERS.filter(({ name }) => !/\.(port|level)$/.test(name)).flatMap(
      ({ name, min, max, allowed }) => [
        ...[min, max].flatMap((bound) => [
          configText(name, String(bound)),
          configToInput(name, String(bound)),
        ]),
        withReadableRange(name, allowed),
      ],
    )
    expect(texts.filter((text) => /9,?007,?199|-1\b/.test(text))).toEqual([])
  })

  it('a field saved unchanged -> the same value', () => {
    const entry = fc.constantFrom(...INTEGERS).chain((row) =>
      // retention.* has two values for "no limit"; the field saves -1.
      fc.tuple(fc.constant(row), fc.integer({ min: row.min, max: row.min === -1 ? row.max - 1 : row.max })),
    )
    fc.assert(
      fc.property(entry, ([row, value]) => {
        const input = configToInput(row.name, String(value))
        requireUnit(row.name, input)
        const typed = configFromInput(row, input)
        expect(withPlainNumbers({ [row.name]: typed })).toEqual({ [row.name]: String(value) })
      }),
      { seed: 1, numRuns: 3_000 },
    )
  })

  it.each([
    ['retention.ms', '30'],
    ['retention.ms', ' 0 '],
    ['retention.ms', '-0'],
    ['retention.bytes', '10'],
    ['delete.retention.ms', '1.5'],
    ['log.retention.hours', '7'],
  ])('%s=%j in a form -> needs a unit', (name, typed) => {
    expect(() => requireUnit(name, typed)).toThrow(`${name} needs a unit`)
  })

  it('"no limit" for a config that needs one -> an error with the range', () => {
    expect(() => configFromInput(config('max.message.bytes'), 'no limit')).toThrow(
      /^max.message.bytes needs a limit: a size from 0 B to /,
    )
  })
})
