// The options of the admin calls, with their checks.
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import type { RequestOf } from '../../protocol/api.ts'
import type { changeReplicaRole } from '../../protocol/replica-role.ts'
import type { OffsetSpec } from '../cluster/start-position.ts'
import {
  booleanOption,
  customOption,
  type Given,
  integerOption,
  isNatural,
  objectGiven,
  requireNatural,
  resolveOptions,
  showValue,
  topicGiven,
} from '../common/options.ts'

const INT32_MIN = -(2 ** 31)
const INT32_MAX = 2 ** 31 - 1

/** Milliseconds one admin call may take, all attempts included. */
const timeoutMs = integerOption({ min: 100, max: 300_000, fallback: 30_000 })

const isConfigs = (value: unknown): boolean =>
  typeof value === 'object' &&
  value !== null &&
  Object.values(value).every((text) => typeof text === 'string')

const CREATE_TOPIC_OPTIONS = {
  /** How many partitions. The cluster allows 1 to 10,000. Default 1. */
  partitions: integerOption({ min: INT32_MIN, max: INT32_MAX, fallback: 1 }),
  /** Replicas of each partition, at most one for each broker. Default (null): 3, or the number of brokers if less. */
  replicationFactor: customOption<number | null>({
    fallback: null,
    allowed: `an integer from ${INT32_MIN} to ${INT32_MAX}, or null`,
    check: (value) =>
      value === null ||
      (Number.isInteger(value) && (value as number) >= INT32_MIN && (value as number) <= INT32_MAX),
  }),
  /** Asynchronous replicas of each partition, beside those of the replication factor. Default 0. */
  observers: integerOption({ min: 0, max: INT32_MAX, fallback: 0 }),
  /**
   * Whether to accept an existing topic of this name, whatever its partitions and settings; the call then returns that one.
   * Default false: TOPIC_ALREADY_EXISTS.
   */
  ifNotExists: booleanOption(false),
  /** Settings of the topic by Kafka's names, such as `{ 'segment.bytes': '67108864' }`. Default: none. */
  configs: customOption<Readonly<Record<string, string>>>({
    fallback: {},
    allowed: 'an object of text values',
    check: isConfigs,
  }),
  /** Milliseconds for the whole call. 100 to 300,000, default 30,000. */
  timeoutMs,
} as const

const CREATE_TOPIC = { call: 'createTopic', required: ['name'] } as const

export type CreateTopicOptions = Given<typeof CREATE_TOPIC_OPTIONS> & {
  /** 1 to 249 of the characters a-z A-Z 0-9 . _ and -. */
  readonly name: string
}

export function resolveCreateTopic(given: CreateTopicOptions) {
  const { name, ...rest } = objectGiven(given, CREATE_TOPIC)
  if (typeof name !== 'string') {
    throw new VltavaError('INVALID_ARGUMENT', `createTopic: the name must be text, got ${showValue(name)}.`)
  }
  return { name, ...resolveOptions(CREATE_TOPIC_OPTIONS, rest, CREATE_TOPIC) }
}

export const TIMEOUT_OPTIONS = { timeoutMs } as const

export type TimeoutOptions = Given<typeof TIMEOUT_OPTIONS>

/** @param call names the call in errors. */
export function resolveTimeoutMs(given: TimeoutOptions, call: string): number {
  return resolveOptions(TIMEOUT_OPTIONS, given, call).timeoutMs
}

const LIST_TOPICS_OPTIONS = {
  /** Whether to list the internal topic `__consumer_offsets` too. Default false. */
  internal: booleanOption(false),
  timeoutMs,
} as const

export type ListTopicsOptions = Given<typeof LIST_TOPICS_OPTIONS>

export function resolveListTopics(given: ListTopicsOptions) {
  return resolveOptions(LIST_TOPICS_OPTIONS, given, 'listTopics')
}

/**
 * The replica to elect: the first one of each partition, one that is in sync, or, for a partition without a leader, one that may
 * lack acknowledged records (`replica` null: the first that is alive).
 */
export type LeaderElection =
  | { readonly kind: 'preferred' }
  | { readonly kind: 'replica'; readonly replica: NodeId }
  | { readonly kind: 'unclean'; readonly replica: NodeId | null }

const isElection = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null) return false
  const { kind, replica } = value as { readonly kind?: unknown; readonly replica?: unknown }
  if (kind === 'preferred') return true
  return isNatural(replica)
    ? kind === 'replica' || kind === 'unclean'
    : kind === 'unclean' && replica === null
}

/** The partitions of a topic that a call is about; null: all. */
const somePartitions = customOption<readonly PartitionIndex[] | null>({
  fallback: null,
  allowed: 'a list of partition numbers from 0, or null for all',
  check: (value) => value === null || (Array.isArray(value) && value.every(isNatural)),
})

const ELECT_LEADERS_OPTIONS = {
  election: customOption<LeaderElection>({
    fallback: { kind: 'preferred' },
    allowed:
      '{ kind: "preferred" }, { kind: "replica", replica } or { kind: "unclean", replica } with a broker id or null',
    check: isElection,
  }),
  /** Which partitions. Default (null): all. */
  partitions: somePartitions,
  /** Milliseconds for the whole call. 100 to 300,000, default 30,000. */
  timeoutMs,
} as const

const ELECT_LEADERS = { call: 'electLeaders', required: ['topic'] } as const

export type ElectLeadersOptions = Given<typeof ELECT_LEADERS_OPTIONS> & { readonly topic: string }

export function resolveElectLeaders(given: ElectLeadersOptions) {
  const { topic, ...rest } = objectGiven(given, ELECT_LEADERS)
  topicGiven(topic, 'electLeaders')
  return { topic, ...resolveOptions(ELECT_LEADERS_OPTIONS, rest, ELECT_LEADERS) }
}

/** `'beginning'`: the log start offset. `'end'`: the high watermark. A time: the first record at or after it. */
export type OffsetAt = 'beginning' | 'end' | { readonly timestampMs: number }

const isOffsetAt = (value: unknown): boolean => {
  if (value === 'beginning' || value === 'end') return true
  if (typeof value !== 'object' || value === null) return false
  return isNatural((value as { readonly timestampMs?: unknown }).timestampMs)
}

const LIST_OFFSETS_OPTIONS = {
  at: customOption<OffsetAt>({
    fallback: 'end',
    allowed: '"beginning", "end" or { timestampMs: t }',
    check: isOffsetAt,
  }),
  /** Which partitions. Default (null): all. */
  partitions: somePartitions,
  /** Milliseconds for the whole call. 100 to 300,000, default 30,000. */
  timeoutMs,
} as const

const LIST_OFFSETS = { call: 'listOffsets', required: ['topic'] } as const

export type ListOffsetsOptions = Given<typeof LIST_OFFSETS_OPTIONS> & { readonly topic: string }

export function resolveListOffsets(given: ListOffsetsOptions) {
  const { topic, ...rest } = objectGiven(given, LIST_OFFSETS)
  topicGiven(topic, 'listOffsets')
  return { topic, ...resolveOptions(LIST_OFFSETS_OPTIONS, rest, LIST_OFFSETS) }
}

const READ_METADATA_LOG_OPTIONS = {
  /** The first metadata offset wanted. Default 0: from the start of the log on. */
  fromOffset: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 0 }),
  /** Milliseconds for the whole call. 100 to 300,000, default 30,000. */
  timeoutMs,
} as const

export type ReadMetadataLogOptions = Given<typeof READ_METADATA_LOG_OPTIONS>

export function resolveReadMetadataLog(given: ReadMetadataLogOptions) {
  return resolveOptions(READ_METADATA_LOG_OPTIONS, given, 'readMetadataLog')
}

export type DeleteRecordsOptions = TimeoutOptions & {
  readonly topic: string
  readonly partition: PartitionIndex
  /** The first offset to keep, at most the high watermark; `'end'` deletes all committed records. */
  readonly before: Offset | 'end'
}

const DELETE_RECORDS = { call: 'deleteRecords', required: ['topic', 'partition', 'before'] } as const

export function resolveDeleteRecords(given: DeleteRecordsOptions) {
  const { topic, partition, before, ...rest } = objectGiven(given, DELETE_RECORDS)
  topicGiven(topic, 'deleteRecords')
  requireNatural(partition, 'deleteRecords: the partition')
  if (before !== 'end' && !isNatural(before)) {
    const detail = `deleteRecords: before must be an offset from 0, or "end", got ${showValue(before)}.`
    throw new VltavaError('INVALID_ARGUMENT', detail)
  }
  return { topic, partition, before, ...resolveOptions(TIMEOUT_OPTIONS, rest, DELETE_RECORDS) }
}

export interface ReplicaRoleOptions {
  readonly topic: string
  readonly partition: PartitionIndex
  /** The broker that hosts the replica. */
  readonly broker: NodeId
  /** Milliseconds for the whole call. 100 to 300,000, default 30,000. */
  readonly timeoutMs?: number
}

type RoleRequest = RequestOf<typeof changeReplicaRole>

export function resolveReplicaRole(given: ReplicaRoleOptions, role: RoleRequest['role']): RoleRequest {
  const call = role === 'voter' ? 'promoteReplica' : 'demoteReplica'
  const { topic, partition, broker, ...rest } = objectGiven(given, call)
  topicGiven(topic, call)
  requireNatural(partition, `${call}: the partition`)
  requireNatural(broker, `${call}: the broker`)
  return { topic, partition, brokerId: broker, role, timeoutMs: resolveTimeoutMs(rest, call) }
}

export function specOf(at: OffsetAt): OffsetSpec {
  if (at === 'beginning') return { type: 'earliest' }
  if (at === 'end') return { type: 'latest' }
  return { type: 'timestamp', timestampMs: at.timestampMs }
}
