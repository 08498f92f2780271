import type { Bytes } from '../../base/bytes.ts'
import { isDate, isUint8Array } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, READ_RECORDS_MAX } from '../../model/limits.ts'
import { checkTopicName, isInternalTopicName } from '../../model/topic-name.ts'
import { isStartPosition, type StartPosition, toEpochPosition } from '../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  requireTopicName,
  resolveOptions,
} from '../common/options.ts'
import { tokenOption } from '../common/token.ts'
import { ISOLATION_OPTION } from '../consumer/basic-consumer-options.ts'
import { KEYS_OPTION } from '../reads/key-filter.ts'
import { type ReadFrom, readFromOption } from '../reads/replica-choice.ts'
import type { ReadRange } from '../reads/replica-read.ts'

const READ_OPTIONS = {
  /** The partition to read. For a single-partition topic, neither this nor `key` is needed. */
  partition: customOption<PartitionIndex | null>({
    fallback: null,
    allowed: 'an integer from 0',
    check: (value) => value === null || isNonNegativeInteger(value),
  }),
  /**
   * Returns only the records with this key, from the partition to which `send` writes it. A page can be empty before the end, as with
   * `keys`. Default: all records.
   */
  key: customOption<string | Bytes | undefined>({
    fallback: undefined,
    allowed: 'text or a Uint8Array',
    // null is refused: a missing key must not turn into a read of all keys.
    check: (value) => typeof value === 'string' || isUint8Array(value),
  }),
  /**
   * Returns only the records with one of these 1 to 64 keys, each text or bytes. A page can be empty before the end, because one
   * read searches about 8 MiB. On a topic with a key index they also select the partition. Default: all records.
   */
  keys: KEYS_OPTION,
  /** Where to start, such as `{ last: 20 }` or the `nextOffset` of an earlier read. Default `'beginning'`. */
  from: customOption<StartPosition>({
    fallback: 'beginning',
    allowed:
      '"beginning", "end", an offset, a Date from 1970 on, { offset: n, leaderEpoch: e }, { last: n } or { timestampMs: t }',
    check: isStartPosition,
  }),
  /** Maximum number of records. 1 to 100,000, default 1,000. */
  limit: integerOption({ min: 1, max: READ_RECORDS_MAX, fallback: 1_000 }),
  /** Maximum decompressed bytes; a larger first batch is returned alone. 1,024 to 8,388,608, default 1,048,576. */
  maxBytes: integerOption({ min: 1024, max: BATCH_ABSOLUTE_MAX_BYTES, fallback: 1024 * 1024 }),
  /**
   * With `'read_committed'`, the default, the read omits aborted records and ends before the first open transaction. With
   * `'read_uncommitted'` it returns their records too.
   */
  isolation: ISOLATION_OPTION,
  /** A consistency token: the replica responds only once it has the token's records for this partition. Default: none. */
  after: tokenOption(),
  /** The replica to read. If it lags, the leader is read instead; with a broker id the read fails. Default `'leader'`. */
  readFrom: readFromOption(),
  /**
   * Milliseconds to wait for the chosen replica to catch up. 0 to 300,000. Default: 500 for `'any'` and `'nearest'`, 5,000 for a
   * broker id, and `timeoutMs` for `'leader'`.
   */
  maxWaitMs: customOption<number | null>({
    fallback: null,
    allowed: 'an integer from 0 to 300000',
    check: (value) => value === null || (isNonNegativeInteger(value) && value <= 300_000),
  }),
  /**
   * Milliseconds for the whole call, including retries; extended while a slow link is still transferring the response. 100 to
   * 600,000, default 15,000 plus `maxWaitMs` if you set that.
   */
  timeoutMs: integerOption({ min: 100, max: 600_000, fallback: 15_000 }),
  /** Aborts the read, which then rejects with ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

const READ_SIGNATURE = { call: 'read', required: ['topic'] } as const

/** Options of `client.read()`. Only `topic` is required. */
export type ReadOptions = OptionsInput<typeof READ_OPTIONS> & {
  /** The topic to read. */
  readonly topic: string
}
export type ResolvedReadOptions = ResolvedOptions<typeof READ_OPTIONS> & {
  readonly topic: string
  readonly maxWaitMs: number
}

export function resolveReadOptions(given: ReadOptions): ResolvedReadOptions {
  const { topic, ...rest } = requireObject(given, READ_SIGNATURE)
  if (!isInternalTopicName(requireTopicName(topic, 'read'))) checkTopicName(topic)
  const options = resolveOptions(READ_OPTIONS, rest, READ_SIGNATURE)
  const { partition, key, keys, readFrom, maxWaitMs } = options
  if (key !== undefined && (partition !== null || keys !== undefined))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'read: "key" chooses both the partition and the records. Give it alone, or give "partition" and "keys".',
    )
  // As with null, a missing key must not turn into a read of all keys.
  if ('key' in rest && key === undefined && partition === null && keys === undefined)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      'read: "key" is undefined. To read all keys, leave it out or give "partition".',
    )
  const timeoutMs = given.timeoutMs ?? options.timeoutMs + (maxWaitMs ?? 0)
  return {
    ...options,
    topic,
    keys: key === undefined ? keys : [key],
    timeoutMs,
    maxWaitMs: maxWaitMs ?? defaultMaxWaitMs(readFrom, timeoutMs),
  }
}

export function defaultMaxWaitMs(readFrom: ReadFrom, timeoutMs: number): number {
  if (readFrom === 'leader') return timeoutMs
  return typeof readFrom === 'number' ? 5_000 : Math.min(500, timeoutMs / 4)
}

export function toWireStart(start: StartPosition): ReadRange['from'] {
  if (start === 'beginning') return { type: 'beginning' }
  if (start === 'end') return { type: 'last', count: 0 }
  if (typeof start === 'number' || 'offset' in start) return { type: 'place', ...toEpochPosition(start)! }
  return 'last' in start
    ? { type: 'last', count: start.last }
    : { type: 'timestamp', timestampMs: isDate(start) ? start.getTime() : start.timestampMs }
}
