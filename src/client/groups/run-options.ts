// The options of `consumer.run()`, the context that its handler gets with each record, and the rule for retrying a failed call.
import { VltavaError } from '../../model/errors.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import {
  customOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
} from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { WorkerTransaction } from '../transactions/transaction.ts'
import type { HandlerTaskBatch } from './handler-task-batch.ts'
import { isPermanentFailure } from './permanent-error.ts'

/** The second argument of the handler of `consumer.run()`. */
export interface HandlerContext {
  /** The attempt number, from 1. It restarts if the record moves to another consumer. */
  readonly attempt: number
  /** Aborts if the consumer loses the partition before the record is finished. The next owner then reprocesses it. */
  readonly signal: AbortSignal
}

/** What a typed worker and its consumer share about one call. */
export interface WorkerHandlerContext extends HandlerContext {
  /** Set by the worker once it has decoded the record. */
  decoded?: { readonly key: unknown; readonly value: unknown } | undefined
  /** With `exactlyOnce`: runs the attempt, and makes its sends the record's output. Rejects if one of them fails. */
  collectOutput?: (attempt: (tx: WorkerTransaction) => unknown) => Promise<void>
  /** For a batch worker: the records of this call. The handler's first argument is the first of them. */
  batch?: HandlerTaskBatch
  /** Whether the call has a record of an earlier call that failed. That record has waited in memory, and may be erased by now. */
  isRetry?: boolean
  /** Whether no retry follows if this call fails. */
  readonly isFinal?: boolean
}

/** Processes one record. The record counts as processed when the handler returns or its promise resolves. */
export type RecordHandler = (record: ConsumerRecord, context: HandlerContext) => unknown

export const RETRY_OPTIONS = {
  /** Maximum handler calls per record, including the first. 1 to 1,000,000, default 3. */
  attempts: integerOption({ min: 1, max: 1_000_000, fallback: 3 }),
  /** Milliseconds before the first retry; doubles each time, plus up to 20% jitter. 0 to 3,600,000, default 100. */
  backoffMs: integerOption({ min: 0, max: 3_600_000, fallback: 100 }),
  /** Maximum backoff in milliseconds, before jitter. 0 to 3,600,000, default 30,000. */
  backoffMaxMs: integerOption({ min: 0, max: 3_600_000, fallback: 30_000 }),
  /** Receives a record after its last attempt fails; must exist when `run` starts. Default: none, so `run` rejects instead. */
  deadLetterTopic: customOption<string | null>({
    fallback: null,
    allowed: 'the name of a topic, or null',
    check: (value) => value === null || typeof value === 'string',
  }),
} as const

/** How `consumer.run()` retries a record whose handler throws. */
export type RetryOptions = OptionsInput<typeof RETRY_OPTIONS>
type ResolvedRetryOptions = ResolvedOptions<typeof RETRY_OPTIONS>

export const RUN_OPTIONS = {
  /** Maximum concurrent handlers. Records with the same key run in order; keyless ones may not. 1 to 10,000, default 1. */
  concurrency: integerOption({ min: 1, max: 10_000, fallback: 1 }),
  /**
   * How many records of a partition may be read ahead of its oldest unfinished record; after a crash they are processed again. 1
   * to 10,000, default 1,000.
   */
  maxAheadRecords: integerOption({ min: 1, max: 10_000, fallback: 1_000 }),
  /** What to do when the handler throws. Default: no retries. */
  retry: customOption<RetryOptions>({
    fallback: { attempts: 1 },
    allowed: 'an object such as { attempts: 3, backoffMs: 100, deadLetterTopic: "failed" }',
    check: (value) => typeof value === 'object' && value !== null,
  }),
} as const

/** The options of `consumer.run()`. All are optional. */
export type RunOptions = OptionsInput<typeof RUN_OPTIONS>
export type ResolvedRunOptions = Omit<ResolvedOptions<typeof RUN_OPTIONS>, 'retry'> & {
  readonly retry: ResolvedRetryOptions
}

/** @param topics the topics that the consumer reads. */
export function resolveRunOptions(given: RunOptions, topics: readonly string[]): ResolvedRunOptions {
  const options = resolveOptions(RUN_OPTIONS, given, 'run')
  const retry = resolveOptions(RETRY_OPTIONS, options.retry, 'run: retry')
  const { deadLetterTopic } = retry
  if (deadLetterTopic !== null) checkTopicName(deadLetterTopic)
  if (deadLetterTopic !== null && topics.includes(deadLetterTopic)) {
    const detail = `run: the consumer reads "${deadLetterTopic}", so a dead letter would circle for ever. Choose another deadLetterTopic.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  return { ...options, retry }
}

export function isRetried(thrown: unknown, attempt: number, attempts: number): boolean {
  return attempt < attempts && !isPermanentFailure(thrown)
}

/** What follows a failed call. A batch that gets no more retries is split, so only a record that has failed alone is given up. */
export function stepAfterFailure(
  thrown: unknown,
  attempt: number,
  batch: HandlerTaskBatch | null,
  attempts: number,
): 'retry' | 'split' | 'give-up' {
  if (isRetried(thrown, attempt, attempts) && batch?.mayRetry !== false) return 'retry'
  return batch !== null && batch.count > 1 ? 'split' : 'give-up'
}
