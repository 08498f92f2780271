// The options of `topic.consumeBatches()`: those of `topic.consume()`, and the size of a batch.
import { VltavaError } from '../../../model/errors.ts'
import { integerOption, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { sizeOption, toBytes } from '../../common/unit-options.ts'
import {
  type ExactlyOnceOptions,
  type FailedAttempt,
  type ResolvedWorkerOptions,
  requireGroupName,
  translateWorkerOptions,
  WORKER_OPTIONS,
  type WorkerOptions,
} from './worker-options.ts'

const CALL = 'consumeBatches'

/** Describes a failed call of a batch handler to `onError`. The fields of a record are those of the call's first. */
export interface FailedBatchAttempt<Value = unknown, Key = unknown>
  extends Omit<FailedAttempt<Value, Key>, 'action'> {
  /** What follows: another attempt, smaller batches, a dead letter, or the end of the worker. The last two concern one record. */
  readonly action: 'retry' | 'split' | 'dead-letter' | 'stop'
  /** The number of records that failed together. */
  readonly recordsCount: number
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

export function resolveBatchOptions(topic: string, group: string, given: object): ResolvedWorkerOptions {
  requireGroupName(group, CALL)
  if ((given as WorkerOptions | null)?.maxAheadRecords !== undefined) {
    const detail = `${CALL}: maxAheadRecords does not apply, because a partition has one batch at a time. Set maxRecords instead.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const { maxAheadRecords: _, ...shared } = WORKER_OPTIONS
  const { maxRecords, maxSize, ...options } = resolveOptions({ ...shared, ...BATCH_OPTIONS }, given, CALL)
  const resolved = translateWorkerOptions({ call: CALL, topic, group }, { ...options, maxAheadRecords: 1 })
  if (resolved.consumer.causal) {
    const detail = `${CALL}: consumer.causal orders single records between partitions, which batches cannot. Use consume(), or leave it out.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const batchLimits = { maxRecords, maxBytes: toBytes(maxSize) }
  return { ...resolved, consumer: { ...resolved.consumer, batchLimits } }
}
