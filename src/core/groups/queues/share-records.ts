// The types of the records in which the coordinator stores a queue (a share group) in __consumer_offsets. As for other groups, only the
// last value of each key matters.
import type { LeaderEpoch, TopicId, TopicName, TopicPartition } from '../../../model/ids.ts'
import type { QueueProtocol } from '../../../model/queues/queue-config.ts'
import type { QueueOptions, QueueStart } from '../../../model/queues/queue-policy.ts'
import type { ShareState } from '../../../model/queues/share-state.ts'

export interface ShareMemberMetadata {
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
export interface StartRule {
  readonly topicId: TopicId | null
  readonly partitionCount: number
  readonly start: QueueStart
  /**
   * How many forced recoveries the cluster had been through when the group subscribed; absent for 0. A later forced recovery can lose the
   * start offset that was stored for a partition. The partition then chooses its start again, and must not skip the records that were
   * written since that recovery.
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

export interface StoredSharePartition {
  /** Rises with each load by a leader and with each reset. The coordinator refuses writes with another state epoch. */
  readonly stateEpoch: number
  /** With `loadSequence`, identifies the last time that a leader loaded the state. Both are -1 before the first load. */
  readonly leaderEpoch: LeaderEpoch
  readonly loadSequence: number
  /** The sequence number of the last write in this state epoch; -1 before the first write. */
  readonly writeSequence: number
  readonly state: ShareState | null
  /** Absent in a group without limits. */
  readonly permits?: StoredPermits | undefined
}

/**
 * Identifies a patch: a stored difference between one snapshot of a share partition and the next. The patches that follow a
 * `share-partition` record are numbered from 0. In their values, `state.snapshot` is the patch.
 */
export interface PatchSlot extends TopicPartition {
  readonly index: number
}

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

export function isShareRecord(record: { readonly type: string }): record is ShareRecord {
  return record.type.startsWith('share-')
}
