// The types of the records that persist a group in `__consumer_offsets`: its committed offsets, its epoch, and its members with their
// assignments. A classic group, which uses JoinGroup and SyncGroup, has all its members in one record. Only the last value of each key
// matters, in any key order, so compaction is safe.
import type { AssignorName } from '../../model/group-names.ts'
import type {
  LeaderEpoch,
  Offset,
  PartitionIndex,
  PartitionKey,
  TopicId,
  TopicName,
} from '../../model/ids.ts'
import type { RetryProgressRecord, ShareRecord } from './queues/share-records.ts'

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
   * detect lost records. Clients never see it (offset-epochs.ts).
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
  /** The subscription regex ('' for none); undefined for native clients. `topics` includes its matches (pattern-subscriptions.ts). */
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
