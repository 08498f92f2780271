// The `msgpack` codec. It has a file of its own, so that a bundle which does not use it can leave out the library msgpackr.
import { Packr } from 'msgpackr/pack'
import type { Codec } from './codec.ts'
import { checkLosses } from './loss-probe.ts'
import { rejectExtensions } from './msgpack-extensions.ts'
import { toPackable } from './msgpack-values.ts'
import { Nesting } from './nesting.ts'
import { type StandardSchema, withSchema } from './standard-schema.ts'
import type { ValueCheck } from './value-check.ts'

// Plain MessagePack that any language reads: no record extension, and undefined properties are left out, as in JSON.
const PACKR_OPTIONS = {
  useRecords: false,
  variableMapSize: true,
  encodeUndefinedAsNil: true,
  skipValues: [undefined],
  copyBuffers: true,
} as const

/** The codec for MessagePack, which is smaller than JSON and keeps dates, bytes and 64-bit bigints. Checks values as `json` does. */
export function msgpack<Input, Value>(schema: StandardSchema<Input, Value>): Codec<Value, Input>
/**
 * The codec for MessagePack whose type is declared but not checked, as in `msgpack<Order>()`.
 * @example
 * ```ts
 * import { createClient, msgpack } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const readings = client.topic('readings', { value: msgpack<{ at: Date; celsius: number }>() })
 * await readings.send({ at: new Date(), celsius: 21.5 })
 * ```
 */
export function msgpack<Value = unknown>(): Codec<Value>
export function msgpack(schema?: StandardSchema): Codec<unknown> {
  const packr = new Packr(PACKR_OPTIONS)
  const parse = (bytes: Uint8Array): unknown => {
    rejectExtensions(bytes)
    // msgpackr adds a property to the array that it reads, and checks it with `instanceof`, so it gets a view of its own.
    const view = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
    try {
      return packr.unpack(view)
    } catch (thrown) {
      if (!String(thrown).includes('call stack')) throw thrown
      throw new TypeError('it is nested too deeply for the call stack; read it with bytes()')
    }
  }
  const serialize = (value: unknown, check: ValueCheck): Uint8Array => {
    check.nesting = new Nesting()
    return packr.pack(toPackable(value, check))
  }
  return withSchema<Uint8Array>({ name: 'msgpack', serialize, parse }, schema, checkLosses)
}
