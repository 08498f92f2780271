// What the share partitions of a broker have in common, and what they report. A *host* is the object that serves one share partition at
// its leader. A *session* is the state of one member of a queue at this broker.

import type { RateLimitedLog } from '../../base/log.ts'
import type { RecordCounts } from '../../core/queues/share-partition.ts'
import type { CancelledJobs } from '../../formats/protocol/queues.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import type {
  ShareBlockage,
  ShareHold,
  SharePauseReason,
  ShareSummary,
} from '../../model/queues/share-state.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { ResponseMemoryBudget } from '../fetch/response-memory-budget.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'
import type { FetchTurns } from './fetch-turns.ts'
import type { RetentionLosses } from './retention-losses.ts'
import type { ShareReadBudget } from './share-log-reader.ts'
import type { SharePartitionId, ShareStateClient } from './share-state-client.ts'
import type { SharedWrites } from './shared-writes.ts'

export interface ShareContext extends FeatureContext {
  readonly warnings: RateLimitedLog
  readonly stateClient: ShareStateClient
  readonly sharedWritesOf: (groupId: string) => SharedWrites
  /** Calls `checkIfIdle` of all share partitions, unless it has done so recently. */
  readonly checkIdlePartitions: () => void
  readonly readBudget: ShareReadBudget
  readonly listOffsets: ListOffsetsHandler
  readonly budget: ResponseMemoryBudget
  readonly counts: ShareCounts
  readonly newLockId: () => number
  readonly losses: RetentionLosses
  readonly notifyMember: (groupId: string, jobs: CancelledJobs) => void
  /**
   * Whether each delivery is stored before a worker gets it, so that the attempt counts even if the job crashes this broker. It is the
   * setting `group.share.persist.deliveries`, until the broker begins to shut down.
   */
  readonly persistsDeliveries: () => boolean
  readonly memory: { usedBytes: number; readonly limitBytes: number }
}

/** What the parts of one host share. `tasks` is the host's own scope. */
export interface HostContext extends ShareContext {
  readonly id: SharePartitionId
  readonly role: LeaderRole
  readonly turns: FetchTurns
  readonly readableEndOffset: () => Offset
  readonly hasSessions: () => boolean
  /** Has the host store its state, write dead letters and serve its parked fetches. */
  readonly onChange: () => void
  readonly end: (error: VltavaError) => void
}

export interface PartitionBlockage extends TopicPartition, ShareBlockage {}

/** Since the broker started. */
export interface ShareCounts extends RecordCounts {
  stateWrites: number
  stateBytes: number
}

export interface SharePartitionStatus extends ShareSummary {
  readonly pauseReason: SharePauseReason | null
  readonly deadLetterError: string | null
  readonly isPaused?: boolean | undefined
  /** Which of the queue's policies keeps the waiting records from being delivered. */
  readonly hold?: ShareHold | undefined
}

export interface LoadedSharePartition extends TopicPartition {
  readonly groupId: string
  readonly stateEpoch: number
  readonly status: SharePartitionStatus
  /** The time since it was loaded, or a member last took or finished a record. */
  readonly idleMs: number
}
