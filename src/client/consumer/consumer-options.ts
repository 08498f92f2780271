// The options of a single-topic consumer, with their defaults and checks. A group consumer has most of them too.
import { isRegExp } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import { checkTopicName, isInternalTopicName } from '../../model/topic-name.ts'
import {
  booleanOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  requireTopicName,
  resolveOptions,
} from '../common/options.ts'
import { tokenOption } from '../common/token.ts'
import { FILTERED_MAX_WAIT_MS } from '../reads/key-filter.ts'
import { readFromOption } from '../reads/replica-choice.ts'
import { BASIC_CONSUMER_OPTIONS } from './basic-consumer-options.ts'

const MIB = 1024 * 1024

export const CONSUMER_OPTIONS = {
  ...BASIC_CONSUMER_OPTIONS,
  /**
   * Which replica to fetch from:
   * - `'leader'` (default).
   * - `'any'`: a random in-sync follower or observer, kept for each partition until it fails.
   * - `'nearest'`: such a replica in the client's `rack`.
   * - A broker id: that broker, for the partitions of which it is an in-sync follower or observer.
   *
   * A partition falls back to the leader if there is no such replica, or if it fails or lags. A replica serves only records that
   * it knows to be committed, so they may arrive slightly later than from the leader.
   */
  readFrom: readFromOption(),
  /**
   * A consistency token. A partition named in it is read only once the replica has the token's records; after 500 ms the consumer
   * falls back to the leader. So `from: { last: 1 }` is never older than the token. If a record of the token was lost, the
   * partition fails with TOKEN_TRUNCATED.
   */
  after: tokenOption(),
  /**
   * Delivers a record that has `dependsOn` only after its dependencies, provided this consumer reads their partitions. The
   * record's partition waits meanwhile. `onProblem` is called if the consumer gives up waiting. Default false.
   */
  causal: booleanOption(false),
  /** With `causal`: milliseconds to wait for a dependency whose partition makes no progress. 0 to 3,600,000, default 10,000. */
  causalWaitMs: integerOption({ min: 0, max: 3_600_000, fallback: 10_000 }),
  /**
   * Maximum bytes of fetched data to buffer. Fetching pauses at this limit, so it bounds the consumer's memory, except that a
   * single larger batch is still fetched. Batches are buffered compressed; the one being read also counts with its decompressed
   * size. 65,536 to 1,073,741,824, default 16,777,216.
   */
  maxBufferedBytes: integerOption({ min: 65_536, max: 1024 * MIB, fallback: 16 * MIB }),
  /**
   * Lets a `for await` loop read new responses into the memory of earlier ones, which saves most garbage collection. Keys, values
   * and header values are then valid only until the loop requests the next record or batch. Ignored by `run`. Default false.
   */
  reuseBuffers: booleanOption(false),
  /** Maximum bytes per fetch; lowered on a slow link. Kafka's `fetch.max.bytes`. 1,024 to 16,777,216, default 16,777,216. */
  maxBytes: integerOption({ min: 1024, max: FETCH_RESPONSE_MAX_BYTES, fallback: FETCH_RESPONSE_MAX_BYTES }),
  /**
   * Maximum bytes per partition in a fetch response; a larger batch is returned on its own. Kafka's `max.partition.fetch.bytes`.
   * 1,024 to 16,777,216, default 1,048,576.
   */
  maxPartitionBytes: integerOption({ min: 1024, max: FETCH_RESPONSE_MAX_BYTES, fallback: MIB }),
  /** Bytes that a broker waits for before it responds to a fetch. Kafka's `fetch.min.bytes`. 0 to 16,777,216, default 1. */
  minBytes: integerOption({ min: 0, max: FETCH_RESPONSE_MAX_BYTES, fallback: 1 }),
  /**
   * Milliseconds to wait for a response, on top of `maxWaitMs`; at most 5,000 for a topic of which the broker leads none of the
   * requested partitions. Time in which a slow link is transferring data does not count. Kafka's `request.timeout.ms`. 100 to
   * 300,000, default 30,000.
   */
  requestTimeoutMs: integerOption({ min: 100, max: 300_000, fallback: 30_000 }),
  /** Milliseconds before the first retry; doubles with each further failure. 1 to 60,000, default 50. */
  retryBackoffMs: integerOption({ min: 1, max: 60_000, fallback: 50 }),
  /** Maximum backoff between retries, in milliseconds. 1 to 60,000, default 1,000. */
  retryBackoffMaxMs: integerOption({ min: 1, max: 60_000, fallback: 1_000 }),
} as const

const CONSUMER_SIGNATURE = { call: 'consumer', required: ['topic'] } as const

/** Options of a single-topic consumer. Only `topic` is required. */
export type ConsumerOptions = OptionsInput<typeof CONSUMER_OPTIONS> & {
  /** The topic to read. */
  readonly topic: string
}
export type ResolvedConsumerOptions = ResolvedOptions<typeof CONSUMER_OPTIONS> & { readonly topic: string }
export type FetchOptions = Omit<ResolvedOptions<typeof CONSUMER_OPTIONS>, 'partitions' | 'from' | 'keys'>

export function resolveConsumerOptions(given: ConsumerOptions): ResolvedConsumerOptions {
  const { topic, ...rest } = requireObject(given, CONSUMER_SIGNATURE)
  if (isRegExp(topic)) {
    const detail = `consumer: option "topic" takes one name. For a pattern, write topics: ${String(topic)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  // Unlike producers, consumers may use internal topics.
  if (!isInternalTopicName(requireTopicName(topic, 'consumer'))) checkTopicName(topic)
  const options = { topic, ...resolveOptions(CONSUMER_OPTIONS, rest, CONSUMER_SIGNATURE) }
  return options.keys === undefined
    ? options
    : { ...options, maxWaitMs: rest.maxWaitMs ?? FILTERED_MAX_WAIT_MS }
}
