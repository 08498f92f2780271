// The records that store a group. Only the last value of each key counts, in any order, so compaction changes nothing.
import type { AssignorName } from '../model/group-names.ts'
import type { LeaderEpoch, Offset, PartitionIndex, PartitionKey, TopicId, TopicName } from '../model/ids.ts'

export interface CommittedOffset {
  readonly topicId: TopicId
  /** Kafka's clients may store a negative one: kafkajs resets a group with -1 and -2. Only they see it. */
  readonly offset: Offset
  readonly leaderEpoch: LeaderEpoch
  readonly committedAtMs: number
  /** The note of one of Kafka's clients. */
  readonly metadata?: string | undefined
}

/** A member as it describes itself. */
export interface MemberMetadata {
  readonly instanceId: string | null
  readonly rack: string | null
  readonly clientId: string
  readonly host: string
  readonly topics: readonly TopicName[]
  readonly rebalanceTimeoutMs: number
  readonly assignor: AssignorName | null
  /** Only Kafka's clients have one; empty: none. `topics` includes its matches. */
  readonly pattern?: string | undefined
}

/** Partitions, each with the member epoch in which the member got it (KIP-1251). */
export type PartitionEpochs = ReadonlyMap<PartitionKey, number>

/** Kafka's member epoch of a static member that left and will return. */
export const STATIC_LEAVE_EPOCH = -2

/** The partitions that a member may commit. */
export interface CurrentAssignment {
  readonly epoch: number
  /** The oldest epoch that the member may believe in, because answers get lost. */
  readonly previousEpoch: number
  readonly assigned: PartitionEpochs
  /** The member was told to give these up, and has not confirmed it. */
  readonly revoking: PartitionEpochs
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
  /** Its metadata for the chosen protocol. */
  readonly subscription: Uint8Array
  readonly assignment: Uint8Array
}

/** A classic group after a rebalance. Without members it has no protocol and no leader. */
export interface Generation {
  readonly protocolType: string
  readonly generation: number
  readonly protocol: string | null
  readonly leaderId: string | null
  readonly changedAtMs: number
  readonly members: readonly GenerationMember[]
}

/** A value of null deletes. */
export type GroupRecord = { readonly groupId: string } & (
  | {
      readonly type: 'offset'
      readonly topic: TopicName
      readonly partition: PartitionIndex
      readonly value: CommittedOffset | null
    }
  | { readonly type: 'classic'; readonly value: Generation | null }
  | { readonly type: 'epoch'; readonly value: number | null }
  | { readonly type: 'member'; readonly memberId: string; readonly value: MemberMetadata | null }
  | { readonly type: 'assignment'; readonly memberId: string; readonly value: CurrentAssignment | null }
)

/** The last values of the records of one group. */
export class StoredGroup {
  epoch: number | null = null
  /** The time of the record of the epoch. */
  changedAtMs = 0
  classic: Generation | null = null
  readonly members = new Map<string, MemberMetadata>()
  readonly assignments = new Map<string, CurrentAssignment>()
  readonly offsets = new Map<TopicName, Map<PartitionIndex, CommittedOffset>>()

  get isDeleted(): boolean {
    const entries = this.members.size + this.assignments.size + this.offsets.size
    return this.epoch === null && this.classic === null && entries === 0
  }

  replay(record: GroupRecord, timestampMs: number): void {
    if (record.type === 'offset') {
      const ofTopic = this.offsets.get(record.topic) ?? new Map<PartitionIndex, CommittedOffset>()
      put(ofTopic, record.partition, record.value)
      put(this.offsets, record.topic, ofTopic.size === 0 ? null : ofTopic)
    } else if (record.type === 'member') put(this.members, record.memberId, record.value)
    else if (record.type === 'assignment') put(this.assignments, record.memberId, record.value)
    else if (record.type === 'classic') this.classic = record.value
    else {
      this.epoch = record.value
      this.changedAtMs = timestampMs
    }
  }
}

function put<K, V>(map: Map<K, V>, key: K, value: V | null): void {
  if (value === null) map.delete(key)
  else map.set(key, value)
}
