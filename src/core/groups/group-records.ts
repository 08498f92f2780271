// The types of the records that persist a group in `__consumer_offsets`. A consumer group has records for its committed offsets, its epoch,
// and its members with their assignments. A classic group, which uses JoinGroup and SyncGroup, has all its members in one record. A queue
// (a share group) has records for its epoch, members, topics and share partitions. Only the last value of each key matters, in any key
// order, so compaction is safe.
import type { AssignorName } from '../../model/group-names.ts'
import type {
  LeaderEpoch,
  Offset,
  PartitionIndex,
  PartitionKey,
  TopicId,
  TopicName,
  TopicPartition,
} from '../../model/ids.ts'
import type { QueueOptions, QueueProtocol, QueueStart } from '../../model/queues/queue-policy.ts'
import type { ShareState } from '../../model/queues/share-state.ts'

/** Any record of the topic: of a consumer group, of a queue, or of a group's progress in the topic of its replayed dead letters. */
export type GroupRecord = ConsumerGroupRecord | ShareRecord | RetryProgressRecord

/** A null value is a tombstone. */
export type ConsumerGroupRecord = { readonly groupId: string } & (
  | ({ readonly type: 'offset'; readonly value: CommittedOffset | null } & NamedPartition)
  | { readonly type: 'classic'; readonly value: ClassicGeneration | null }
  | { readonly type: 'epoch'; readonly value: number | null }
  | { readonly type: 'member'; readonly memberId: string; readonly value: MemberMetadata | null }
  | { readonly type: 'assignment'; readonly memberId: string; readonly value: CurrentAssignment | null }
)

/** A null value is a tombstone. The value of `share-group` is the group epoch. */
export type ShareRecord = { readonly groupId: string } & (
  | { readonly type: 'share-group'; readonly value: number | null }
  | { readonly type: 'share-member'; readonly memberId: string; readonly value: ShareMemberMetadata | null }
  | { readonly type: 'share-topic'; readonly topic: TopicName; readonly value: ShareTopic | null }
  | ({ readonly type: 'share-partition'; readonly value: StoredSharePartition | null } & TopicPartition)
  | ({ readonly type: 'share-patch'; readonly value: StoredSharePartition | null } & PatchSlot)
)

/**
 * The progress that a consumer group or a queue has left in a *retry topic*, through which its replayed dead letters reach it. A committed
 * offset is stored as a state that starts there.
 */
export interface RetryProgressRecord extends TopicPartition {
  readonly type: 'retry-progress'
  readonly groupId: string
  readonly value: ShareState | null
}

export function isShareRecord(record: GroupRecord): record is ShareRecord {
  return record.type.startsWith('share-')
}

export interface NamedPartition {
  readonly topic: TopicName
  readonly partition: PartitionIndex
}

export interface CommittedOffset {
  readonly topicId: TopicId
  /** May be negative: kafkajs resets a group with -1 and -2. Only Kafka clients see negative offsets. */
  readonly offset: Offset
  /** As the client sent it; -1 for none. */
  readonly leaderEpoch: LeaderEpoch
  /**
   * The partition's leader epoch at the time of the commit, which the coordinator adds if the client's `leaderEpoch` cannot be used to
   * detect lost records. Clients never see it. If a later epoch begins before the offset, the log has lost records, and the group rewinds.
   */
  readonly storedInEpoch?: LeaderEpoch | undefined
  readonly committedAtMs: number
  /** The free-form metadata string of the commit; set only by Kafka clients. */
  readonly metadata?: string | undefined
}

export interface MemberMetadata {
  readonly instanceId: string | null
  readonly rack: string | null
  readonly clientId: string
  readonly host: string
  readonly topics: readonly TopicName[]
  readonly rebalanceTimeoutMs: number
  readonly assignor: AssignorName | null
  /** The subscription regex ('' for none); undefined for native clients. `topics` includes its matches. */
  readonly pattern?: string | undefined
}

export function isKafkaMember({ pattern }: MemberMetadata): boolean {
  return pattern !== undefined
}

/** The member epoch in which each partition was assigned (KIP-1251). */
export type MemberEpochByPartition = ReadonlyMap<PartitionKey, number>

/** The member epoch of a static member that left temporarily. */
export const STATIC_LEAVE_EPOCH = -2

/** The partitions that a member owns and may commit. */
export interface CurrentAssignment {
  readonly epoch: number
  /** The oldest epoch that the member may still report if responses were lost. */
  readonly previousEpoch: number
  readonly assigned: MemberEpochByPartition
  /** Partitions whose revocation the member has not acknowledged yet. */
  readonly revoking: MemberEpochByPartition
}

export interface ClassicMemberInfo {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  readonly rebalanceTimeoutMs: number
  readonly sessionTimeoutMs: number
}

export interface GenerationMember extends ClassicMemberInfo {
  readonly subscription: Uint8Array
  readonly assignment: Uint8Array
}

/** A classic group after a rebalance. An empty group has no protocol and no leader. */
export interface ClassicGeneration {
  readonly protocolType: string
  readonly generation: number
  readonly protocol: string | null
  readonly leaderId: string | null
  readonly changedAtMs: number
  readonly members: readonly GenerationMember[]
}

export interface ShareMemberMetadata {
  /** Whether the member is one of Vltava's own (native) clients or one of Kafka's. */
  readonly protocol: QueueProtocol
  readonly clientId: string
  readonly host: string
  readonly rack: string | null
  /** Sorted and distinct. */
  readonly topics: readonly TopicName[]
}

/**
 * Where a queue begins to read a topic. `start` applies only to the partitions that existed at the first subscription, as given by
 * `topicId` and `partitionCount`. All others begin at the log start.
 */
interface StartRule {
  readonly topicId: TopicId | null
  readonly partitionCount: number
  readonly start: QueueStart
  /**
   * How many forced recoveries the cluster had been through when the group subscribed; absent for 0. A forced recovery rebuilds the cluster
   * from one surviving node. A later one can lose the start offset that was stored for a partition. The partition then chooses its start
   * again, and must not skip the records that were written since that recovery.
   */
  readonly recoveryCount?: number | undefined
}

/** What a group keeps about a topic name. It outlives the topic, so that a recreated one is read from its beginning. */
export interface ShareTopic {
  /** The protocol whose default options apply to the topic. */
  readonly protocol: QueueProtocol
  /** What native workers have stated. The concurrency limit and the rate limit are the same in all topics of the group. */
  readonly options: QueueOptions
  /** null until a member subscribes to the topic, as after a reset alone. */
  readonly startRule: StartRule | null
}

/**
 * Upper bounds of the locks and the unused permits that a partition's leader holds, which a new coordinator must not grant again. In a
 * queue with a concurrency limit or a rate limit, a permit allows the leader to deliver one job.
 */
export interface StoredPermits {
  readonly lockCount: number
  readonly unusedCount: number
  /** Whether the leader's writes are so slow that its permits expire after the longer timeout. */
  readonly isSlow: boolean
  /** When the rate limit's token bucket was empty, by the wall clock. The latest such time of any partition holds for the group. */
  readonly bucketEmptyAtMs: number
}

/** A share partition is the progress of one queue in one partition. The partition's leader loads it, and writes its changes back. */
export interface StoredSharePartition {
  /** Rises with each load by a leader and with each reset. The coordinator refuses writes with another state epoch. */
  readonly stateEpoch: number
  /** With `loadSequence`, identifies the last time that a leader loaded the state. Both are -1 before the first load. */
  readonly leaderEpoch: LeaderEpoch
  readonly loadSequence: number
  /** The sequence number of the last write in this state epoch; -1 before the first write. */
  readonly writeSequence: number
  /** The offsets that the queue has reached, and a snapshot of its unfinished records. */
  readonly state: ShareState | null
  /** Absent in a group without limits. */
  readonly permits?: StoredPermits | undefined
}

/**
 * Identifies a patch: a stored difference between one snapshot of a share partition and the next. The patches that follow a
 * `share-partition` record are numbered from 0. In their values, `state.snapshot` is the patch.
 */
interface PatchSlot extends TopicPartition {
  readonly index: number
}
