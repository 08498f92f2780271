import { VltavaError } from '../../model/errors.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { customOption, type Given, integerOption, type Resolved, resolveOptions } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'

export interface HandlerContext {
  /** From 1. Another consumer that gets the record counts anew. */
  readonly attempt: number
  /** Aborts when the consumer gives up the partition before the record is finished. The next owner then repeats it. */
  readonly signal: AbortSignal
}

/** A record is processed when its handler returns, or when the promise that it returns resolves. */
export type RecordHandler = (record: ConsumerRecord, context: HandlerContext) => unknown

const RETRY_OPTIONS = {
  /** Calls of the handler for one record, the first included. 1 to 1,000,000, default 3. */
  attempts: integerOption({ min: 1, max: 1_000_000, fallback: 3 }),
  /** Milliseconds before the second attempt. The pause doubles, and chance adds up to a fifth. 0 to 3,600,000, default 100. */
  backoffMs: integerOption({ min: 0, max: 3_600_000, fallback: 100 }),
  /** Milliseconds at which the doubling ends. 0 to 3,600,000, default 30,000. */
  backoffMaxMs: integerOption({ min: 0, max: 3_600_000, fallback: 30_000 }),
  /** The topic that gets the record after its last attempt; it must exist when `run` starts. Default: none; `run` rejects then. */
  deadLetterTopic: customOption<string | null>({
    fallback: null,
    allowed: 'the name of a topic, or null',
    check: (value) => value === null || typeof value === 'string',
  }),
} as const

export type RetryOptions = Given<typeof RETRY_OPTIONS>
export type ResolvedRetryOptions = Resolved<typeof RETRY_OPTIONS>

const RUN_OPTIONS = {
  /** Handlers at a time. Records of one key keep their order; records without a key have none above 1. 1 to 10,000, default 1. */
  concurrency: integerOption({ min: 1, max: 10_000, fallback: 1 }),
  /** Records that a partition may take from its oldest unfinished one on; a crash repeats them. 1 to 10,000, default 1,000. */
  maxAheadRecords: integerOption({ min: 1, max: 10_000, fallback: 1_000 }),
  /** The reaction to a handler that throws. Default: one attempt. */
  retry: customOption<RetryOptions>({
    fallback: { attempts: 1 },
    allowed: 'an object such as { attempts: 3, backoffMs: 100, deadLetterTopic: "failed" }',
    check: (value) => typeof value === 'object' && value !== null,
  }),
} as const

export type RunOptions = Given<typeof RUN_OPTIONS>
export type ResolvedRunOptions = Omit<Resolved<typeof RUN_OPTIONS>, 'retry'> & {
  readonly retry: ResolvedRetryOptions
}

/** @param topics the topics that the consumer reads. @throws VltavaError INVALID_ARGUMENT, INVALID_TOPIC */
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
