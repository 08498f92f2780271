// Turns typed keys and values into the records that a producer sends.
//
// The options `delay`, `at` and `timerId` are accepted here, but are no part of the record. The callers (../topic.ts, ../topic-sender.ts
// and ../keys/topic-keys.ts) read them from the same options to delay the send.

import { isPromiseLike, type MaybeAsync, mayBeUnawaited } from '../../../base/async/promises.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import { isDate, isUint8Array } from '../../../base/type-checks.ts'
import { isWellFormed, LONE_SURROGATE } from '../../../base/unicode.ts'
import type { Duration } from '../../../base/units.ts'
import { isCodecUnavailable, VltavaError } from '../../../model/errors.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import type { AbortOptions } from '../../common/abort.ts'
import {
  checkOptionName,
  isNonNegativeInteger,
  requireObject,
  showValue,
  stripPeriod,
} from '../../common/options.ts'
import { checkHeadersCount, type ProducerHeader, type ProducerRecord } from '../../common/records.ts'
import { checkConditionNames, DELAY_NAMES, writeNames } from '../../common/write-options.ts'
import { copyIfBytes } from '../../producer/record-input.ts'
import { type JobRetryOptions, withRetryHeader } from '../../queues/job-retry.ts'
import type { Transaction } from '../../transactions/transaction.ts'
import type { TopicFormat } from './topic-codecs.ts'

/** The parts of a record besides its value. All are optional. */
export interface RecordOptions<Key = string> {
  /** Records with the same key go to the same partition, and are consumed in order. Default: no key. */
  readonly key?: Key | null | undefined
  /** Headers by name. Strings are stored as UTF-8, and `undefined` is left out. Default: none. */
  readonly headers?: Readonly<Record<string, string | Uint8Array | undefined>> | undefined
  /** The partition to write to. Default: chosen by the hash of the key; records without a key rotate through the partitions. */
  readonly partition?: PartitionIndex | undefined
  /** The record's timestamp, as a `Date` or in milliseconds since 1970. Default: now. */
  readonly timestamp?: Date | number | undefined
  /** A token of the records that this one causally depends on. Consumers with `causal: true` deliver it after them. */
  readonly dependsOn?: string | null | undefined
  /** For a job: its own attempts and backoff, within the bounds of its queue. Default: those of the queue. */
  readonly retry?: JobRetryOptions | undefined
}

/** The options of `topic.send()`. All are optional. */
export interface SendOptions<Key = string> extends RecordOptions<Key> {
  /** Aborts the call, which then rejects with ABORTED. The record may be stored unless the error is `definite`. Default: none. */
  readonly signal?: AbortSignal | null | undefined
  /**
   * Fails the call with REQUEST_TIMED_OUT after this time. The record may be stored unless the error is `definite`. `'100ms'` to
   * `'5m'`. Default: none, so only the producer's timeouts apply.
   */
  readonly timeout?: Duration | undefined
  /** The transaction to send in. Its producer is used instead of the topic's. Default: none. */
  readonly tx?: Transaction | undefined
}

/** The options of `topic.sendAll()`. All are optional. */
export interface SendAllOptions extends AbortOptions {
  /** For jobs: the attempts and backoff of the records that have no `retry` of their own. Default: those of the queue. */
  readonly retry?: JobRetryOptions | undefined
  /** The transaction to send in, which makes the call atomic. Default: none. */
  readonly tx?: Transaction | undefined
}

/** One of the records of `topic.sendAll()`. */
export interface OutgoingRecord<Value, Key = string> extends RecordOptions<Key> {
  /** The value to encode. */
  readonly value: Value
}

type Encoded = Uint8Array | string | null

/** The record's index in `sendAll`; null in `send`. */
type RecordIndex = number | null

/** How error messages name the call: by the record's index for `send` and `sendAll`, or by the name of another method. */
type Caller = RecordIndex | string

/** Not an object literal: the long-lived records of `sendAll` would make V8 allocate those of `send` in the old generation too. */
class EncodedRecord implements ProducerRecord {
  declare readonly topic: string
  declare key: Encoded
  declare value: Encoded
  declare headers?: readonly ProducerHeader[]
  declare timestampMs?: number
  declare readonly partition?: PartitionIndex
  declare readonly dependsOn?: string | null

  constructor(topic: string, partition: PartitionIndex | undefined, dependsOn: string | null | undefined) {
    this.topic = topic
    this.key = null
    this.value = null
    if (partition !== undefined) this.partition = partition
    if (dependsOn !== undefined) this.dependsOn = dependsOn
  }
}

/**
 * Throws or rejects with INVALID_VALUE, CODEC_UNAVAILABLE or INVALID_ARGUMENT.
 * @param mustCopyBuffers whether to copy a key or value that is given as bytes. Set it if the record may wait before the producer takes it,
 * because the application could reuse its buffers meanwhile.
 */
export function encodeRecord(
  format: TopicFormat,
  value: unknown,
  options: RecordOptions<unknown>,
  index: RecordIndex,
  mustCopyBuffers: boolean,
): MaybeAsync<ProducerRecord> {
  checkOptionNames(options, index)
  return encodeFields(format, value, options, index, mustCopyBuffers)
}

export function encodeKey(
  format: TopicFormat,
  key: unknown,
  headers?: RecordOptions['headers'],
): MaybeAsync<Encoded> {
  return encodePart(format, 'key', key, headers, null)
}

/** Like `encodeRecord`, for options whose names are already checked. */
export function encodeFields(
  format: TopicFormat,
  value: unknown,
  options: RecordOptions<unknown>,
  index: RecordIndex,
  mustCopyBuffers: boolean,
  caller: Caller = index,
): MaybeAsync<ProducerRecord> {
  const { key = null, headers, partition, timestamp, dependsOn, retry } = options
  if (value === undefined || (value === null && !format.tombstones))
    throw invalidValueError(format, partName('value', index), MISSING_VALUE_REASONS[String(value)]!)
  if (partition !== undefined && !isNonNegativeInteger(partition))
    throw invalidOptionError(caller, `partition must be an integer from 0, got ${showValue(partition)}`)
  const record = new EncodedRecord(format.topic, partition, dependsOn)
  if (headers !== undefined) record.headers = toHeaderList(headers, caller)
  if (retry !== undefined) record.headers = withRetryHeader(record.headers ?? [], retry, callName(caller))
  if (timestamp !== undefined) record.timestampMs = toTimestampMs(timestamp, index)
  // The value comes first: a key is often taken from it, and the value's error names the field.
  let encodedValue = encodePart(format, 'value', value, headers, index)
  let encodedKey = encodePart(format, 'key', key, headers, index)
  if (mustCopyBuffers || isPromiseLike(encodedKey) || isPromiseLike(encodedValue)) {
    // A codec such as `bytes()` returns the caller's own memory.
    if (ArrayBuffer.isView(value)) encodedValue = copyIfBytes(encodedValue)
    if (ArrayBuffer.isView(key)) encodedKey = copyIfBytes(encodedKey)
  }
  if (isPromiseLike(encodedKey) || isPromiseLike(encodedValue))
    return mayBeUnawaited(withAwaitedParts(record, encodedKey, encodedValue))
  record.key = encodedKey
  record.value = encodedValue
  return record
}

const MISSING_VALUE_REASONS: Readonly<Record<string, string>> = {
  undefined: 'it is undefined',
  null: 'null is a tombstone. Define the topic with tombstones: true to send it',
}

async function withAwaitedParts(
  record: ProducerRecord,
  encodedKey: MaybeAsync<Encoded>,
  encodedValue: MaybeAsync<Encoded>,
): Promise<ProducerRecord> {
  const [key, value] = await Promise.all([encodedKey, encodedValue])
  return { ...record, key, value }
}

function encodePart(
  format: TopicFormat,
  part: 'key' | 'value',
  given: unknown,
  headers: RecordOptions['headers'],
  index: RecordIndex,
): MaybeAsync<Encoded> {
  if (given === null) return null
  try {
    const codec = part === 'key' ? format.key : format.value
    const encoded = codec['~contextual']
      ? codec.encode(given, { topic: format.topic, part, headers: headers ?? {} })
      : codec.encode(given)
    return isPromiseLike(encoded)
      ? awaitPart(format, partName(part, index), encoded)
      : requireEncoded(encoded)
  } catch (cause) {
    throw invalidValueError(format, partName(part, index), messageWithCauses(cause), cause)
  }
}

function awaitPart(format: TopicFormat, name: string, encoding: PromiseLike<unknown>): Promise<Encoded> {
  const encoded = Promise.resolve(encoding)
    .then(requireEncoded)
    .catch((cause: unknown) => {
      throw invalidValueError(format, name, messageWithCauses(cause), cause)
    })
  return mayBeUnawaited(encoded)
}

/** A codec that returns null by mistake would otherwise delete the key. */
function requireEncoded(encoded: unknown): Uint8Array | string {
  if (typeof encoded === 'string' && !isWellFormed(encoded)) throw new TypeError(LONE_SURROGATE)
  if (typeof encoded === 'string' || isUint8Array(encoded)) return encoded
  throw new TypeError(`the codec's encode must return a Uint8Array or a string, got ${showValue(encoded)}`)
}

export const RECORD_OPTION_NAMES = [
  'key',
  'headers',
  'partition',
  'timestamp',
  'dependsOn',
  'retry',
  ...DELAY_NAMES,
] as const

const UNIQUE_REMEDY = [['unique'], 'It exists only beside an "id", and without "tx".'] as const

const SEND_NAMES = writeNames([...RECORD_OPTION_NAMES, 'signal', 'timeout', 'tx'], [UNIQUE_REMEDY])

const SEND_ALL_RECORD_NAMES = writeNames(
  ['value', ...RECORD_OPTION_NAMES],
  [
    UNIQUE_REMEDY,
    [['id'], 'It needs a call without "tx" in which every record has one.'],
    [['signal', 'tx'], 'Pass it in the second argument of sendAll.'],
  ],
)

/** Runs for every record, so it compares the known names in place, and allocates nothing for them. */
function checkOptionNames(options: RecordOptions<unknown>, index: RecordIndex): void {
  const ownName = index === null ? 'signal' : 'value'
  for (const name in requireObject(options, index === null ? 'send' : 'sendAll: a record')) {
    if (name === 'key' || name === ownName || name === 'headers') continue
    if (name === 'partition' || name === 'timestamp' || name === 'dependsOn') continue
    if (name === 'delay' || name === 'at' || name === 'timerId' || name === 'retry') continue
    checkOptionName(options, name, index === null ? SEND_NAMES : SEND_ALL_RECORD_NAMES, callName(index))
  }
  if (index === null) checkConditionNames(options, SEND_NAMES, 'send')
}

function toHeaderList(headers: NonNullable<RecordOptions['headers']>, caller: Caller): ProducerHeader[] {
  // An array, a Map or a Headers object has no named properties, so its entries would be lost.
  if (typeof headers !== 'object' || (headers as unknown) === null || Symbol.iterator in headers)
    throw invalidOptionError(
      caller,
      `headers must be a plain object such as { source: "web" }, got ${showValue(headers)}`,
    )
  const list: ProducerHeader[] = []
  const keys = Object.keys(headers)
  checkHeadersCount(keys.length)
  for (const key of keys) {
    const value = headers[key]
    if (!isWellFormed(key) || (typeof value === 'string' && !isWellFormed(value)))
      throw invalidOptionError(caller, `header ${showValue(key)}: ${LONE_SURROGATE}`)
    if (typeof value === 'string' || isUint8Array(value)) list.push({ key, value: copyIfBytes(value) })
    else if (value !== undefined)
      throw invalidOptionError(
        caller,
        `header ${showValue(key)} must be a string or a Uint8Array, got ${showValue(value)}`,
      )
  }
  return list
}

function toTimestampMs(timestamp: Date | number, index: RecordIndex): number {
  const timestampMs = isDate(timestamp) ? timestamp.getTime() : timestamp
  if (isNonNegativeInteger(timestampMs)) return timestampMs
  throw invalidOptionError(
    index,
    `timestamp must be a valid Date or whole milliseconds since 1970, got ${showValue(timestamp)}`,
  )
}

const partName = (part: string, index: RecordIndex): string =>
  index === null ? part : `${part} at index ${index}`

function invalidValueError(
  { topic }: TopicFormat,
  part: string,
  reason: string,
  cause?: unknown,
): VltavaError {
  if (isCodecUnavailable(cause))
    return new VltavaError(
      cause.code,
      `Topic "${topic}": cannot encode the ${part}: ${stripPeriod(reason)}.`,
      { cause },
    )
  return new VltavaError('INVALID_VALUE', `Topic "${topic}": invalid ${part}: ${stripPeriod(reason)}.`, {
    cause,
  })
}

function callName(caller: Caller): string {
  return typeof caller === 'number' ? `sendAll: the record at index ${caller}` : (caller ?? 'send')
}

function invalidOptionError(caller: Caller, problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `${callName(caller)}: ${problem}.`)
}

/**
 * A send with an `id`, which the leader deduplicates, goes to ../keys/topic-keys.ts. That checks the option names itself, and calls
 * `encodeFields`. With `tx`, the send goes to `encodeRecord` like one without an id, and the `id` is refused there.
 */
export function hasId(options: unknown): options is { readonly id: string } {
  return typeof options === 'object' && options !== null && 'id' in options && options.id !== undefined
}
