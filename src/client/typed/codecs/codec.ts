import { isUint8Array } from '../../../base/type-checks.ts'
import { showValue } from '../../common/options.ts'

/**
 * Converts keys or values to bytes and back. Vltava has `json`, `text`, `bytes` and `msgpack`; write these two functions for any
 * other format, such as Avro or Protobuf. Both may be async, and both throw for data that they do not accept.
 * For a temporary failure, throw a VltavaError with the code CODEC_UNAVAILABLE.
 * @example
 * ```ts
 * import type { Codec } from 'vltava/client'
 *
 * export const integer: Codec<bigint> = {
 *   encode: (value) => value.toString(),
 *   decode: (bytes) => BigInt(new TextDecoder().decode(bytes)),
 * }
 * ```
 */
export interface Codec<Value, Input = Value> {
  /** Returns the bytes to store. A string is stored as UTF-8. The bytes must not be modified afterwards. */
  readonly encode: (value: Input) => Uint8Array | string | PromiseLike<Uint8Array | string>
  /** `bytes` is a view into the fetch response, so copy any part of it that the value keeps. */
  readonly decode: (bytes: Uint8Array) => Value | PromiseLike<Value>
}

/**
 * The codec that stores bytes as they are.
 * @example
 * ```ts
 * import { bytes, createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const thumbnails = client.topic('thumbnails', { value: bytes() })
 * await thumbnails.send(new Uint8Array([137, 80, 78, 71]), { key: 'photo-7' })
 * ```
 */
export function bytes(): Codec<Uint8Array> {
  return {
    encode: (value) => {
      if (isUint8Array(value)) return value
      throw new TypeError(`expected a Uint8Array, got ${showValue(value)}`)
    },
    decode: (stored) => stored,
  }
}
