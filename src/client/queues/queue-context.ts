// What the parts of a queue consumer share, and what it reports to the typed worker that owns it. A queue is a share group: its members
// take single records under a lock, and acknowledge each by itself.

import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { QueueOptions, QueueStart, ResettableOption } from '../../model/queues/queue-policy.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import type { RetryState } from '../cluster/retry.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { Stall } from '../groups/group-options.ts'
import type { RecordHandler, WorkerHandlerContext } from '../groups/run-options.ts'

/** What follows a failed attempt. After `lock-lost` the broker decides, because it may not count the attempt. */
type FailureAction = 'retry' | 'dead-letter' | 'discard' | 'lock-lost'

export interface Attempt extends Pick<WorkerHandlerContext, 'decoded'> {
  readonly record: ConsumerRecord
  readonly attempt: number
}

export interface AcknowledgementResult {
  readonly type: 'accept' | 'release' | 'reject'
  readonly outcome: 'confirmed' | 'refused' | 'unknown'
  readonly error: VltavaError | null
}

export interface QueueSubscription {
  readonly topic: string
  readonly from: QueueStart | null
  /** 0 is the most urgent. A retry topic has the priority of its source. */
  readonly priority: number
  /** Set if it is not the one in the consumer's options for the queue. */
  readonly deadLetterTopic?: string | undefined
}

/** What a consumer sends when it joins its queue. */
export interface QueueTerms {
  readonly topics: readonly QueueSubscription[]
  /** null keeps all options of the queue, and gives a new queue none. */
  readonly options: QueueOptions | null
  /** The fields of `options` whose stored values stay. */
  readonly leftOut: readonly ResettableOption[]
}

export interface QueueConsumerOptions {
  readonly group: string
  /** The topics that the consumer may read. `prepare` can leave out retry topics. */
  readonly topics: readonly QueueSubscription[]
  readonly concurrency: number
  /** The number of handler calls after which the consumer closes; may be Infinity. */
  readonly limit: number
  /** May be Infinity. */
  readonly handlerTimeoutMs: number
  readonly shutdownTimeoutMs: number
  readonly signal: AbortSignal | null
  /** Runs before the consumer joins, and again after a retriable error. The signal aborts when the consumer closes. */
  readonly prepare: (signal: AbortSignal) => Promise<QueueTerms>
  readonly handler: RecordHandler
  /** Whether the handler has no use for erasure markers, so that the leaders need not deliver them. */
  readonly skipsErasures?: boolean
  /** What keeps running handlers from storing their results. */
  readonly resultsOutage?: () => RetryState | null
  readonly onStalled: ((stall: Stall) => unknown) | null
  /** Must not reject. */
  readonly onFailure: (attempt: Attempt, thrown: unknown, action: FailureAction) => Promise<void>
  /** Must not throw. */
  readonly onAcknowledged: ((attempt: Attempt, result: AcknowledgementResult) => void) | null
}

export interface QueueContext {
  readonly client: ClientContext
  readonly clock: Clock
  readonly log: Log
  readonly options: QueueConsumerOptions
  /** Schedules a run of the consumer's loop. */
  readonly wake: () => void
  /** Schedules a run no later than this monotonic time. */
  readonly wakeAt: (dueMs: number) => void
  /** Connects to the broker, and then schedules a run. */
  readonly dial: (broker: BrokerView) => void
  /** Sends the renewals that are due, without waiting for a timer, which cannot fire while handlers compute one after another. */
  readonly renewDueLocks: () => void
  /** Closes the consumer with a fatal error. */
  readonly fail: (error: unknown) => void
}

/** The fields by which requests to a leader name the member. */
export interface QueueMember {
  readonly groupId: string
  readonly memberId: string
}

export interface QueueProblem extends Pick<RetryState, 'error' | 'firstFailureAtMs'> {
  readonly reason: Stall['reason']
}

/** Something that keeps records from the worker although no request has failed. */
export interface Wait {
  readonly reason: Stall['reason']
  readonly sinceMs: number
  readonly detail: string
}
