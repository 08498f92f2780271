// The options and results of the calls on single jobs.
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { type JobState, LISTED_JOB_STATES } from '../../../model/queues/job-states.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  integerOption,
  isNonNegativeInteger,
  type Option,
  type OptionsInput,
} from '../../common/options.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'

export const JOB_LIST_MAX = 10_000

/** Names a job. The receipt of a send has these fields, and so has a `QueueJob`. */
export interface JobAddress {
  /** The topic of the record. */
  readonly topic: string
  /** The partition of the record. */
  readonly partition: PartitionIndex
  /** The offset of the record. */
  readonly offset: Offset
  /** If set, a record with another timestamp is refused, because it is not the job that was sent. */
  readonly timestampMs?: number | null | undefined
}

/** The start of a job's key and value. To get a larger record whole, read it from its topic. */
export interface JobPreview {
  /** The first 256 bytes of the key; null if it has none. */
  readonly key: Uint8Array | null
  /** The size of the whole key. */
  readonly keyBytes: number
  /** The first 4 KiB of the value; null for a tombstone. */
  readonly value: Uint8Array | null
  /** The size of the whole value. */
  readonly valueBytes: number
}

/** A job and its state in one queue. */
export interface QueueJob extends JobAddress {
  /** What the queue does with the job. */
  readonly state: JobState
  /** From 1: the attempt that is running or comes next, or the last one of a job that is dead-lettering. null in other states. */
  readonly attempt: number | null
  /** When the backoff ends, in milliseconds since 1970. null in other states. */
  readonly dueMs: number | null
  /** The member that holds an active job. null in other states. */
  readonly memberId: string | null
  /** The `clientId` of that member; null if it is not known. */
  readonly clientId: string | null
  /** The timestamp of the record; null if the queue cannot read one at this offset. */
  readonly timestampMs: number | null
  /** null without such a record, or without `read` permission on the topic. */
  readonly preview: JobPreview | null
}

/** The result of `queues.jobs`. */
export interface JobList {
  /** Sorted by topic, partition and offset. */
  readonly jobs: readonly QueueJob[]
  /** The `from` of the next page; null after the last. */
  readonly next: JobAddress | null
  /** Why jobs may be missing, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}

/** The result of `queues.retry`. */
export interface RetriedJobs {
  /** The jobs whose backoff was ended. It can be too low if a request had to be repeated. */
  readonly retried: number
  /** Why jobs may still be in backoff, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}

export function isJobAddress(value: unknown): value is JobAddress {
  const { topic, partition, offset } = (value ?? {}) as Partial<JobAddress>
  return typeof topic === 'string' && isNonNegativeInteger(partition) && isNonNegativeInteger(offset)
}

const addressOption = (): Option<JobAddress | null> =>
  customOption<JobAddress | null>({
    fallback: null,
    allowed: 'an object with topic, partition and offset, or null',
    check: (value) => value === null || isJobAddress(value),
  })

const SCOPE_OPTIONS = {
  /** Only the jobs of this topic. Default (null): all topics of the queue, including its retry topics. */
  topic: customOption<string | null>({
    fallback: null,
    allowed: 'text or null',
    check: (value) => value === null || typeof value === 'string',
  }),
  /** Only the jobs of this partition of `topic`. Default (null): all. */
  partition: customOption<PartitionIndex | null>({
    fallback: null,
    allowed: 'a whole number from 0, or null',
    check: (value) => value === null || isNonNegativeInteger(value),
  }),
  ...TIMEOUT_OPTIONS,
} as const

export const LIST_JOBS_OPTIONS = {
  /** The state to list. Default `'waiting'`. */
  state: choiceOption(LISTED_JOB_STATES, 'waiting'),
  /** The most jobs to return. 1 to 10,000, default 100. */
  limit: integerOption({ min: 1, max: JOB_LIST_MAX, fallback: 100 }),
  /** Where the page begins: the `next` of the previous one. Default (null): at the first job. */
  from: addressOption(),
  ...SCOPE_OPTIONS,
} as const

export const RETRY_JOBS_OPTIONS = {
  /** Only this job, by its receipt. It excludes `topic` and `partition`. Default (null): all jobs in backoff. */
  job: addressOption(),
  ...SCOPE_OPTIONS,
} as const

/** The options of `queues.jobs`. All are optional. */
export type ListJobsOptions = OptionsInput<typeof LIST_JOBS_OPTIONS>
/** The options of `queues.retry`. All are optional. */
export type RetryJobsOptions = OptionsInput<typeof RETRY_JOBS_OPTIONS>

export const PURGE_JOBS_OPTIONS = {
  /** Also cancels the jobs that wait for their next attempt. Default false. */
  includeBackoff: booleanOption(false),
  ...SCOPE_OPTIONS,
} as const

/** The options of `queues.purge`. All are optional. */
export type PurgeJobsOptions = OptionsInput<typeof PURGE_JOBS_OPTIONS>

/** The result of `queues.purge`. */
export interface PurgedJobs {
  /** The cancelled jobs. It can be too high in a topic with compaction or transactions, and too low if a request had to be repeated. */
  readonly purged: number
  /** Why jobs may still be waiting, in sentences: ACLs hide a topic. */
  readonly warnings: readonly string[]
}
