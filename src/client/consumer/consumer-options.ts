import { isRegExp } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { isStartPositions, START_POSITION_HINT, type StartPositions } from '../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type Option,
  type OptionsInput,
  type ResolvedOptions,
  requireObject,
  requireTopicName,
  resolveOptions,
} from '../common/options.ts'
import { tokenOption } from '../common/token.ts'
import { readFromOption } from '../reads/replica-choice.ts'
import type { TokenPositions } from '../reads/token-positions.ts'

const MIB = 1024 * 1024

/**
 * Passed to `onProblem`. Either a partition has been unreadable for longer than `problemAfterMs` (the consumer keeps retrying),
 * or, with the error DEPENDENCY_NOT_MET, a causal consumer is delivering a record without its dependency.
 */
export interface ConsumerProblem {
  readonly topic: string
  readonly partition: PartitionIndex
  /** The latest error. */
  readonly error: VltavaError
  /** Milliseconds that the partition has been failing, or that the record has waited. */
  readonly forMs: number
  /** Set only if the error is DEPENDENCY_NOT_MET: the offset of the record that is delivered without its dependency. */
  readonly offset?: Offset
}

const isPartitions = (value: unknown): boolean =>
  value === null ||
  (Array.isArray(value) &&
    value.length > 0 &&
    new Set(value).size === value.length &&
    value.every(isNonNegativeInteger))

export function callbackOption<Callback>(): Option<Callback | null> {
  const check = (value: unknown): boolean => value === null || typeof value === 'function'
  return customOption({ fallback: null, allowed: 'a function or null', check })
}

export const CONSUMER_OPTIONS = {
  /** The partitions to read. Default: those that `from` names; if it names none, all of them, including any added later. */
  partitions: customOption<readonly PartitionIndex[] | null>({
    fallback: null,
    allowed: 'a list of different partition numbers from 0, or null for all',
    check: isPartitions,
  }),
  /** Where to start, resolved on first use. Partitions added later start at their beginning. Default `'end'`, as in Kafka. */
  from: customOption<StartPositions>({
    fallback: 'end',
    allowed: START_POSITION_HINT,
    check: isStartPositions,
  }),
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
   * What to do when the position is outside the log (retention deleted the records, or the log was truncated):
   * - `'none'` (default): fail the partition with OFFSET_OUT_OF_RANGE.
   * - `'earliest'`: continue at the log start offset.
   * - `'latest'`: continue at the high watermark.
   *
   * If the log lost records that were already consumed, `'none'` fails the partition with LOG_TRUNCATED, and the other two rewind
   * to the point of divergence. Kafka's `auto.offset.reset`, whose default (latest) skips records silently.
   */
  autoOffsetReset: choiceOption(['none', 'earliest', 'latest'], 'none'),
  /**
   * Milliseconds to keep retrying and refreshing metadata when a leader reports an offset beyond its log end and the position has
   * no leader epoch. A deposed leader would report the same, so set this longer than a failover takes (the brokers' session
   * timeout). 0 to 300,000, default 5,000.
   */
  verifyOutOfRangeMs: integerOption({ min: 0, max: 300_000, fallback: 5_000 }),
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
   * Maximum milliseconds that a broker waits for `minBytes`. With the default `minBytes`, new records are returned at once
   * regardless. Kafka's `fetch.max.wait.ms`. 0 to 300,000, default 500.
   */
  maxWaitMs: integerOption({ min: 0, max: 300_000, fallback: 500 }),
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
  /** Milliseconds that a partition may keep failing before it is reported as a problem. 100 to 3,600,000, default 10,000. */
  problemAfterMs: integerOption({ min: 100, max: 3_600_000, fallback: 10_000 }),
  /**
   * Called every `problemAfterMs` while a partition is unreadable, and before a causal consumer delivers a record out of order.
   * Must not throw. Default: none; `health()` reports the same.
   */
  onProblem: callbackOption<(problem: ConsumerProblem) => void>(),
  /** Aborting it closes the consumer; a running loop then ends without an error. Default: none. */
  signal: SIGNAL_OPTION,
} as const

const CONSUMER_SIGNATURE = { call: 'consumer', required: ['topic'] } as const

/** Options of a single-topic consumer. Only `topic` is required. */
export type ConsumerOptions = OptionsInput<typeof CONSUMER_OPTIONS> & { readonly topic: string }
export type ResolvedConsumerOptions = ResolvedOptions<typeof CONSUMER_OPTIONS> & { readonly topic: string }
export type FetchOptions = Omit<ResolvedOptions<typeof CONSUMER_OPTIONS>, 'partitions' | 'from'>

/** What the client passes to the constructor of a Consumer or GroupConsumer. */
export interface ConsumerSetup<Options, Instance> {
  readonly options: Options
  readonly session: TokenPositions | null
  readonly onClosed: (consumer: Instance) => void
}

export function resolveConsumerOptions(given: ConsumerOptions): ResolvedConsumerOptions {
  const { topic, ...rest } = requireObject(given, CONSUMER_SIGNATURE)
  if (isRegExp(topic)) {
    const detail = `consumer: option "topic" takes one name. For a pattern, write topics: ${String(topic)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  // Unlike producers, consumers may use internal topics.
  if (!requireTopicName(topic, 'consumer').startsWith('__')) checkTopicName(topic)
  return { topic, ...resolveOptions(CONSUMER_OPTIONS, rest, CONSUMER_SIGNATURE) }
}
