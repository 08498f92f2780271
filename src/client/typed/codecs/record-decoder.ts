// Turns consumed records into typed ones, by decoding their keys and values with the codecs of their topic. A codec may be asynchronous, so
// `decode` returns a promise only if a codec does. A codec that is marked `~contextual` also gets the record's topic and headers.
import { isPromiseLike, type MaybeAsync } from '../../../base/async/maybe-async.ts'
import { messageWithCauses } from '../../../base/error-causes.ts'
import { isCodecUnavailable, VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { isErasure } from '../../../model/keys.ts'
import { stripPeriod } from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { TopicFormat } from './topic-codecs.ts'

/** A record of a typed topic. */
export interface TypedRecord<Value, Key = string> {
  /** The name of the topic. */
  readonly topic: string
  /** The partition that holds the record. */
  readonly partition: PartitionIndex
  /** The record's offset in its partition. */
  readonly offset: Offset
  /** The record's timestamp, in milliseconds since 1970. */
  readonly timestampMs: number
  /** The decoded key; null if the record has none. */
  readonly key: Key | null
  /** The decoded value. */
  readonly value: Value
  /** The headers as text. The last of a repeated name wins; `raw.headers` has all of them, as bytes. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The record as it is stored. */
  readonly raw: ConsumerRecord
}

const NO_HEADERS: TypedRecord<unknown>['headers'] = Object.freeze({})

export class RecordDecoder {
  readonly #format: TopicFormat
  readonly #utf8 = new TextDecoder('utf-8', { ignoreBOM: true })

  constructor(format: TopicFormat) {
    this.#format = format
  }

  /**
   * Whether to skip the record. The marker of an erased key is a tombstone, and must not fail the readers of a topic without tombstones.
   */
  skips(raw: ConsumerRecord): boolean {
    return isErasure(raw) && !this.#format.tombstones
  }

  /** Throws or rejects with DECODE_FAILED or CODEC_UNAVAILABLE. */
  decode(raw: ConsumerRecord): MaybeAsync<TypedRecord<unknown, unknown>> {
    const key = raw.key === null ? null : this.#decodePart(raw, raw.key, this.#format.key, 'key')
    return isPromiseLike(key) ? this.#awaitKey(raw, key) : this.#decodeValue(raw, key)
  }

  decodeHeaders({ headers }: ConsumerRecord): TypedRecord<unknown>['headers'] {
    if (headers.length === 0) return NO_HEADERS
    let decoded: Record<string, string> = {}
    for (const { key, value } of headers) {
      if (value === null) continue
      // Assigning a string to `__proto__` has no effect, but a computed key defines it.
      if (key === '__proto__' && !Object.hasOwn(decoded, key)) decoded = { ...decoded, [key]: '' }
      decoded[key] = this.#utf8.decode(value)
    }
    return decoded
  }

  #decodeValue(raw: ConsumerRecord, key: unknown): MaybeAsync<TypedRecord<unknown, unknown>> {
    const value =
      raw.value === null
        ? this.#decodeTombstone(raw)
        : this.#decodePart(raw, raw.value, this.#format.value, 'value')
    return isPromiseLike(value) ? this.#awaitValue(raw, key, value) : this.#toRecord(raw, key, value)
  }

  // The next two methods are separate from their callers, which would otherwise allocate a closure's context for every record.
  #awaitKey(raw: ConsumerRecord, key: PromiseLike<unknown>): Promise<TypedRecord<unknown, unknown>> {
    return withDecodeError(key, raw, 'key').then((decoded) => this.#decodeValue(raw, decoded))
  }

  #awaitValue(
    raw: ConsumerRecord,
    key: unknown,
    value: PromiseLike<unknown>,
  ): Promise<TypedRecord<unknown, unknown>> {
    return withDecodeError(value, raw, 'value').then((decoded) => this.#toRecord(raw, key, decoded))
  }

  #decodeTombstone(raw: ConsumerRecord): null {
    if (this.#format.tombstones) return null
    throw decodeError(
      raw,
      'value',
      'it is a tombstone. Define the topic with tombstones: true to read it as null',
    )
  }

  #decodePart(
    raw: ConsumerRecord,
    bytes: Uint8Array,
    codec: TopicFormat['key'],
    part: 'key' | 'value',
  ): unknown {
    try {
      return codec['~contextual']
        ? codec.decode(bytes, { topic: raw.topic, part, headers: this.decodeHeaders(raw), raw })
        : codec.decode(bytes)
    } catch (cause) {
      throw decodeError(raw, part, messageWithCauses(cause), cause)
    }
  }

  #toRecord(raw: ConsumerRecord, key: unknown, value: unknown): TypedRecord<unknown, unknown> {
    // `decodeHeaders` is too large for V8 to inline.
    return new DecodedRecord(raw, key, value, raw.headers.length === 0 ? NO_HEADERS : this.decodeHeaders(raw))
  }
}

/**
 * Not an object literal, because V8 may decide to allocate a literal's objects in the old generation. There each would keep its
 * decoded value alive until a full collection, which halves the throughput.
 */
class DecodedRecord implements TypedRecord<unknown, unknown> {
  declare readonly topic: string
  declare readonly partition: PartitionIndex
  declare readonly offset: Offset
  declare readonly timestampMs: number
  declare readonly key: unknown
  declare readonly value: unknown
  declare readonly headers: TypedRecord<unknown>['headers']
  declare readonly raw: ConsumerRecord

  constructor(raw: ConsumerRecord, key: unknown, value: unknown, headers: TypedRecord<unknown>['headers']) {
    this.topic = raw.topic
    this.partition = raw.partition
    this.offset = raw.offset
    this.timestampMs = raw.timestampMs
    this.key = key
    this.value = value
    this.headers = headers
    this.raw = raw
  }
}

async function withDecodeError(
  decoding: PromiseLike<unknown>,
  raw: ConsumerRecord,
  part: string,
): Promise<unknown> {
  try {
    return await decoding
  } catch (cause) {
    throw decodeError(raw, part, messageWithCauses(cause), cause)
  }
}

function decodeError(
  { topic, partition, offset }: ConsumerRecord,
  part: string,
  reason: string,
  cause?: unknown,
): VltavaError {
  const detail = `Topic "${topic}", partition ${partition}, offset ${offset}: cannot decode the ${part}: ${stripPeriod(reason)}.`
  return new VltavaError(isCodecUnavailable(cause) ? cause.code : 'DECODE_FAILED', detail, { cause })
}
