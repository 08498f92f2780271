// Reads a typed topic without a group. It imports no producer, group or admin code, so that pages that only read stay small.
import { ASYNC_DISPOSE } from '../../../base/async/dispose.ts'
import { isPromiseLike } from '../../../base/async/promises.ts'
import { messageWithCauses } from '../../../base/errors.ts'
import type { Duration } from '../../../base/units.ts'
import { isCodecUnavailable, VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { namesOffset } from '../../cluster/start-position.ts'
import { type AbortOptions, abortedError, SIGNAL_OPTION } from '../../common/abort.ts'
import {
  booleanOption,
  callbackOption,
  nestedOptions,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  refuseOptions,
} from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import { resolveWithDurations, type WithDurations } from '../../common/unit-options.ts'
import { BASIC_CONSUMER_OPTIONS } from '../../consumer/basic-consumer-options.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import type { BatchCursor, ConsumerBatch } from '../../consumer/consumer-batch.ts'
import type { ConsumerOptions } from '../../consumer/consumer-options.ts'
import { ConsumerIterator } from '../../consumer/record-delivery.ts'
import { FILTERED_MAX_WAIT_MS, type FilterKeys, KEYS_OPTION } from '../../reads/key-filter.ts'
import {
  type BlockedPartition,
  requireComplete,
  TRANSACTION_WAIT_OPTION,
} from '../../reads/transaction-wait.ts'
import { RecordDecoder, type TypedRecord } from '../codecs/record-decoder.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'

const NOT_NESTED = ['topic', 'from', 'partitions', 'keys', 'signal', 'reuseBuffers'] as const

const RECORDS_OPTIONS = {
  /**
   * Where to start: `'beginning'`, `'end'`, a `Date`, `{ last: n }`, an offset, or one of these for each partition. Default `'end'`,
   * or `'beginning'` with `keys`.
   */
  from: BASIC_CONSUMER_OPTIONS.from,
  /** The partitions to read. Default: all, including any added later. */
  partitions: BASIC_CONSUMER_OPTIONS.partitions,
  keys: KEYS_OPTION as Option<readonly unknown[] | undefined>,
  /**
   * Whether to wait for new records. With `false`, the loop ends after the records that the topic had when it began, and `from`
   * defaults to `'beginning'`. Default true.
   */
  follow: booleanOption(true),
  /** The same as `transactionWait`, in milliseconds. */
  transactionWaitMs: TRANSACTION_WAIT_OPTION,
  failIfIncomplete: { fallback: { value: true }, allowed: 'true', check: (value: unknown) => value === true },
  /** Called for a record that cannot be decoded, which is then skipped. Default: none, so the loop throws DECODE_FAILED. */
  onDecodeError: callbackOption<(error: VltavaError, record: ConsumerRecord) => unknown>(),
  /** Aborting it ends the loop. With `follow: false` the loop throws ABORTED, because the read is incomplete. Default: none. */
  signal: SIGNAL_OPTION,
  /** Other options of `client.consumer({ topic })`, such as `{ readFrom: 'any', maxWait: '1s' }`. Default: none. */
  consumer: nestedOptions<WithDurations<Omit<ConsumerOptions, (typeof NOT_NESTED)[number]>>>(NOT_NESTED),
} as const

/** The options of `topic.records()`. All are optional. */
export type RecordsOptions<Key = never> = Omit<OptionsInput<typeof RECORDS_OPTIONS>, 'keys'> & {
  /**
   * Reads only the records with one of these 1 to 64 keys: their history, then new ones. The brokers filter them. Without a key
   * index, they scan every partition for the history. Default: all records.
   */
  readonly keys?: readonly Key[] | undefined
  /**
   * With `follow: false`: how long to wait for the transactions that are open when the loop begins. If one stays open, the loop
   * throws TRANSACTION_STILL_OPEN before its first record. At most `'1h'`, default `'5s'`.
   */
  readonly transactionWait?: Duration | undefined
  /** Only states the default, which cannot be turned off. */
  readonly failIfIncomplete?: true | undefined
}

export type SourceBatch = Pick<ConsumerBatch, 'partition' | 'nextOffset' | 'leaderEpoch' | 'cursor'>

/** The part of a Consumer that a stream uses. `vltava/client/reader` has a smaller implementation. */
export interface BatchSource
  extends Pick<Consumer, 'isClosed' | 'ready' | 'positions' | 'endOffsets' | 'close'> {
  batches(): AsyncIterator<SourceBatch>
  waitForTransactions(
    options: AbortOptions & { readonly timeoutMs: number },
  ): Promise<readonly BlockedPartition[]>
  pause(partitions: readonly PartitionIndex[]): void
}

type AnyRecord = TypedRecord<unknown, unknown>

/**
 * The records of a typed topic, for one `for await` loop. Created by `topic.records()`. Leaving the loop closes it.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const orders = client.topic('orders', { value: json<{ cents: number }>() })
 * for await (const { offset, value } of orders.records({ follow: false })) console.log(offset, value.cents)
 * await client.close()
 * ```
 */
export class RecordStream<Value, Key = string> implements AsyncIterable<TypedRecord<Value, Key>> {
  readonly #options: ResolvedOptions<typeof RECORDS_OPTIONS>
  #consumer: BatchSource
  /** With `keys`: resolves once `#consumer` has the filter. The consumer must not be started before. */
  readonly #keysEncoded: Promise<void> | undefined
  readonly #decoder: RecordDecoder
  #batches: AsyncIterator<SourceBatch> | null = null
  #cursor: BatchCursor | null = null
  /** The offset at which to stop in the cursor's partition. */
  #cursorEnd = Number.POSITIVE_INFINITY
  /** Without `follow`: the end offset of each partition whose last batch has yet to arrive. */
  #unreadEnds: Map<PartitionIndex, Offset> | null = null
  /** The outcome of a record that needed waiting or failed; it resolves to null if the record is skipped. */
  #slowRecord: Promise<AnyRecord | null> | null = null
  #hasStarted = false
  #isClosedByUser = false
  /** Ends the wait for the end offsets, which closing the consumer does not interrupt. */
  #cancelEndLookup: ((error: VltavaError) => void) | null = null

  /** Internal; use `topic.records()`. */
  constructor(
    format: TopicFormat,
    given: RecordsOptions<unknown>,
    createConsumer: (options: WithDurations<ConsumerOptions>) => BatchSource,
  ) {
    this.#options = resolveWithDurations(RECORDS_OPTIONS, given, 'records')
    const { partitions, keys, follow, signal, consumer } = this.#options
    if (follow) {
      const { transactionWait, transactionWaitMs } = given
      const remedy = 'It needs follow: false, because a loop that follows has no end.'
      refuseOptions({ transactionWait, transactionWaitMs }, 'records', remedy)
    }
    const from = given.from ?? (follow && keys === undefined ? 'end' : 'beginning')
    const options = { ...consumer, topic: format.topic, from, partitions, signal }
    this.#consumer = createConsumer(options)
    this.#decoder = new RecordDecoder(format)
    if (keys === undefined) return
    // Most readers with keys are idle, so their fetches wait longer, which saves requests.
    if (follow && options.maxWait === undefined) options.maxWaitMs ??= FILTERED_MAX_WAIT_MS
    // The key codec may be async, so the consumer with the key filter is created later. Until then the first consumer stands in for it:
    // that one has checked the options, and notices if the stream is closed.
    this.#keysEncoded = encodeKeys(format, keys).then((encoded) => {
      const standIn = this.#consumer
      if (!standIn.isClosed) this.#consumer = createConsumer({ ...options, keys: encoded })
      return standIn.close()
    })
    // The loop or `ready` reports the error.
    this.#keysEncoded.catch(() => {})
  }

  /**
   * Reads record by record, in order within each partition.
   * @throws VltavaError (from the loop) DECODE_FAILED, which names topic, partition and offset; TRANSACTION_STILL_OPEN; or as a
   * Consumer's loop does
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<TypedRecord<Value, Key>> {
    if (this.#hasStarted)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'records: a stream serves one loop. Call records() again for another.',
      )
    this.#hasStarted = true
    return new ConsumerIterator({
      nextIfReady: () => this.#nextInBatch(),
      next: () => this.#next(),
      onEnd: () => void this.close(),
    }) as AsyncIterableIterator<TypedRecord<Value, Key>>
  }

  /** Resolves once the start offsets are known. From then on, `from: 'end'` misses no record. Throws as `Consumer.ready` does. */
  ready(options?: AbortOptions): Promise<void> {
    const whenReady = (): Promise<void> => this.#consumer.ready(options)
    return this.#keysEncoded?.then(whenReady) ?? whenReady()
  }

  /** Stops reading. A waiting loop ends without an error. */
  close(): Promise<void> {
    this.#isClosedByUser = true
    this.#cancelEndLookup?.(new VltavaError('CLOSED'))
    return this.#consumer.close()
  }

  /** Closes the stream at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  /** Returns null at the end of the batch, and after it has set `#slowRecord` for a record that needs waiting or failed. Never throws. */
  #nextInBatch(): AnyRecord | null {
    const cursor = this.#cursor
    if (cursor === null || this.#consumer.isClosed) return null
    let raw: ConsumerRecord | null = null
    try {
      // The decoder skips the tombstone that marks an erased key, unless the topic is declared with `tombstones`.
      do {
        raw = null
        if (!cursor.next() || cursor.offset >= this.#cursorEnd) {
          this.#cursor = null
          return null
        }
        raw = cursor.record()
      } while (this.#decoder.skips(raw))
      const decoded = this.#decoder.decode(raw)
      if (!isPromiseLike(decoded)) return decoded
      this.#slowRecord = this.#awaitDecoding(decoded, raw)
    } catch (thrown) {
      this.#slowRecord = this.#awaitDecoding(Promise.reject(thrown), raw)
    }
    return null
  }

  async #awaitDecoding(
    decoding: PromiseLike<AnyRecord>,
    raw: ConsumerRecord | null,
  ): Promise<AnyRecord | null> {
    try {
      return await decoding
    } catch (thrown) {
      const { onDecodeError } = this.#options
      // Skipping during an outage would lose valid records.
      if (raw === null || onDecodeError === null || isCodecUnavailable(thrown)) throw thrown
      await onDecodeError(thrown as VltavaError, raw)
      return null
    }
  }

  /** Takes the outcome of a slow record first, then the rest of the current batch, and then the next batch. null ends the loop. */
  async #next(): Promise<AnyRecord | null> {
    for (;;) {
      const slowRecord = this.#slowRecord
      this.#slowRecord = null
      const record = slowRecord === null ? this.#nextInBatch() : await slowRecord
      if (record !== null) return record
      // A slow record was skipped, or `#nextInBatch` has just met one.
      if (slowRecord !== null || this.#slowRecord !== null) continue
      if (this.#cursor === null && this.#unreadEnds?.size === 0) return null
      if (this.#consumer.isClosed) return this.#endEarly()
      await this.#advance().catch((thrown: unknown) => {
        if (!this.#consumer.isClosed) throw thrown
      })
    }
  }

  /** Moves the cursor to the next batch. Without `follow`, the first call only looks up the offsets at which to stop. */
  async #advance(): Promise<void> {
    if (this.#keysEncoded !== undefined) await this.#keysEncoded
    const consumer = this.#consumer
    if (!this.#options.follow && this.#unreadEnds === null) {
      this.#unreadEnds = await new Promise<Map<PartitionIndex, Offset>>((resolve, reject) => {
        this.#cancelEndLookup = reject
        this.#findUnreadEnds().then(resolve, reject)
      })
      return
    }
    this.#batches ??= consumer.batches()
    const next = await this.#batches.next()
    if (next.done === true) return
    const { partition, nextOffset } = next.value
    this.#cursor = next.value.cursor()
    if (this.#unreadEnds === null) return
    this.#cursorEnd = this.#unreadEnds.get(partition) ?? 0
    if (nextOffset < this.#cursorEnd) return
    this.#unreadEnds.delete(partition)
    consumer.pause([partition])
  }

  async #findUnreadEnds(): Promise<Map<PartitionIndex, Offset>> {
    const consumer = this.#consumer
    const { from, signal, transactionWaitMs: timeoutMs } = this.#options
    // This comes first, because a start such as `{ last: n }` depends on the last stable offset too.
    const blocked = await consumer.waitForTransactions({ timeoutMs, signal })
    // `blocked` lists the partitions that open transactions still hold back. This throws TRANSACTION_STILL_OPEN unless the read would miss
    // nothing, which can be so inside a transaction's callback.
    requireComplete(blocked)
    const starts = await consumer.positions()
    const ends = await consumer.endOffsets({ signal })
    return new Map(
      [...ends].filter(([partition, end]) => {
        const start = starts.get(partition) ?? 0
        const highWatermark = blocked.find((one) => one.partition === partition)?.highWatermark ?? end
        // An offset beyond the log counts as unread, so that the consumer reports it as out of range.
        return start < end || (namesOffset(from) && start > Math.max(end, highWatermark))
      }),
    )
  }

  /**
   * Ends the loop after the consumer has closed. Without `follow` it throws, unless the user has closed the stream, because a read that was
   * cut short must not look complete.
   */
  #endEarly(): null {
    const { follow, signal } = this.#options
    if (follow || this.#isClosedByUser) return null
    if (signal?.aborted === true) throw abortedError(signal, { call: 'records' })
    throw new VltavaError('CLOSED', 'records: the client was closed before the end of the topic was reached.')
  }
}

/** A codec marked `~contextual` also needs to know the topic, the part of the record and the headers. */
async function encodeKeys({ topic, key: codec }: TopicFormat, keys: readonly unknown[]): Promise<FilterKeys> {
  const encode = async (key: unknown): Promise<FilterKeys[number]> =>
    await (codec['~contextual'] ? codec.encode(key, { topic, part: 'key', headers: {} }) : codec.encode(key))
  try {
    return await Promise.all(keys.map(encode))
  } catch (cause) {
    if (isCodecUnavailable(cause)) throw cause
    throw new VltavaError('INVALID_VALUE', `Topic "${topic}": invalid key: ${messageWithCauses(cause)}`, {
      cause,
    })
  }
}
