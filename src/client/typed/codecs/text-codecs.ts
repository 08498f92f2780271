// The codecs that store UTF-8. They refuse malformed bytes, because replacement characters would change the data unnoticed.
import { isWellFormed, LONE_SURROGATE } from '../../../base/unicode.ts'
import { showValue } from '../../common/options.ts'
import type { Codec } from './codec.ts'
import { checkLosses } from './loss-probe.ts'
import { Nesting } from './nesting.ts'
import { type StandardSchema, withSchema } from './standard-schema.ts'
import { checkJson, type Format, type ValueCheck } from './value-check.ts'

/**
 * The codec for JSON. Sent and consumed values are checked against the schema, which also gives them their type.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 * import { z } from 'zod'
 *
 * const Order = z.object({ customer: z.string(), cents: z.number().int() })
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const orders = client.topic('orders', { value: json(Order) })
 * await orders.send({ customer: 'ada', cents: 1250 })
 * ```
 */
export function json<Input, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/** The codec for JSON whose type is declared but not checked, as in `json<Order>()`. */
export function json<Value = unknown>(): Codec<Value>
export function json(schema?: StandardSchema): Codec<unknown> {
  return withSchema({ ...jsonFormat(), serialize: toLimitedJson }, schema, checkLosses)
}

/** The `json` of `vltava/client/reader`. A reader encodes only keys, so its pages do without the code that examines losses. */
export const readerJson = ((schema?: StandardSchema) => withSchema(jsonFormat(), schema)) as typeof json

function jsonFormat(): Format<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true })
  const parse = (encoded: string | Uint8Array): unknown =>
    JSON.parse(typeof encoded === 'string' ? encoded : decoder.decode(encoded))
  return { name: 'json', serialize: toJson, parse }
}

function toJson(value: unknown, check: ValueCheck): string {
  const encoded = JSON.stringify(value) as string | undefined
  if (encoded === undefined) throw new TypeError(`JSON cannot hold ${showValue(value)}`)
  checkJson(value, '', check)
  return encoded
}

function toLimitedJson(value: unknown, check: ValueCheck): string {
  check.nesting = new Nesting()
  try {
    return toJson(value, check)
  } catch (thrown) {
    // If `JSON.stringify` has overflowed the stack, the check throws an error that names the limit.
    if (thrown instanceof RangeError) checkJson(value, '', check)
    throw thrown
  }
}

/** The codec for strings that are checked against a schema, such as `text(z.uuid())`. */
export function text<Input extends string, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/**
 * The codec for strings, stored as UTF-8. It is the default for keys.
 * @example
 * ```ts
 * import { createClient, text } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const greetings = client.topic('greetings', { value: text() })
 * await greetings.send('hello')
 * ```
 */
export function text(): Codec<string>
export function text(schema?: StandardSchema): Codec<unknown, never> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  const parse = (encoded: string | Uint8Array): string =>
    typeof encoded === 'string' ? encoded : decoder.decode(encoded)
  return withSchema({ name: 'text', serialize: requireString, parse }, schema)
}

function requireString(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError(`expected a string, got ${showValue(value)}`)
  if (!isWellFormed(value)) throw new TypeError(LONE_SURROGATE)
  return value
}
