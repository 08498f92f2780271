// What a codec is: two functions that convert keys or values to bytes and back. A contextual codec also sees the topic and the headers of
// the record, as a second argument. Only a codec made with `contextualCodec()` gets that argument, because the functions of other codecs
// may be a library's own, such as `JSON.stringify` or protobufjs's `decode`, which give a second argument another meaning.
import { isUint8Array } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import { showValue } from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'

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

/** Describes the record whose key or value is encoded. */
export interface EncodeContext {
  /** The name of the topic. */
  readonly topic: string
  /** What the codec is called for. */
  readonly part: 'key' | 'value'
  /** The headers that were passed to `send`. */
  readonly headers: Readonly<Record<string, string | Uint8Array | undefined>>
}

/** Describes the record whose key or value is decoded. A replayed record has the topic and headers of the original. */
export interface DecodeContext extends EncodeContext {
  /** The headers as text. The last of a repeated name wins; `raw.headers` has all of them, as bytes. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The record before decoding. */
  readonly raw: ConsumerRecord
}

/** The argument of `contextualCodec()`. */
export interface ContextualCodecFunctions<Value, Input = Value> {
  /** Like the `encode` of a Codec. */
  readonly encode: (
    value: Input,
    context: EncodeContext,
  ) => Uint8Array | string | PromiseLike<Uint8Array | string>
  /** Like the `decode` of a Codec. */
  readonly decode: (bytes: Uint8Array, context: DecodeContext) => Value | PromiseLike<Value>
}

/** A codec of either kind. A contextual one is marked by a plain property, so that one from another copy of the package works too. */
export interface AnyCodec extends Codec<unknown> {
  readonly '~contextual'?: true
  readonly encode: (value: unknown, context?: EncodeContext) => ReturnType<Codec<unknown>['encode']>
  readonly decode: (bytes: Uint8Array, context?: DecodeContext) => unknown
}

/**
 * Creates a codec whose functions also get the topic and the headers of the record. Only a topic can call it.
 * @example
 * ```ts
 * import { contextualCodec } from 'vltava/client'
 *
 * export const anyCharset = contextualCodec<string>({
 *   encode: (value) => value,
 *   decode: (bytes, { headers }) => new TextDecoder(headers['charset'] ?? 'utf-8').decode(bytes),
 * })
 * ```
 */
export function contextualCodec<Value, Input = Value>(
  functions: ContextualCodecFunctions<Value, Input>,
): Codec<Value, Input> {
  if (typeof functions?.encode !== 'function' || typeof functions.decode !== 'function')
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'contextualCodec: needs an object with the functions encode and decode.',
    )
  const codec = {
    '~contextual': true,
    encode: (value: Input, context?: EncodeContext) => functions.encode(value, requireContext(context)),
    decode: (bytes: Uint8Array, context?: DecodeContext) => functions.decode(bytes, requireContext(context)),
  }
  return codec
}

function requireContext<Context>(context: Context | undefined): Context {
  if (context !== undefined) return context
  throw new TypeError('only a topic can call a contextual codec; to wrap one, wrap its functions instead')
}
