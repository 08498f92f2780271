// The options of a GroupConsumer, with their defaults and checks. Typed workers run on the same consumer, and set a few more.
import { isRegExp } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, checkGroupId, GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import { checkTopicName, isInternalTopicName } from '../../model/topic-name.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { isStartPosition, type StartPosition } from '../cluster/start-position.ts'
import {
  booleanOption,
  callbackOption,
  choiceOption,
  customOption,
  integerOption,
  type OptionsInput,
  type ResolvedOptions,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { ConsumerRecord, TopicPartition } from '../common/records.ts'
import { CONSUMER_OPTIONS } from '../consumer/consumer-options.ts'
import type { BatchLimits } from '../consumer/record-delivery.ts'
import type { TransactionOptions } from '../transactions/transaction.ts'
import type { TopicPosition } from './owned-partition.ts'

/** The reason a consumer is stalled. */
export interface Stall {
  /**
   * - `handler`: your code has not finished a record.
   * - `not-reading`: records are buffered, but no loop or `run` is reading them.
   * - `topic`: a topic is missing, or the topics cannot be listed to match a pattern.
   * - `partition`: a partition cannot be read.
   * - `coordinator`: joining the group or committing is failing.
   */
  readonly reason: 'handler' | 'not-reading' | 'topic' | 'partition' | 'coordinator'
  /** A human-readable description. */
  readonly detail: string
  /** If `reason` is `'handler'`: the record that your code has not finished, or the first record of the unfinished batch. */
  readonly record: (TopicPartition & { readonly offset: Offset }) | null
}

const isInstanceId = (value: unknown): boolean =>
  typeof value === 'string' &&
  value.length <= GROUP_NAME_MAX_CHARACTERS &&
  GROUP_NAME_PATTERN.regex.test(value)

const MEMBER_OPTIONS = {
  /**
   * Enables static membership: after the member closes or dies, its partitions are reserved for one session timeout for a
   * consumer with the same id. Kafka's `group.instance.id`. Default: none.
   */
  instanceId: customOption<string | null>({
    fallback: null,
    allowed: `${GROUP_NAME_PATTERN.meaning}, or null`,
    check: (value) => value === null || isInstanceId(value),
  }),
  /**
   * `'uniform'` spreads all partitions evenly; `'range'` gives a member the same partition numbers in each topic. The group uses
   * the assignor that most members prefer, or `'uniform'` if none has a preference. Default: no preference.
   */
  assignor: choiceOption([...ASSIGNORS, null], null),
  /** Commits processed offsets without calls to `commit()`. A start other than the beginning is always committed. Default true. */
  autoCommit: booleanOption(true),
  /** Milliseconds from processing a record to its commit. Kafka's `auto.commit.interval.ms`. 1 to 3,600,000, default 200. */
  autoCommitIntervalMs: integerOption({ min: 1, max: 3_600_000, fallback: 200 }),
  /** Called with the offsets whose commit the coordinator has acknowledged. Must not throw. */
  onCommitted: callbackOption<(positions: readonly TopicPosition[]) => unknown>(),
} as const

const { partitions: _partitions, keys: _keys, ...FETCH_OPTIONS } = CONSUMER_OPTIONS

export const GROUP_OPTIONS = {
  /** The group id. Default: none; the consumer then reads all partitions and commits no offsets. */
  group: customOption<string | null>({
    fallback: null,
    allowed: 'text or null',
    check: (value) => value === null || typeof value === 'string',
  }),
  ...MEMBER_OPTIONS,
  ...FETCH_OPTIONS,
  /**
   * Where to start in a topic without committed offsets. Partitions created later start at their beginning. So do the topics that
   * match a pattern, except those that match when the group first starts. Default `'beginning'`, or `'end'` without `group`.
   */
  from: customOption<StartPosition>({
    fallback: 'beginning',
    allowed:
      '"beginning", "end", an offset, a Date from 1970 on, { last: n } or { timestampMs: t }; for single partitions call seek in onAssigned',
    check: isStartPosition,
  }),
  /** Waits for a missing topic and reads the other topics meanwhile. Default false: reading throws. */
  waitForTopics: booleanOption(false),
  /**
   * Milliseconds to wait for in-flight records when a partition is revoked; `onRevoked` and `onAssigned` each get the same time.
   * After that, the next owner reprocesses the unfinished records. 0 to 3,600,000, default 30,000.
   */
  revokeTimeoutMs: integerOption({ min: 0, max: 3_600_000, fallback: 30_000 }),
  /** Awaited before the first record of new partitions; may call `seek`. If it throws or times out, the consumer fails. */
  onAssigned: callbackOption<(partitions: readonly TopicPartition[]) => unknown>(),
  /**
   * Awaited after the last record of revoked partitions and before their final commit, also on `close`. If it throws or times
   * out, that commit is skipped; an error also fails the consumer. `isLost`: another member may already own the partitions.
   */
  onRevoked:
    callbackOption<(partitions: readonly TopicPartition[], how: { readonly isLost: boolean }) => unknown>(),
  /** Called every `problemAfterMs` while `health()` reports a stall. Must not throw. */
  onStalled: callbackOption<(stall: Stall) => unknown>(),
} as const

const CONSUMER_SIGNATURE = { call: 'consumer', required: ['topics'] } as const

/** Options of a multi-topic or group consumer. Only `topics` is required. */
export type GroupConsumerOptions = OptionsInput<typeof GROUP_OPTIONS> & {
  /**
   * The topics to read: a pattern, or a list of names and patterns; at most 1,000 topics in all. A matching topic that is created
   * later is read from its beginning, and a deleted one is dropped. Patterns never select internal topics, topics that the client
   * may not read, or the `deadLetterTopic` of `run`.
   */
  readonly topics: RegExp | readonly (string | RegExp)[]
}
export type ResolvedGroupOptions = ResolvedOptions<typeof GROUP_OPTIONS> & {
  /** The topics that were given by name. */
  readonly topics: readonly string[]
  readonly topicPatterns: readonly RegExp[]
  /** Not a public option: the topics that start at their beginning without committed offsets, regardless of `from`. */
  readonly topicsFromBeginning: readonly string[]
  /** Not a public option: whether a typed worker runs the consumer, so that errors name the worker's options. */
  readonly isWorker: boolean
  /**
   * Not a public option: a worker's check whether a record may have been erased, so that it writes no dead letter of such a record. The
   * promise rejects if that cannot be found out now.
   */
  readonly isErased:
    | ((client: ClientContext, record: ConsumerRecord, topicId: TopicId) => Promise<boolean>)
    | null
  /** Not a public option: the transactions of a worker with `exactlyOnce`. */
  readonly exactlyOnce: TransactionOptions | null
  /** Not a public option: set if the worker's handler takes batches. */
  readonly batchLimits: BatchLimits | null
}

export function resolveGroupOptions(given: GroupConsumerOptions): ResolvedGroupOptions {
  const { topics: givenTopics, ...rest } = given
  if ('keys' in rest) {
    const detail =
      'consumer: option "keys" needs one "topic" and no group, whose commits would skip the records of all other keys.'
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const selectors = isRegExp(givenTopics) ? [givenTopics] : givenTopics
  if (!isTopics(selectors)) {
    const hint = 'topic' in given ? ` Write topics: [${showValue(given.topic)}] in place of topic.` : ''
    const detail = `consumer: option "topics" must be a list of 1 to ${TOPICS_PER_GROUP_MAX} names or RegExps, or one RegExp, got ${showValue(givenTopics)}.${hint}`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  const topics = selectors.filter((one) => typeof one === 'string')
  // Matching writes to `lastIndex`, so use copies of the caller's objects.
  const topicPatterns = selectors.filter(isRegExp).map((pattern) => new RegExp(pattern))
  for (const topic of topics) if (!isInternalTopicName(topic)) checkTopicName(topic)
  const options = resolveOptions(GROUP_OPTIONS, rest, CONSUMER_SIGNATURE)
  const [memberOption] =
    Object.entries(rest).find(([name, value]) => name in MEMBER_OPTIONS && value !== undefined) ?? []
  if (options.group !== null) checkGroupId(options.group)
  else if (memberOption !== undefined)
    throw new VltavaError('INVALID_ARGUMENT', `consumer: option "${memberOption}" needs the option "group".`)
  return {
    ...options,
    // Without a group nothing is committed, so a start at the beginning would repeat the whole topic at every start.
    from: options.group === null ? (rest.from ?? 'end') : options.from,
    topics: [...new Set(topics)],
    topicPatterns,
    topicsFromBeginning: [],
    isWorker: false,
    isErased: null,
    exactlyOnce: null,
    batchLimits: null,
  }
}

function isTopics(value: unknown): boolean {
  if (!Array.isArray(value) || value.length === 0 || value.length > TOPICS_PER_GROUP_MAX) return false
  return value.every((topic) => typeof topic === 'string' || isRegExp(topic))
}
