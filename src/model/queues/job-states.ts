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
