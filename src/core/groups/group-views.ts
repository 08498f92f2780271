// What a coordinator reports about a consumer group or a share group (a queue) when it is described.
import type { GroupKind, GroupState } from '../../model/group-names.ts'
import type { LeaderEpoch, PartitionIndex, TopicId, TopicName } from '../../model/ids.ts'
import type { QueuePolicy, QueuePolicyConflict, QueueStart } from '../../model/queues/queue-policy.ts'
import type { ShareSummary } from '../../model/queues/share-state.ts'
import type { CommittedOffset, NamedPartition } from './group-records.ts'

export type OffsetView = NamedPartition & CommittedOffset

export interface AssignedTopic {
  readonly topic: TopicName
  readonly topicId: TopicId
  readonly partitions: readonly PartitionIndex[]
}

export interface MemberView {
  readonly memberId: string
  readonly memberEpoch: number
  readonly instanceId: string | null
  readonly clientId: string
  readonly host: string
  readonly rack: string | null
  readonly topics: readonly TopicName[]
  readonly isConnected: boolean
  readonly assignedAtMs: number
  readonly assignment: readonly AssignedTopic[]
}

export interface GroupView {
  readonly groupId: string
  readonly kind: GroupKind
  readonly state: GroupState
  readonly groupEpoch: number
  readonly assignor: string
  readonly members: readonly MemberView[]
  readonly positions: readonly OffsetView[]
}

export interface ShareMemberView {
  readonly memberId: string
  readonly memberEpoch: number
  readonly clientId: string
  readonly host: string
  readonly rack: string | null
  readonly topics: readonly TopicName[]
  /** For a native member, every partition of its topics. */
  readonly assignment: readonly AssignedTopic[]
}

/**
 * The partition's leader *loads* this state from the coordinator, and then *writes* it back as it changes. Each load, and each reset by an
 * operator, raises the *state epoch*.
 */
export interface SharePartitionView {
  readonly partition: PartitionIndex
  /** null before the first load or reset. */
  readonly stateEpoch: number | null
  /** The epoch of the leader that last loaded the state; -1 if none has. */
  readonly leaderEpoch: LeaderEpoch
  /** null before the first write or reset. */
  readonly summary: ShareSummary | null
  /** The leader epoch of the log that `summary` is about. */
  readonly storedInEpoch?: LeaderEpoch | undefined
  /** Where the partition begins if `summary` is null. */
  readonly start: QueueStart
}

export interface ShareTopicView<Partition = SharePartitionView> {
  readonly topic: TopicName
  readonly topicId: TopicId
  readonly policy: QueuePolicy
  /** Set if the policy has no dead-letter topic because that was chosen, and not just because nobody has named one. */
  readonly discardsFailedJobs?: true | undefined
  /** Every partition of the topic, ascending. */
  readonly partitions: readonly Partition[]
}

export interface ShareGroupView<Partition = SharePartitionView> {
  readonly groupId: string
  readonly state: 'empty' | 'stable'
  readonly groupEpoch: number
  readonly assignmentEpoch: number
  readonly members: readonly ShareMemberView[]
  /** The existing topics that the group has ever subscribed to or been reset in. */
  readonly topics: readonly ShareTopicView<Partition>[]
  /** The options that members ask for, and that the queue does not use. */
  readonly conflicts: readonly QueuePolicyConflict[]
}
