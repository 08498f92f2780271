// The group coordinator's core is a pure state machine. Each of its operations, such as a heartbeat or a commit, gets a
// `CoordinatorContext`. That supplies the time, the topics and the settings, and collects the effects for the shell to carry out. An
// operation that throws has changed nothing.
import type { PartitionKey, TopicId, TopicName } from '../../model/ids.ts'
import type { JoinOrSyncReply } from './classic-requests.ts'
import type { GroupRecord } from './group-records.ts'

export interface PartitionInfo {
  readonly key: PartitionKey
  readonly racks: readonly string[]
}

export interface TopicInfo {
  readonly topicId: TopicId
  readonly name: TopicName
  readonly partitions: readonly PartitionInfo[]
  /** The reason why the topic cannot be the dead-letter topic of a queue; null or absent if it can. */
  readonly deadLettersRefusal?: string | null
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
