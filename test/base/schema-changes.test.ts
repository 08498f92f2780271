import { expect, it } from 'vitest'
import {
  integer,
  list,
  nullable,
  oneOf,
  optional,
  type Schema,
  struct,
  text,
  union,
} from '../../src/base/schema.ts'
import { breakingChanges } from './schema-changes.ts'

const a = integer(0, 9)
const b = optional(a)
const empty = struct({})

it.each<[string, Schema<unknown>, Schema<unknown>, string[]]>([
  ['an appended field', struct({ a }), struct({ a, b }), []],
  ['a renamed field', struct({ a }), struct({ c: a }), []],
  ['a wider type', a, nullable(integer(-1, 10)), []],
  ['an inserted field', list(struct({ b }), 1), list(struct({ c: b, b }), 1), ['s.[].b: moved; only append']],
  ['a required field', empty, struct({ a }), ['s.a: needs a fallback']],
  ['a dropped fallback', struct({ b }), struct({ b: nullable(a) }), ['s.b: needs a fallback']],
  ['a removed field', struct({ a, b }), struct({ a }), ['s.b: removed']],
  ['an inserted value', oneOf(['x']), oneOf(['w', 'x']), ['s.x: moved; only append']],
  ['an inserted variant', union({ x: empty }), union({ w: empty, x: empty }), ['s.x: moved; only append']],
  ['a lower maximum', a, integer(0, 8), ['s: was integer 0..9, is integer 0..8']],
  ['a higher minimum', a, integer(1, 9), ['s: was integer 0..9, is integer 1..9']],
  ['a refused null', b, a, ['s: was integer 0..9 or null, is integer 0..9']],
  ['another type', a, text(9), ['s: was integer 0..9, is text of at most 9 characters']],
])('the breaking changes of %s', (_, released, now, expected) => {
  expect([...breakingChanges(released.describe(), now.describe(), 's')]).toEqual(expected)
})
