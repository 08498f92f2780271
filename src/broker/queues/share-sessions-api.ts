// The interface through which the native and the Kafka handlers fetch and acknowledge the jobs of the share partitions that a broker leads.
// A member that acquires a record gets a *lock* on it, until it acknowledges the record, its session closes or the lock expires.
//
// A partition delivers only while it has a lease, which is a recent write of its state that the coordinator has confirmed. Under a
// concurrency or rate limit, each delivery also needs a *permit* from the coordinator. A *slot* is a member's capacity to start one more
// job.

import type { ShareAcknowledgement } from '../../core/queues/deliveries.ts'
import type { AcquireMode } from '../../core/queues/response-batches.ts'
import type { AcquiredRecords, RecordCounts } from '../../core/queues/share-partition.ts'
import type { WireError } from '../../formats/protocol/error-schema.ts'
import type { PendingResponse } from '../../io/net/pending-response.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import type {
  AbandonedFilter,
  ShareBlockage,
  ShareHold,
  SharePauseReason,
  ShareSummary,
} from '../../model/queues/share-state.ts'
import type { FetchWindow } from '../fetch/fetch-sessions.ts'
import type { FetchConnection } from '../fetch/response-memory-budget.ts'

export interface ShareFetchPartition extends TopicPartition {
  /** Checked before records are acquired, because an ACL may be removed while the fetch is parked. */
  readonly authorize: () => WireError | null
}

export interface ShareFetchRequest {
  readonly partitions: readonly ShareFetchPartition[]
  readonly maxRecords: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /** How much longer to wait for records that only lack a lease or a read. Records acquired after the client's timeout lose an attempt. */
  readonly extraWaitMs: number
  /** Under a concurrency or rate limit, the partitions with the lowest value get permits first. Default 0. */
  readonly priority?: number | undefined
  /** How many more jobs the member could start. Only native members send it. */
  readonly freeSlots?: number | undefined
  /** Whether the response has whole stored batches, or copies with only the acquired records. */
  readonly mode: AcquireMode
  /** Which abandoned records the fetch may acquire: those whose lock expired, or whose worker lost its connection. Default: all. */
  readonly abandoned?: AbandonedFilter | undefined
  /** Whether the member has no use for erasure markers. */
  readonly skipsErasures?: boolean | undefined
  /**
   * Set on a fetch that the member has not sent. After a response, the broker can repeat the member's fetch on its behalf, and so send
   * further jobs without a round trip. Such a fetch ends when the member's own next fetch arrives.
   */
  readonly isPush?: boolean
}

export interface ShareFetchPartitionResult extends TopicPartition {
  readonly error: WireError | null
  readonly lockId: number
  readonly lockDurationMs: number
  readonly deliveryCountLimit: number
  readonly hasDeadLetterTopic: boolean
  readonly acquired: readonly AcquiredRecords[]
  readonly batches: readonly Uint8Array[]
}

export interface PartitionBlockage extends TopicPartition, ShareBlockage {}

export interface ShareFetchResult {
  /** Only the partitions with records or an error. */
  readonly partitions: readonly ShareFetchPartitionResult[]
  readonly hasMore: boolean
  /** Whether a partition has an abandoned record whose next delivery is the last one allowed. */
  readonly hasLastAttempts?: boolean
  /** Whether permits are set aside for the member's remaining slots, in the expectation that it will fetch again soon. */
  readonly expectsFetch?: boolean | undefined
  /** Why a partition delivers none of its waiting records. Of several such causes, this is the one that has lasted longest. */
  readonly blockage?: PartitionBlockage | undefined
}

/** One member of one group at this broker. */
export interface ShareSession {
  readonly isClosed: boolean
  /** The time in which the broker may send this member further responses (`isPush`). */
  readonly window: FetchWindow
  /** Resolves with no partitions at the timeout, or when the session closes. */
  fetch(request: ShareFetchRequest, response: PendingResponse | null): Promise<ShareFetchResult>
  /**
   * Applies all of the acknowledgements now, or none. They must ascend without overlap. Resolves once they are stored, and never
   * rejects.
   * @param mayWait whether accepts may wait for a write that they can share
   * @returns null, or INVALID_RECORD_STATE, INVALID_REQUEST, NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_ID, BROKER_FENCED, REQUEST_TIMED_OUT
   */
  acknowledge(
    partition: TopicPartition,
    acknowledgements: readonly ShareAcknowledgement[],
    mayWait?: boolean,
  ): Promise<VltavaError | null>
  /** The lock duration in the partition; null if the session has not fetched from it. */
  lockDurationMs(partition: TopicPartition): number | null
  /** Releases the records that the member still holds. `return` does not count their delivery. */
  close(how: 'release' | 'return'): void
}

export interface ShareMember {
  readonly groupId: string
  readonly memberId: string
}

export interface SharePartitionStatus extends ShareSummary {
  readonly pauseReason: SharePauseReason | null
  readonly deadLetterError: string | null
  readonly isPaused?: boolean | undefined
  /** Which of the queue's policies keeps the waiting records from being delivered. */
  readonly hold?: ShareHold | undefined
}

/** Since the broker started. */
export interface ShareCounts extends RecordCounts {
  stateWrites: number
  stateBytes: number
}

export interface LoadedSharePartition extends TopicPartition {
  readonly groupId: string
  readonly stateEpoch: number
  readonly status: SharePartitionStatus
  /** The time since it was loaded, or a member last took or finished a record. */
  readonly idleMs: number
}

export interface ShareSessions {
  readonly counts: Readonly<ShareCounts>
  readonly sessionCount: number
  /**
   * The member's session on this connection, which ends when the connection closes. A session of the member on another connection
   * is replaced, and its locks pass to the new one.
   * @throws VltavaError INVALID_GROUP_ID, SHARE_SESSION_LIMIT_REACHED
   */
  open(member: ShareMember, connection: FetchConnection): ShareSession
  find(member: ShareMember): ShareSession | undefined
  loadedPartitions(): Iterable<LoadedSharePartition>
}
