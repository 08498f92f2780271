import { VltavaError } from '../../model/errors.ts'
import { ASSIGNORS, checkGroupId, GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import type { Offset } from '../../model/ids.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import { checkTopicName } from '../../model/topic-name.ts'
import { isStartPosition, type StartPosition } from '../cluster/start-position.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  type Given,
  integerOption,
  type Option,
  type Resolved,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import { CONSUMER_OPTIONS } from '../consumer/consumer-options.ts'
import type { TopicPartition, TopicPosition } from './held-partition.ts'

/** Why a consumer does not get on. */
export interface Stall {
  /**
   * `handler`: your code has not finished a record. `not-reading`: records wait, and neither a loop nor `run` takes them.
   * `topic`: a topic is missing. `partition`: one cannot be read. `coordinator`: joining or committing fails.
   */
  readonly reason: 'handler' | 'not-reading' | 'topic' | 'partition' | 'coordinator'
  /** A sentence for a log. */
  readonly detail: string
  /** With `handler`: the record, or the first one of the batch. */
  readonly record: (TopicPartition & { readonly offset: Offset }) | null
}

function callbackOption<Arguments extends readonly unknown[]>(): Option<
  ((...given: Arguments) => unknown) | null
> {
  return customOption({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  })
}

const isInstanceId = (value: unknown): boolean =>
  typeof value === 'string' &&
  value.length <= GROUP_NAME_MAX_CHARACTERS &&
  GROUP_NAME_PATTERN.regex.test(value)

/** They mean nothing without a group. */
const MEMBER_OPTIONS = {
  /**
   * Makes the member static: after it closed or died, its partitions wait one session timeout for a consumer with the same
   * id. Kafka's `group.instance.id`. Default: none.
   */
  instanceId: customOption<string | null>({
    fallback: null,
    allowed: `${GROUP_NAME_PATTERN.meaning}, or null`,
    check: (value) => value === null || isInstanceId(value),
  }),
  /**
   * `'uniform'` spreads all partitions evenly; `'range'` gives a member the same partition numbers of each topic. The wish
   * of most members counts. Default: no wish, and `'uniform'` if no member has one.
   */
  assignor: choiceOption([...ASSIGNORS, null], null),
  /** Whether processed positions are committed without `commit()`. The start of a new group is stored anyway. Default true. */
  autoCommit: booleanOption(true),
  /** Milliseconds from a processed record to its commit. Kafka's `auto.commit.interval.ms`. 1 to 3,600,000, default 200. */
  autoCommitIntervalMs: integerOption({ min: 1, max: 3_600_000, fallback: 200 }),
  /** Called with the positions that the coordinator has acknowledged. It must not throw. */
  onCommitted: callbackOption<[positions: readonly TopicPosition[]]>(),
  /**
   * Called when the group has started at the end of non-empty partitions, because it is new or its committed offsets have
   * expired. The client also logs a warning. It must not throw.
   */
  onStartedAtEnd: callbackOption<[positions: readonly TopicPosition[]]>(),
} as const

const { partitions: _partitions, ...FETCH_OPTIONS } = CONSUMER_OPTIONS

const GROUP_OPTIONS = {
  /** The name of the group. Default: none; the consumer then reads all partitions and stores no position. */
  group: customOption<string | null>({
    fallback: null,
    allowed: 'text or null',
    check: (value) => value === null || typeof value === 'string',
  }),
  ...MEMBER_OPTIONS,
  ...FETCH_OPTIONS,
  /**
   * Where to start in a topic for which the group has no position. Partitions and topics that are made later start at their
   * beginning. Default `'end'`.
   */
  from: customOption<StartPosition>({
    fallback: 'end',
    allowed:
      '"beginning", "end", an offset, { last: n } or { timestampMs: t }; for single partitions call seek in onAssigned',
    check: isStartPosition,
  }),
  /** Whether the consumer waits for a missing topic, and reads the others meanwhile. Default false: reading throws. */
  waitForTopics: booleanOption(false),
  /**
   * Milliseconds for the work in progress when a partition is given up, and as many for `onRevoked` and for `onAssigned`.
   * After them the next owner repeats the unfinished records. 0 to 3,600,000, default 30,000.
   */
  revokeTimeoutMs: integerOption({ min: 0, max: 3_600_000, fallback: 30_000 }),
  /** Awaited before the first record of new partitions; it may `seek`. If it throws or is late, the consumer ends. */
  onAssigned: callbackOption<[partitions: readonly TopicPartition[]]>(),
  /**
   * Awaited after the last record of partitions and before their last commit, also at `close`. If it throws or is late, that
   * commit is left out; an error also ends the consumer. `isLost`: another member may have them already.
   */
  onRevoked: callbackOption<[partitions: readonly TopicPartition[], how: { readonly isLost: boolean }]>(),
  /** Called every `problemAfterMs` while `health()` tells a stall. It must not throw. */
  onStalled: callbackOption<[stall: Stall]>(),
} as const

const CONSUMER = { call: 'consumer', required: ['topics'] } as const

/** The topics of a consumer, its group, and how it reads. Only `topics` is required. */
export type GroupConsumerOptions = Given<typeof GROUP_OPTIONS> & { readonly topics: readonly string[] }
export type ResolvedGroupOptions = Resolved<typeof GROUP_OPTIONS> & { readonly topics: readonly string[] }

/** @throws VltavaError INVALID_ARGUMENT that names the option and what is allowed; INVALID_TOPIC, INVALID_GROUP_ID */
export function resolveGroupOptions(given: GroupConsumerOptions): ResolvedGroupOptions {
  const { topics, ...rest } = given
  if (!isTopics(topics)) {
    const hint = 'topic' in given ? ` Write topics: [${showValue(given.topic)}] in place of topic.` : ''
    const detail = `consumer: option "topics" must be a list of 1 to ${TOPICS_PER_GROUP_MAX} names, got ${showValue(topics)}.${hint}`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  for (const topic of topics) if (!topic.startsWith('__')) checkTopicName(topic)
  const options = resolveOptions(GROUP_OPTIONS, rest, CONSUMER)
  const [ofMember] =
    Object.entries(rest).find(([name, value]) => name in MEMBER_OPTIONS && value !== undefined) ?? []
  if (options.group !== null) checkGroupId(options.group)
  else if (ofMember !== undefined)
    throw new VltavaError('INVALID_ARGUMENT', `consumer: option "${ofMember}" needs the option "group".`)
  return { ...options, topics: [...new Set(topics)] }
}

function isTopics(value: unknown): boolean {
  if (!Array.isArray(value) || value.length === 0 || value.length > TOPICS_PER_GROUP_MAX) return false
  return value.every((topic) => typeof topic === 'string')
}
