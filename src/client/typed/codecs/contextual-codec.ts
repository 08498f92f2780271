// Lets a codec see the topic and the headers of the record that it encodes or decodes, as a second argument.
// Only a codec made with `contextualCodec()` gets that argument. The functions of other codecs may be a library's own, such as
// `JSON.stringify` or protobufjs's `decode`, which give a second argument another meaning.
import { VltavaError } from '../../../model/errors.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { Codec } from './codec.ts'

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
