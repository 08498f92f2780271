// The group coordinator's core is a pure state machine. Each of its operations, such as a heartbeat or a commit, gets a
// `CoordinatorContext`. That supplies the time, the topics and the settings, and collects the effects for the broker to carry out. An
// operation that throws has changed nothing.
//
// The functions at the end convert between two forms of a set of partitions: a list by topic, and a set of keys, which are strings that
// each name one partition.
import { groupBy } from '../../base/collections.ts'
import type { VltavaError } from '../../model/errors.ts'
import {
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  partitionOfKey,
  type TopicId,
  type TopicName,
} from '../../model/ids.ts'
import type { GenerationMember, GroupRecord } from './group-records.ts'
import type { AssignedTopic } from './group-views.ts'

export interface CoordinatorContext {
  /** Monotonic clock. */
  readonly nowMs: number
  readonly wallMs: number
  readonly catalog: TopicCatalog
  readonly settings: EffectiveGroupSettings
  /** Bytes of memory left for new committed offsets and share partitions. Default: unlimited. */
  readonly freeOffsetBytes?: number
  /** Records to commit to __consumer_offsets before any response is sent. Any prefix of them replays to a valid group state. */
  readonly records: GroupRecord[]
  /** Ids of the members to ask for an immediate heartbeat. */
  readonly notified: string[]
  readonly removed: { readonly memberId: string; readonly reason: string }[]
  /** The responses to JoinGroup and SyncGroup requests that are due now, including those that have waited for other members. */
  readonly replies: JoinOrSyncReply[]
}

export function newCoordinatorContext(
  inputs: Omit<CoordinatorContext, 'records' | 'notified' | 'removed' | 'replies'>,
): CoordinatorContext {
  return { records: [], notified: [], removed: [], replies: [], ...inputs }
}

/** The coordinator's settings, overridden by the configs of the group. */
export interface EffectiveGroupSettings {
  readonly consumerMembersMax: number
  readonly classicMembersMax: number
  readonly assignmentIntervalMs: number
  readonly sessionTimeoutMs: number
  readonly disconnectGraceMs: number
  readonly failoverGraceMs: number
  /** Applies only to classic groups, as do `sessionTimeoutMinMs` and `sessionTimeoutMaxMs`. */
  readonly initialRebalanceDelayMs: number
  readonly sessionTimeoutMinMs: number
  readonly sessionTimeoutMaxMs: number
  readonly shareMembersMax: number
  readonly shareSessionTimeoutMs: number
  readonly shareHeartbeatIntervalMs: number
  readonly shareAssignmentIntervalMs: number
}

/** The cluster's topics. Never older than a previous coordinator's view, so an unknown topic id means a deleted topic. */
export interface TopicCatalog {
  byName(name: TopicName): TopicInfo | null
  byId(topicId: TopicId): TopicInfo | null
  /**
   * The topics that restores from a backup are about to create. A group gets its progress in such a topic before the topic exists, and must
   * not mistake it for progress in a deleted topic.
   */
  readonly restoring: ReadonlyMap<TopicId, TopicName>
  /** The number of forced recoveries that the cluster has had. Default 0. */
  readonly recoveryCount?: number
}

export interface TopicIdentity {
  readonly name: TopicName
  readonly topicId: TopicId
}

export interface TopicInfo extends TopicIdentity {
  readonly partitions: readonly PartitionInfo[]
  /** The reason why the topic cannot be the dead-letter topic of a queue; null or absent if it can. */
  readonly deadLettersRefusal?: string | null
}

export interface PartitionInfo {
  readonly key: PartitionKey
  readonly racks: readonly string[]
}

/** JoinGroup and SyncGroup wait for other members, so each has an id that gets exactly one reply, now or later. */
export type RequestId = number

export interface JoinOrSyncReply {
  readonly requestId: RequestId
  readonly outcome: JoinResult | SyncResult | VltavaError
}

export interface JoinResult {
  readonly generation: number
  readonly protocol: string
  readonly leaderId: string
  readonly skipAssignment: boolean
  readonly members: readonly GenerationMember[]
}

export interface SyncResult {
  readonly protocolType: string
  readonly protocol: string
  readonly assignment: Uint8Array
}

export type PartitionSet = readonly {
  readonly topicId: TopicId
  readonly partitions: readonly PartitionIndex[]
}[]

export function toKeys(set: PartitionSet): ReadonlySet<PartitionKey> {
  const keys = new Set<PartitionKey>()
  for (const { topicId, partitions } of set)
    for (const partition of partitions) keys.add(partitionKey(topicId, partition))
  return keys
}

export function toPartitionSet(keys: Iterable<PartitionKey>): PartitionSet {
  const topics = groupBy(Array.from(keys, partitionOfKey), ({ topicId }) => topicId)
  return Array.from(topics, ([topicId, partitions]) => ({
    topicId,
    partitions: partitions.map(({ partition }) => partition).sort((a, b) => a - b),
  }))
}

/** Adds the names of the topics, and leaves out those that no longer exist. */
export function toAssignedTopics(
  keys: Iterable<PartitionKey>,
  catalog: TopicCatalog,
): readonly AssignedTopic[] {
  return toPartitionSet(keys).flatMap(({ topicId, partitions }) => {
    const topic = catalog.byId(topicId)
    return topic === null ? [] : [{ topic: topic.name, topicId, partitions }]
  })
}
