// The states of a queue's jobs, and the names and limits for jobs that applications look up or cancel by an id of their own choice (ADR
// 107). The key index turns the id into an offset, and the state of the queue tells what became of that offset.
//
// A queue is a share group, and a job is one of its records. The key index is a replica's index of the keys and ids of its records, which a
// topic has with `key.index`. A delayed job is stored as a timer, which a broker publishes to the job's topic once it is due.

import { operand, shellQuote } from '../../base/display.ts'
import { VltavaError } from '../errors.ts'

/** The states of an unfinished job that a queue can list. */
export const LISTED_JOB_STATES = ['waiting', 'active', 'backoff', 'dead-lettering'] as const

/**
 * The state of an unfinished job.
 * - `waiting`: for a worker, or for the queue's pause, limits or order by key.
 * - `active`: a worker holds its lock.
 * - `backoff`: it waits for the time of its next attempt.
 * - `dead-lettering`: it failed for good, and its dead letter is not written yet.
 */
export type ListedJobState = (typeof LISTED_JOB_STATES)[number]

export const JOB_STATES = [...LISTED_JOB_STATES, 'uncommitted', 'finished', 'deleted', 'no-record'] as const

/**
 * The state of an offset in a queue: a `ListedJobState`, or one of these.
 * - `uncommitted`: the queue cannot read it yet. It is not replicated, or it is in or after an open transaction.
 * - `finished`: the queue will not deliver it again. `topic.job()` tells how it ended.
 * - `deleted`: it is below the log start, whether or not it was finished.
 * - `no-record`: it is a transaction marker, its transaction was aborted, or compaction removed it.
 */
export type JobState = (typeof JOB_STATES)[number]

export const JOB_STATUS_STATES = [
  'delayed',
  'waiting',
  'active',
  'backoff',
  'succeeded',
  'failed',
  'cancelled',
  'unknown',
] as const

/**
 * What a queue knows about a job.
 * - `delayed`: its time has not come.
 * - `waiting`: for a worker, or for the queue's pause, limits or order by key.
 * - `active`: a worker holds it.
 * - `backoff`: it waits for the time of its next attempt.
 * - `succeeded`, `failed`, `cancelled`: it has ended.
 * - `unknown`: the topic has no such job, or the queue has skipped it or forgotten its outcome.
 */
export type JobStatusState = (typeof JOB_STATUS_STATES)[number]

export function isUnfinished(state: JobStatusState): boolean {
  return state === 'delayed' || state === 'waiting' || state === 'active' || state === 'backoff'
}

/** A job id can be used again. This header has a random id for each send, by which a retry of the send finds its own record. */
export const SEND_ID_HEADER = 'vltava-send-id'
export const SEND_ID_MAX_BYTES = 64

/** A job's own retry options, as JSON. */
export const RETRY_HEADER = 'vltava-retry'

// A job history has two lists: one for how jobs ended, and one for the attempts of retried jobs.
/**
 * How many outcomes of jobs each list of a share partition's job history keeps. Every write of the state repeats them, so a topic without a
 * key index, whose jobs have no ids, keeps only `plain`. So does any topic while its leader is short of memory.
 */
export const JOB_HISTORY_ENTRIES = { indexed: 1_000, plain: 100 } as const

/** How much of a job's error its status keeps. The dead letter has the rest of a longer one. */
export const JOB_ERROR_MAX_CHARACTERS = 200

/** The timer of a delayed job. A `publishing` one may be in the log already. */
export const JOB_TIMER_STATES = ['pending', 'publishing', 'cancelled'] as const

/** How long a delayed job is reported as cancelled. It counts against the memory budget of timers meanwhile. */
export const CANCELLED_JOB_TIMER_MS = 24 * 3_600_000

/** How a release that counts as an attempt departs from the queue's backoff. */
export interface BackoffOverrides {
  /** The job's own first wait. */
  readonly backoffMs?: number | undefined
  /** The job's own longest wait. */
  readonly backoffMaxMs?: number | undefined
  /** The wait that the handler has chosen for this retry. */
  readonly retryAfterMs?: number | undefined
}

export const QUEUE_ORDER_EVENT = 'queue-order-at-risk'

/**
 * The refusal of a job whose id only a queue without workers keeps taken.
 * @param queue null if its name is unknown, or ACLs hide it
 */
export function idleQueueError(topic: string, queue: string | null): VltavaError {
  const name = queue === null ? 'a queue of its topic' : `queue ${JSON.stringify(queue)}`
  const command =
    queue === null
      ? ' with "vltava queue delete". An operator finds it with "vltava queue list".'
      : `: vltava queue delete --topic ${shellQuote(topic)} ${operand(shellQuote(queue))}`
  return new VltavaError(
    'POLICY_VIOLATION',
    `The job was not stored, because ${name} has no worker, and has not finished the earlier job with that id. Start a worker of that queue. If another queue has replaced it, give up its unfinished jobs${command}`,
  )
}

/** A cancellation is stored in its queue. Under a name that no worker will use, it would be confirmed and the job would still run. */
export function cancelWithoutQueueError(queue: string): VltavaError {
  return new VltavaError(
    'GROUP_ID_NOT_FOUND',
    `The job was not cancelled, because its topic has no queue ${JSON.stringify(queue)}. Start the queue's first worker, or create the queue with "vltava queue reset".`,
  )
}
