// The consumer options that `vltava/client/reader` has too. They have their own file so that its browser bundle omits the other options.
import type { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { ISOLATION_LEVELS } from '../../model/transactions.ts'
import { isStartPositions, START_POSITION_HINT, type StartPositions } from '../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  callbackOption,
  choiceOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
} from '../common/options.ts'
import { KEYS_OPTION } from '../reads/key-filter.ts'

/**
 * Passed to `onProblem`. Either a partition has been unreadable for longer than `problemAfterMs` (the consumer keeps retrying),
 * or, with the error DEPENDENCY_NOT_MET, a causal consumer is delivering a record without its dependency.
 */
export interface ConsumerProblem {
  /** The name of the topic. */
  readonly topic: string
  /** The number of the partition, from 0. */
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

export const ISOLATION_OPTION = choiceOption(ISOLATION_LEVELS, 'read_committed')

export const BASIC_CONSUMER_OPTIONS = {
  /** The partitions to read. Default: those that `from` names; if it names none, all of them, including any added later. */
  partitions: customOption<readonly PartitionIndex[] | null>({
    fallback: null,
    allowed: 'a list of different partition numbers from 0, or null for all',
    check: isPartitions,
  }),
  /**
   * Delivers only the records with one of these 1 to 64 keys, each text or bytes; the brokers filter them. It cannot be combined
   * with `causal` or `from: { last }`. Default: all records.
   */
  keys: KEYS_OPTION,
  /** Where to start, resolved on first use. Partitions added later start at their beginning. Default `'end'`, as in Kafka. */
  from: customOption<StartPositions>({
    fallback: 'end',
    allowed: START_POSITION_HINT,
    check: isStartPositions,
  }),
  /**
   * Which records of transactions to deliver. Kafka's `isolation.level`.
   * - `'read_committed'` (default): only those of committed transactions. Reading waits at the first record of an open one.
   * - `'read_uncommitted'`: also those of open and aborted transactions.
   */
  isolation: ISOLATION_OPTION,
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
   * Maximum milliseconds that a broker waits for `minBytes`. With the default `minBytes`, new records are returned at once
   * regardless. Kafka's `fetch.max.wait.ms`. 0 to 300,000, default 500, or 10,000 with `keys`.
   */
  maxWaitMs: integerOption({ min: 0, max: 300_000, fallback: 500 }),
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
