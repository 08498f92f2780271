import { expect, it } from 'vitest'
import { parseBoundedJson } from '../../src/model/bounded-json.ts'
import { JSON_VALUES_MAX } from '../../src/model/limits.ts'

const nested = (depth: number): string => `${'['.repeat(depth)}${']'.repeat(depth)}`

it.each<[string, string | Uint8Array, RegExp | null]>([
  ['1,000 levels', nested(1_000), null],
  ['1,000 levels twice', `[${nested(999)},${nested(999)}]`, null],
  ['brackets in a string', JSON.stringify([`"${'[{'.repeat(2_000)}`]), null],
  ['1,001 levels', nested(1_001), /^is nested more than 1000 levels/],
  ['objects and arrays in turn', '{"a":['.repeat(501), /^is nested/],
  ['depth after a string that ends in a backslash', `["\\\\",${nested(1_000)}]`, /^is nested/],
  ['too many values', `[${'1,'.repeat(JSON_VALUES_MAX)}1]`, /^has more than 4194304 values/],
  ['a syntax error', '{', /^is not JSON: /],
  ['invalid UTF-8', Uint8Array.of(0x22, 0xff, 0x22), /^is not JSON in UTF-8/],
])('parseBoundedJson: %s -> parsed, or refused with the cause', (_, given, problem) => {
  const parse = () => parseBoundedJson(given, Error)
  if (problem === null) expect(JSON.stringify(parse())).toBe(given)
  else expect(parse).toThrow(problem)
})
