// Turns consumed records into typed ones, by decoding their keys and values with the codecs of their topic. A codec may be asynchronous, so
// `decode` returns a promise only if a codec does. A codec that is marked `~contextual` also gets the record's topic and headers.
import { isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { isCodecUnavailable, VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { isErasure } from '../../../model/keys.ts'
import { stripPeriod } from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import type { TableSource } from '../../table/table-source.ts'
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

type RecordClass<Result, Extra> = new (
  raw: ConsumerRecord,
  key: unknown,
  value: unknown,
  headers: TypedRecord<unknown>['headers'],
  extra: Extra,
) => Result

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
    return this.decodeInto(raw, DecodedRecord, undefined)
  }

  /** Like `decode`, but the result is an instance of the caller's class, which saves a copy of each record. */
  decodeInto<Result, Extra>(
    raw: ConsumerRecord,
    Class: RecordClass<Result, Extra>,
    extra: Extra,
  ): MaybeAsync<Result> {
    const key = raw.key === null ? null : this.#decodePart(raw, raw.key, this.#format.key, 'key')
    if (isPromiseLike(key)) return this.#awaitKey(raw, key, Class, extra)
    return this.#decodeValue(raw, key, Class, extra)
  }

  decodeHeaders({ headers }: ConsumerRecord): TypedRecord<unknown>['headers'] {
    // The loop is in a method of its own, so that V8 inlines this one.
    return headers.length === 0 ? NO_HEADERS : this.#headersAsText(headers)
  }

  #headersAsText(headers: ConsumerRecord['headers']): TypedRecord<unknown>['headers'] {
    let decoded: Record<string, string> = {}
    for (const { key, value } of headers) {
      if (value === null) continue
      // Assigning a string to `__proto__` has no effect, but a computed key defines it.
      if (key === '__proto__' && !Object.hasOwn(decoded, key)) decoded = { ...decoded, [key]: '' }
      decoded[key] = this.#utf8.decode(value)
    }
    return decoded
  }

  #decodeValue<Result, Extra>(
    raw: ConsumerRecord,
    key: unknown,
    Class: RecordClass<Result, Extra>,
    extra: Extra,
  ): MaybeAsync<Result> {
    const value =
      raw.value === null
        ? this.#decodeTombstone(raw)
        : this.#decodePart(raw, raw.value, this.#format.value, 'value')
    if (isPromiseLike(value)) return this.#awaitValue(raw, key, value, Class, extra)
    return new Class(raw, key, value, this.decodeHeaders(raw), extra)
  }

  // The next two methods are separate from their callers, which would otherwise allocate a closure's context for every record.
  #awaitKey<Result, Extra>(
    raw: ConsumerRecord,
    key: PromiseLike<unknown>,
    Class: RecordClass<Result, Extra>,
    extra: Extra,
  ): Promise<Result> {
    return withDecodeError(key, raw, 'key').then((decoded) => this.#decodeValue(raw, decoded, Class, extra))
  }

  #awaitValue<Result, Extra>(
    raw: ConsumerRecord,
    key: unknown,
    value: PromiseLike<unknown>,
    Class: RecordClass<Result, Extra>,
    extra: Extra,
  ): Promise<Result> {
    return withDecodeError(value, raw, 'value').then(
      (decoded) => new Class(raw, key, decoded, this.decodeHeaders(raw), extra),
    )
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

/** The functions with which a table decodes the records of a typed topic, and encodes a key to look it up. */
export function tableCodecs(format: TopicFormat): Pick<TableSource, 'topic' | 'encodeKey' | 'decode'> {
  const { topic, key: codec } = format
  const decoder = new RecordDecoder(format)
  return {
    topic,
    decode: (record) => decoder.decode(record),
    encodeKey: (key) => {
      try {
        return codec['~contextual']
          ? codec.encode(key, { topic, part: 'key', headers: {} })
          : codec.encode(key)
      } catch (cause) {
        throw new VltavaError(
          'INVALID_VALUE',
          `Topic "${topic}": invalid key: ${stripPeriod(messageWithCauses(cause))}.`,
          { cause },
        )
      }
    },
  }
}
