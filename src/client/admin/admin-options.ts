import type { RequestOf } from '../../formats/protocol/api.ts'
import type { changeReplicaRole } from '../../formats/protocol/replica-role.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { WAIT_FOR_QUEUES } from '../../model/queues/queue-retention.ts'
import type { OffsetSpec } from '../cluster/start-position.ts'
import { SIGNAL_OPTION } from '../common/abort.ts'
import {
  booleanOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type OptionsInput,
  type ResolvedOptions,
  requireNonNegativeInteger,
  requireObject,
  requireTopicName,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { TopicPartition } from '../common/records.ts'
import { ISOLATION_OPTION } from '../reads/isolation-option.ts'

const INT32_MIN = -(2 ** 31)
const INT32_MAX = 2 ** 31 - 1

export const TIMEOUT_MIN_MS = 100

export const TIMEOUT_OPTIONS = {
  /** Timeout including retries. 100 to 300,000 ms, default 30,000. */
  timeoutMs: integerOption({ min: TIMEOUT_MIN_MS, max: 300_000, fallback: 30_000 }),
  /** Aborts the call and stops its retries. It rejects with ABORTED, which is `definite` unless a change was already sent. */
  signal: SIGNAL_OPTION,
} as const

/** The options that every admin call takes. */
export type TimeoutOptions = OptionsInput<typeof TIMEOUT_OPTIONS>

export const CREATE_PARTITIONS_OPTIONS = {
  /** Adds the partitions even if a queue with `orderByKey` has unfinished keyed jobs, which later jobs can then overtake. Default false. */
  allowReordering: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.createPartitions`. */
export type CreatePartitionsOptions = OptionsInput<typeof CREATE_PARTITIONS_OPTIONS>

export function resolveTimeoutOptions(
  input: TimeoutOptions,
  call: string,
): ResolvedOptions<typeof TIMEOUT_OPTIONS> {
  return resolveOptions(TIMEOUT_OPTIONS, input, call)
}

const isConfigMap = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  Object.values(value).every((text) => typeof text === 'string')

export const CREATE_TOPIC_OPTIONS = {
  /** The number of partitions, 1 to 10,000. Default 1. */
  partitions: integerOption({ min: INT32_MIN, max: INT32_MAX, fallback: 1 }),
  /**
   * Replicas per partition, at most one per broker. Default (null): the cluster's `default.replication.factor`. If that is not set: 3,
   * or the number of brokers if there are fewer.
   */
  replicationFactor: customOption<number | null>({
    fallback: null,
    allowed: `an integer from ${INT32_MIN} to ${INT32_MAX}, or null`,
    check: (value) =>
      value === null ||
      (Number.isInteger(value) && (value as number) >= INT32_MIN && (value as number) <= INT32_MAX),
  }),
  /** Asynchronous replicas per partition, in addition to the replication factor. Default 0. */
  observers: integerOption({ min: 0, max: INT32_MAX, fallback: 0 }),
  /**
   * Makes retention wait for the topic's queues, so that it deletes no unfinished job. Sets `retention.wait.for.queues`, and excludes
   * compaction. With `ifNotExists`, an existing topic without that config fails with INVALID_CONFIG. Default false.
   */
  queue: booleanOption(false),
  /**
   * Indexes keys and ids, for `get`, `update`, `ifVersion` and `id`. Sets `key.index`, which cannot be turned off, and excludes tiering and
   * added partitions. With `ifNotExists`, an existing topic without the index fails with INVALID_CONFIG. Default false.
   */
  keyIndex: booleanOption(false),
  /** Returns an existing topic of this name as it is. Fails with INVALID_CONFIG if it deletes records that `configs` would keep. Default false. */
  ifNotExists: booleanOption(false),
  /** Topic configs by their Kafka names, such as `{ 'segment.bytes': '67108864' }`. Default: none. */
  configs: customOption<Readonly<Record<string, string>>>({
    fallback: {},
    allowed: 'an object of text values',
    check: isConfigMap,
  }),
  ...TIMEOUT_OPTIONS,
} as const

const CREATE_TOPIC_SIGNATURE = { call: 'createTopic', required: ['name'] } as const

/** The options of `admin.createTopic`. Only `name` is required. */
export type CreateTopicOptions = OptionsInput<typeof CREATE_TOPIC_OPTIONS> & {
  /** The name of the topic: 1 to 249 of the characters a-z A-Z 0-9 . _ and -. */
  readonly name: string
}

export function resolveCreateTopic(input: CreateTopicOptions) {
  const { name, ...rest } = requireObject(input, CREATE_TOPIC_SIGNATURE)
  if (typeof name !== 'string') {
    throw new VltavaError('INVALID_ARGUMENT', `createTopic: the name must be text, got ${showValue(name)}.`)
  }
  const topic = { name, ...resolveOptions(CREATE_TOPIC_OPTIONS, rest, CREATE_TOPIC_SIGNATURE) }
  const configs = { ...topic.configs }
  for (const [option, config] of [
    ['queue', WAIT_FOR_QUEUES],
    ['keyIndex', KEY_INDEX],
  ] as const) {
    if (!topic[option]) continue
    if (config in configs)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `createTopic: the option ${option} already sets "${config}". Remove it from the configs.`,
      )
    configs[config] = 'true'
  }
  return { ...topic, configs }
}

const LIST_TOPICS_OPTIONS = {
  /** Whether to list the internal topics `__consumer_offsets` and `__transaction_state` too. Default false. */
  internal: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.listTopics`. */
export type ListTopicsOptions = OptionsInput<typeof LIST_TOPICS_OPTIONS>

export function resolveListTopics(input: ListTopicsOptions) {
  return resolveOptions(LIST_TOPICS_OPTIONS, input, 'listTopics')
}

/**
 * Which replica to elect. `preferred`: the first of each partition. `replica`: the given in-sync one. `unclean`: for a leaderless
 * partition, one that may lack acknowledged records (with `replica` null, the live one with the most recent log).
 */
export type LeaderElection =
  | { readonly kind: 'preferred' }
  | { readonly kind: 'replica'; readonly replica: NodeId }
  | { readonly kind: 'unclean'; readonly replica: NodeId | null }

const isLeaderElection = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return false
  const { kind, replica } = value as { readonly kind?: unknown; readonly replica?: unknown }
  if (kind === 'preferred') return true
  return isNonNegativeInteger(replica)
    ? kind === 'replica' || kind === 'unclean'
    : kind === 'unclean' && replica === null
}

const partitionsOption = customOption<readonly PartitionIndex[] | null>({
  fallback: null,
  allowed: 'a list of partition numbers from 0, or null for all',
  check: (value) => value === null || (Array.isArray(value) && value.every(isNonNegativeInteger)),
})

const ELECT_LEADERS_OPTIONS = {
  /** Which replica to elect. Default `{ kind: 'preferred' }`. */
  election: customOption<LeaderElection>({
    fallback: { kind: 'preferred' },
    allowed:
      '{ kind: "preferred" }, { kind: "replica", replica } or { kind: "unclean", replica } with a broker id or null',
    check: isLeaderElection,
  }),
  /** The partitions to elect leaders for. Default (null): all. */
  partitions: partitionsOption,
  ...TIMEOUT_OPTIONS,
} as const

const ELECT_LEADERS_SIGNATURE = { call: 'electLeaders', required: ['topic'] } as const

/** The options of `admin.electLeaders`. Only `topic` is required. */
export type ElectLeadersOptions = OptionsInput<typeof ELECT_LEADERS_OPTIONS> & {
  /** The topic whose leaders to elect. */
  readonly topic: string
}

export function resolveElectLeaders(input: ElectLeadersOptions) {
  const { topic, ...rest } = requireObject(input, ELECT_LEADERS_SIGNATURE)
  requireTopicName(topic, 'electLeaders')
  return { topic, ...resolveOptions(ELECT_LEADERS_OPTIONS, rest, ELECT_LEADERS_SIGNATURE) }
}

const PLAN_UNCLEAN_ELECTIONS_OPTIONS = {
  /** The topic to plan for. Default (null): the offline partitions of all topics, including internal ones. */
  topic: customOption<string | null>({
    fallback: null,
    allowed: 'the name of a topic, or null for all',
    check: (value) => value === null || typeof value === 'string',
  }),
  /** Only these partitions of `topic`. Default (null): all. The plan of one that has a leader has the error ELECTION_NOT_NEEDED. */
  partitions: partitionsOption,
  /** The replica to elect. Default (null): the live one with the most recent log. */
  replica: customOption<NodeId | null>({
    fallback: null,
    allowed: 'a broker id, or null',
    check: (value) => value === null || isNonNegativeInteger(value),
  }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.planUncleanElections`. */
export type PlanUncleanElectionsOptions = OptionsInput<typeof PLAN_UNCLEAN_ELECTIONS_OPTIONS>

export function resolvePlanUncleanElections(input: PlanUncleanElectionsOptions) {
  const options = resolveOptions(PLAN_UNCLEAN_ELECTIONS_OPTIONS, input, 'planUncleanElections')
  if (options.topic !== null) requireTopicName(options.topic, 'planUncleanElections')
  else if (options.partitions !== null)
    throw new VltavaError('INVALID_ARGUMENT', 'planUncleanElections: partitions needs a topic.')
  return options
}

/** `'beginning'`: the log start offset. `'end'`: where consumers stop. `{ timestampMs }`: the first record at or after it. */
export type OffsetAt = 'beginning' | 'end' | { readonly timestampMs: number }

const isOffsetAt = (value: unknown): boolean => {
  if (value === 'beginning' || value === 'end') return true
  if (typeof value !== 'object' || value === null) return false
  return isNonNegativeInteger((value as { readonly timestampMs?: unknown }).timestampMs)
}

const LIST_OFFSETS_OPTIONS = {
  /** Which offset to look up. Default `'end'`. */
  at: customOption<OffsetAt>({
    fallback: 'end',
    allowed: '"beginning", "end" or { timestampMs: t }',
    check: isOffsetAt,
  }),
  /** With the default `'read_committed'`, the end and `highWatermark` stop before the oldest open transaction. */
  isolation: ISOLATION_OPTION,
  /** The partitions to query. Default (null): all. */
  partitions: partitionsOption,
  ...TIMEOUT_OPTIONS,
} as const

const LIST_OFFSETS_SIGNATURE = { call: 'listOffsets', required: ['topic'] } as const

/** The options of `admin.listOffsets`. Only `topic` is required. */
export type ListOffsetsOptions = OptionsInput<typeof LIST_OFFSETS_OPTIONS> & {
  /** The topic whose offsets to look up. */
  readonly topic: string
}

export function resolveListOffsets(input: ListOffsetsOptions) {
  const { topic, ...rest } = requireObject(input, LIST_OFFSETS_SIGNATURE)
  requireTopicName(topic, 'listOffsets')
  return { topic, ...resolveOptions(LIST_OFFSETS_OPTIONS, rest, LIST_OFFSETS_SIGNATURE) }
}

const READ_METADATA_LOG_OPTIONS = {
  /** The first metadata offset to read. Default 0: the start of the log. */
  fromOffset: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 0 }),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `admin.readMetadataLog`. */
export type ReadMetadataLogOptions = OptionsInput<typeof READ_METADATA_LOG_OPTIONS>

export function resolveReadMetadataLog(input: ReadMetadataLogOptions) {
  return resolveOptions(READ_METADATA_LOG_OPTIONS, input, 'readMetadataLog')
}

/** The options of `admin.deleteRecords`. */
export interface DeleteRecordsOptions extends TimeoutOptions, TopicPartition {
  /** The first offset to keep, at most the last stable offset; `'end'` deletes all records before any open transaction. */
  readonly before: Offset | 'end'
}

const DELETE_RECORDS_SIGNATURE = {
  call: 'deleteRecords',
  required: ['topic', 'partition', 'before'],
} as const

export function resolveDeleteRecords(input: DeleteRecordsOptions) {
  const { topic, partition, before, ...rest } = requireObject(input, DELETE_RECORDS_SIGNATURE)
  requireTopicName(topic, 'deleteRecords')
  requireNonNegativeInteger(partition, 'deleteRecords: the partition')
  if (before !== 'end' && !isNonNegativeInteger(before)) {
    const detail = `deleteRecords: before must be an offset from 0, or "end", got ${showValue(before)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  return { topic, partition, before, ...resolveOptions(TIMEOUT_OPTIONS, rest, DELETE_RECORDS_SIGNATURE) }
}

/** The options of `admin.promoteReplica` and `admin.demoteReplica`. */
export interface ReplicaRoleOptions extends TimeoutOptions, TopicPartition {
  /** The broker that hosts the replica. */
  readonly broker: NodeId
}

type ReplicaRoleRequest = RequestOf<typeof changeReplicaRole>

export function resolveReplicaRole(
  input: ReplicaRoleOptions,
  role: ReplicaRoleRequest['role'],
  call: string,
): Omit<ReplicaRoleRequest, 'timeoutMs'> & TimeoutOptions {
  const { topic, partition, broker, ...rest } = requireObject(input, call)
  requireTopicName(topic, call)
  requireNonNegativeInteger(partition, `${call}: the partition`)
  requireNonNegativeInteger(broker, `${call}: the broker`)
  return { topic, partition, brokerId: broker, role, ...resolveTimeoutOptions(rest, call) }
}

export function offsetSpecAt(at: OffsetAt): OffsetSpec {
  if (at === 'beginning') return { type: 'earliest' }
  if (at === 'end') return { type: 'latest' }
  return { type: 'timestamp', timestampMs: at.timestampMs }
}
