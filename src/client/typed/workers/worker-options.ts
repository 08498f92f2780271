// The options of `topic.consume()` and `topic.consumeBatches()`, and their translation into those of a group consumer and its `run`.
import { COMPRESSION_TYPES } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { isStartPosition, type StartPosition } from '../../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../../common/abort.ts'
import {
  booleanOption,
  callbackOption,
  choiceOption,
  customOption,
  integerOption,
  nestedOptions,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
  showValue,
} from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import {
  durationOption,
  resolveWithDurations,
  sizeOption,
  toBytes,
  toMs,
  type WithDurations,
} from '../../common/unit-options.ts'
import {
  GROUP_OPTIONS,
  type GroupConsumerOptions,
  type ResolvedGroupOptions,
  resolveGroupOptions,
} from '../../groups/group-options.ts'
import { RETRY_OPTIONS, RUN_OPTIONS, type RunOptions } from '../../groups/run-options.ts'
import { mayHaveLostMarker } from '../../keys/erasures.ts'
import { TRANSACTION_OPTIONS, type TransactionOptions } from '../../transactions/transaction.ts'
import { type FailureTopics, resolveFailureTopics } from './failure-topics.ts'
import { isErased } from './replay-check.ts'

/** Describes a failed attempt to `onError`. */
export interface FailedAttempt<Value = unknown, Key = unknown> {
  /** The record's topic. For a replayed record, this and the next two fields name the original. */
  readonly topic: string
  /** The record's partition. */
  readonly partition: PartitionIndex
  /** The record's offset. */
  readonly offset: Offset
  /** The attempt that failed, from 1. */
  readonly attempt: number
  /** What follows: another attempt, a dead letter, or the end of the worker. */
  readonly action: 'retry' | 'dead-letter' | 'stop'
  /** The decoded key, which is null if the record has none. Absent if the record was not decoded. */
  readonly key?: Key | null
  /** The decoded value. Absent if the record was not decoded. */
  readonly value?: Value
  /** The record as it is stored. */
  readonly raw: ConsumerRecord
}

/** Describes a failed call of a batch handler to `onError`. The fields of a record are those of the call's first. */
export interface FailedBatchAttempt<Value = unknown, Key = unknown>
  extends Omit<FailedAttempt<Value, Key>, 'action'> {
  /** What follows: another attempt, smaller batches, a dead letter, or the end of the worker. The last two concern one record. */
  readonly action: 'retry' | 'split' | 'dead-letter' | 'stop'
  /** The number of records that failed together. */
  readonly recordsCount: number
}

const WORKER_RETRY_OPTIONS = {
  /** Maximum handler calls per record, including the first. 1 to 1,000,000, default 3. */
  attempts: RETRY_OPTIONS.attempts,
  /** The wait before the first retry. It doubles each time, plus up to 20% jitter. At most `'1h'`, default `'100ms'`. */
  backoff: durationOption({ min: 0, max: '1h', fallback: '100ms' }),
  /** The longest wait between attempts, before jitter. At most `'1h'`, default `'30s'`, or `backoff` if that is longer. */
  maxBackoff: durationOption({ min: 0, max: '1h', fallback: '30s' }),
} as const

/** How a worker retries a record whose handler throws. */
export type WorkerRetryOptions = OptionsInput<typeof WORKER_RETRY_OPTIONS>

const EXACTLY_ONCE_OPTIONS = {
  /**
   * The timeout of a transaction, which covers only the writing of finished output. A worker that is killed during one holds up its
   * successor and the consumers of its output for this long. `'1s'` to `'1h'`, default `'10s'`, which grows on a slow cluster.
   */
  timeout: durationOption({ min: '1s', max: '1h', fallback: '10s' }),
  /** The compression of the output: `'none'`, `'gzip'`, `'snappy'`, `'lz4'` or `'zstd'`. Default `'none'`. */
  compression: choiceOption(COMPRESSION_TYPES, 'none'),
  /** An id for this one worker. With it, a restart aborts the predecessor's open transaction at once. Default: a generated id. */
  transactionalId: TRANSACTION_OPTIONS.transactionalId,
} as const

/** How a worker with `exactlyOnce` runs its transactions. All are optional. */
export interface ExactlyOnceOptions extends OptionsInput<typeof EXACTLY_ONCE_OPTIONS> {}

/** The commit interval is shorter than a plain worker's, because the output is invisible until its commit. */
const EXACTLY_ONCE_GROUP_OPTIONS: Readonly<typeof GROUP_OPTIONS> = {
  ...GROUP_OPTIONS,
  autoCommitIntervalMs: { ...GROUP_OPTIONS.autoCommitIntervalMs, fallback: { value: 100 } },
}

/** Options that the worker sets itself, or that need calls which it does not offer. */
const NOT_NESTED = [
  'group',
  'topics',
  'from',
  'signal',
  'revokeTimeout',
  'revokeTimeoutMs',
  'maxBufferedBytes',
  'autoCommit',
  'reuseBuffers',
] as const

export const WORKER_OPTIONS = {
  /** Where a group without committed offsets starts: `'beginning'`, `'end'`, a `Date` or `{ last: n }`. Default `'beginning'`. */
  from: customOption<StartPosition>({
    fallback: 'beginning',
    allowed: '"beginning", "end", a Date, an offset or { last: n }',
    check: isStartPosition,
  }),
  /** Maximum concurrent handlers. Records with the same key run in order; keyless ones may not. 1 to 10,000, default 1. */
  concurrency: RUN_OPTIONS.concurrency,
  /** How to retry when the handler throws, such as `{ attempts: 5, backoff: '1s' }`. Default: no retries. */
  retry: customOption<WorkerRetryOptions>({
    fallback: { attempts: 1 },
    allowed: 'an object such as { attempts: 5, backoff: "1s" }',
    check: (value) => typeof value === 'object' && value !== null,
  }),
  /**
   * Where a record goes after its last attempt: with `true` to `dlq.<topic>.<group>`, or to the topic with this name. The worker
   * creates that topic if it is missing, and also a retry topic, from which it reads replayed records. Default false: the worker
   * stops at such a record.
   */
  deadLetter: customOption<boolean | string>({
    fallback: false,
    allowed: 'true, false or the name of a topic',
    check: (value) => typeof value === 'boolean' || typeof value === 'string',
  }),
  /**
   * Gives the handler a `tx`, and commits what it sends with it, the dead letters and the offsets in one transaction. That happens
   * every `consumer.autoCommitInterval`, which then defaults to `'100ms'`. Default false.
   */
  exactlyOnce: customOption<boolean | ExactlyOnceOptions>({
    fallback: false,
    allowed: 'true, false or an object such as { timeout: "10s" }',
    check: (value) => typeof value === 'boolean' || (typeof value === 'object' && value !== null),
  }),
  /** Whether `retry` also applies to a record that cannot be decoded, which a newer worker may understand. Default false. */
  retryDecodeErrors: booleanOption(false),
  /**
   * Called for a record that cannot be decoded, which is then skipped unless the callback throws. It cannot be combined with
   * `retryDecodeErrors`. Default: none, so the record becomes a dead letter or stops the worker.
   */
  onDecodeError: callbackOption<(error: VltavaError, record: ConsumerRecord) => unknown>(),
  onError: callbackOption<(error: unknown, failure: FailedAttempt) => unknown>(),
  /**
   * How long `close()` and rebalances wait for running handlers. After that their `signal` aborts, and their records are delivered
   * again. At most `'1h'`, default `'30s'`.
   */
  shutdownTimeout: durationOption({ min: 0, max: '1h', fallback: '30s' }),
  /** The limit for fetched and unfinished records in memory. `'64KiB'` to `'1GiB'`, default `'16MiB'`. */
  maxBuffered: sizeOption({ min: '64KiB', max: '1GiB', fallback: '16MiB' }),
  /** How many records of a partition may be read ahead of its oldest unfinished one. 1 to 10,000, default 1,000. */
  maxAheadRecords: RUN_OPTIONS.maxAheadRecords,
  /** Aborting it closes the worker. Default: none. */
  signal: SIGNAL_OPTION,
  /** Other options of `client.consumer({ group })`, such as `{ waitForTopics: true, autoCommitInterval: '1s' }`. Default: none. */
  consumer: nestedOptions<WithDurations<Omit<GroupConsumerOptions, (typeof NOT_NESTED)[number]>>>(NOT_NESTED),
} as const

/** The options of `topic.consume()`. All are optional. */
export type WorkerOptions<Value = unknown, Key = unknown> = Omit<
  OptionsInput<typeof WORKER_OPTIONS>,
  'onError'
> & {
  /** Awaited after every failed attempt, with what the handler threw or a DECODE_FAILED error. Its own errors are logged. */
  readonly onError?: ((error: unknown, failure: FailedAttempt<Value, Key>) => unknown) | null | undefined
}

/** The options of `topic.consume()` with which the handler gets a `tx`. */
export interface ExactlyOnceWorkerOptions<Value = unknown, Key = unknown> extends WorkerOptions<Value, Key> {
  /** `true`, or the options of the worker's transactions. */
  readonly exactlyOnce: true | ExactlyOnceOptions
}

const BATCH_OPTIONS = {
  /** Maximum records in a batch. The worker does not wait for a batch to fill. 1 to 100,000, default 1,000. */
  maxRecords: integerOption({ min: 1, max: 100_000, fallback: 1_000 }),
  /** Maximum uncompressed size of a batch's keys, values and headers. A larger record comes alone. At most `'1GiB'`, default `'1MiB'`. */
  maxSize: sizeOption({ min: 1, max: '1GiB', fallback: '1MiB' }),
  /** Maximum concurrent handlers, each for another partition. 1 to 10,000, default 1. */
  concurrency: WORKER_OPTIONS.concurrency,
} as const

/** The options of `topic.consumeBatches()`. All are optional. */
export type BatchWorkerOptions<Value = unknown, Key = unknown> = OptionsInput<typeof BATCH_OPTIONS> &
  Omit<WorkerOptions, 'concurrency' | 'maxAheadRecords' | 'onError'> & {
    /** Awaited after every failed call, with what the handler threw or a DECODE_FAILED error. Its own errors are logged. */
    readonly onError?:
      | ((error: unknown, failure: FailedBatchAttempt<Value, Key>) => unknown)
      | null
      | undefined
  }

/** The options of `topic.consumeBatches()` with which the handler gets a `tx`. */
export interface ExactlyOnceBatchWorkerOptions<Value = unknown, Key = unknown>
  extends BatchWorkerOptions<Value, Key> {
  /** `true`, or the options of the worker's transactions. */
  readonly exactlyOnce: true | ExactlyOnceOptions
}

export interface ResolvedWorkerOptions {
  readonly topic: string
  readonly group: string
  readonly consumer: ResolvedGroupOptions
  readonly run: RunOptions
  readonly attempts: number
  readonly retryDecodeErrors: boolean
  /** null without the option `deadLetter`. */
  readonly failureTopics: FailureTopics | null
  readonly onDecodeError: NonNullable<WorkerOptions['onDecodeError']> | null
  readonly onError: NonNullable<WorkerOptions['onError']> | null
}

export function resolveWorkerOptions(
  topic: string,
  group: string,
  given: WorkerOptions,
): ResolvedWorkerOptions {
  requireGroupName(group, 'consume')
  const options = resolveOptions(WORKER_OPTIONS, given, 'consume')
  return translateWorkerOptions('consume', topic, group, options)
}

export function resolveBatchOptions(topic: string, group: string, given: object): ResolvedWorkerOptions {
  requireGroupName(group, 'consumeBatches')
  if ((given as WorkerOptions | null)?.maxAheadRecords !== undefined) {
    const detail = `consumeBatches: maxAheadRecords does not apply, because a partition has one batch at a time. Set maxRecords instead.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const { maxAheadRecords: _, ...shared } = WORKER_OPTIONS
  const { maxRecords, maxSize, ...options } = resolveOptions(
    { ...shared, ...BATCH_OPTIONS },
    given,
    'consumeBatches',
  )
  const resolved = translateWorkerOptions('consumeBatches', topic, group, { ...options, maxAheadRecords: 1 })
  if (resolved.consumer.causal) {
    const detail = `consumeBatches: consumer.causal orders single records between partitions, which batches cannot. Use consume(), or leave it out.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const batchLimits = { maxRecords, maxBytes: toBytes(maxSize) }
  return { ...resolved, consumer: { ...resolved.consumer, batchLimits } }
}

function translateWorkerOptions(
  call: string,
  topic: string,
  group: string,
  options: ResolvedOptions<typeof WORKER_OPTIONS>,
): ResolvedWorkerOptions {
  const { from, concurrency, maxAheadRecords, onDecodeError, onError, signal } = options
  if (onDecodeError !== null && options.retryDecodeErrors) {
    const detail = `${call}: onDecodeError skips the records that retryDecodeErrors would retry. Leave one of the two out.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const { attempts, backoff, maxBackoff } = resolveOptions(
    WORKER_RETRY_OPTIONS,
    options.retry,
    `${call}: retry`,
  )
  const failureTopics = resolveFailureTopics(call, topic, group, options.deadLetter)
  const retryTopics = failureTopics === null ? [] : [failureTopics.retry]
  const exactlyOnce = resolveExactlyOnce(options.exactlyOnce, options.consumer.isolation, call)
  const consumerTable = exactlyOnce === null ? GROUP_OPTIONS : EXACTLY_ONCE_GROUP_OPTIONS
  const consumer = resolveGroupOptions({
    ...resolveWithDurations(consumerTable, options.consumer, 'consumer'),
    group,
    topics: [topic, ...retryTopics],
    from,
    signal,
    revokeTimeoutMs: toMs(options.shutdownTimeout),
    maxBufferedBytes: toBytes(options.maxBuffered),
  })
  const retry = {
    attempts,
    backoffMs: toMs(backoff),
    backoffMaxMs: toMs(maxBackoff),
    deadLetterTopic: failureTopics?.deadLetter ?? null,
  }
  return {
    topic,
    group,
    consumer: {
      ...consumer,
      topicsFromBeginning: retryTopics,
      isWorker: true,
      exactlyOnce,
      // To erase a key is to remove its records on request. The consumer calls this before it writes a dead letter, which must not copy
      // such a record. A record also counts as erased if that can no longer be ruled out, because an erasure marker (the record that
      // requests the removal) or the topic has been deleted since.
      isErased: async (context, record, id) =>
        (await isErased(context, topic, record)) || mayHaveLostMarker(context, record, id),
    },
    run: { concurrency, maxAheadRecords, retry },
    attempts,
    retryDecodeErrors: options.retryDecodeErrors,
    failureTopics,
    onDecodeError,
    onError,
  }
}

function resolveExactlyOnce(
  option: boolean | ExactlyOnceOptions,
  isolation: GroupConsumerOptions['isolation'],
  call: string,
): TransactionOptions | null {
  if (option === false) return null
  if (isolation === 'read_uncommitted') {
    const detail = `${call}: exactlyOnce cannot read with isolation "read_uncommitted", which delivers aborted records. Leave one of the two out.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const { timeout, compression, transactionalId } = resolveOptions(
    EXACTLY_ONCE_OPTIONS,
    option === true ? {} : option,
    `${call}: exactlyOnce`,
  )
  // Pass on only a timeout that the caller has set, because the default one grows on a slow cluster.
  const isTimeoutSet = option !== true && option.timeout !== undefined
  return { transactionalId, ...(isTimeoutSet && { timeoutMs: toMs(timeout) }), producer: { compression } }
}

export function requireGroupName(group: unknown, call: string): void {
  if (typeof group === 'string') return
  const detail = `${call}: the first argument must be the name of a group, got ${showValue(group)}.`
  throw new VltavaError('INVALID_ARGUMENT', detail)
}
