import type { GroupKind, GroupState } from '../../model/group-names.ts'
import type { PartitionIndex, TopicId, TopicName } from '../../model/ids.ts'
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
