// Limits the memory of the unfinished records of one `run`, and throttles partitions that exceed their share.
//
// Unfinished records get half of `maxBufferedBytes`. Jobs delayed by a retry may stay for hours, so they are counted separately,
// and active jobs get half of what remains. Once delayed jobs exceed a quarter of the buffer, the partitions with the most
// delayed bytes are throttled and their newest record is evicted. So retries never block other partitions.

import type { PartitionKey } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { BatchLimits } from '../consumer/reader.ts'
import type { Assignment } from './assignment.ts'
import type { JobBatch } from './job-batch.ts'
import type { OwnedPartition, RecordDelivery } from './owned-partition.ts'
import { copyRecord, recordMemoryBytes } from './record-memory.ts'

/** A record that is queued for, or being processed by, the handler of `consumer.run()`. */
export interface HandlerJob extends RecordDelivery<ConsumerRecord | null> {
  /** null if the record was dropped to save memory: the job keeps its place in the queue, and the record is refetched for it. */
  value: ConsumerRecord | null
  /** With `batchLimits`: the records that begin with `value`. They are dropped with it. */
  batch: JobBatch | null
  /** Jobs that share it run in order: a batch's partition, or the hash of a record's key, whose collisions only reduce concurrency. */
  readonly orderKey: PartitionKey | number | null
  /** The number of the current or next attempt, from 1. */
  attempt: number
  /** The size of the job's own copy of the record; 0 if it has none. */
  recordCopyBytes: number
  /** Whether a retry (its own or an earlier record's) has delayed the job. Stays set until the job ends. */
  isDelayedByRetry: boolean
}

export interface ReadAheadLimiterOptions {
  readonly maxBufferedBytes: number
  readonly maxAheadRecords: number
  readonly batchLimits: BatchLimits | null
  readonly isConcurrent: boolean
  /** Whether records awaiting a retry may be dropped and refetched. False with `causal`: dependents would overtake them. */
  readonly mayEvictRecords: boolean
}

interface RetryDelayedJobs {
  count: number
  bytes: number
  /** While this is set, no later record of the partition is read. The job's end or `resumePartitionForJob` clears it. */
  jobPausingPartition: HandlerJob | null
}

export class ReadAheadLimiter {
  readonly #assignment: Assignment
  readonly #options: ReadAheadLimiterOptions
  readonly #limitBytes: number
  readonly #retryDelayedByPartition = new Map<OwnedPartition, RetryDelayedJobs>()
  #activeJobBytes = 0
  #retryDelayedBytes = 0

  constructor(assignment: Assignment, options: ReadAheadLimiterOptions) {
    this.#assignment = assignment
    this.#options = options
    this.#limitBytes = Math.floor(options.maxBufferedBytes / 2)
  }

  get bytes(): number {
    return this.#activeJobBytes + this.#retryDelayedBytes
  }

  /** The bytes of `maxBufferedBytes` that are reserved for unfinished records, so fetches must not use them. */
  get reservedBytes(): number {
    const activeBytes = this.#options.isConcurrent ? Math.floor(this.#limitBytes / 2) : 0
    return Math.min(this.#limitBytes, activeBytes + this.#retryDelayedBytes)
  }

  get hasSpace(): boolean {
    if (this.#activeJobBytes === 0 && this.#options.mayEvictRecords) return true
    return this.#activeJobBytes <= (this.#limitBytes - this.#retryDelayedBytes) / 2
  }

  /** Copies a new job's record and counts its memory. Without concurrency, that is put off until the job needs a retry. */
  add(job: HandlerJob): void {
    if (!this.#options.isConcurrent) return
    this.#copyAndCountRecord(job)
    this.updateThrottle(job.owned)
  }

  /** Counts the job as waiting for a retry, and evicts its record if delayed jobs use too much memory. */
  markDelayedByRetry(job: HandlerJob): void {
    const { owned, pending } = job
    if (job.value === null || pending.status !== 'open') return
    const delayed = this.#countAsRetryDelayed(job)
    const isOverLimit = this.#retryDelayedBytes > this.#limitBytes || this.#exceedsDelayedBytesLimit(delayed)
    // Only the newest record can be evicted: refetching an older one would repeat the finished records after it.
    const isNewest = owned.newestPendingOffset === pending && delayed.jobPausingPartition === null
    if (isOverLimit && isNewest && this.#options.mayEvictRecords && owned.phase === 'reading') {
      this.#assignment.rewindToRefetch(job)
      this.#retryDelayedBytes -= job.recordCopyBytes
      delayed.bytes -= job.recordCopyBytes
      delayed.jobPausingPartition = job
      job.recordCopyBytes = 0
      job.value = null
      job.batch = null
    }
    this.updateThrottle(owned)
  }

  /** Pauses the partition until `resumePartitionForJob` or the job's end, and counts the job as delayed by a retry. */
  pausePartitionForJob(job: HandlerJob): void {
    this.#countAsRetryDelayed(job).jobPausingPartition = job
    this.updateThrottle(job.owned)
  }

  resumePartitionForJob(job: HandlerJob): void {
    const delayed = this.#retryDelayedByPartition.get(job.owned)
    if (delayed?.jobPausingPartition === job) delayed.jobPausingPartition = null
    this.updateThrottle(job.owned)
  }

  remove(job: HandlerJob): void {
    const { owned, recordCopyBytes, isDelayedByRetry } = job
    if (isDelayedByRetry) {
      const delayed = this.#retryDelayedByPartition.get(owned)!
      this.#retryDelayedBytes -= recordCopyBytes
      delayed.bytes -= recordCopyBytes
      if (--delayed.count === 0) this.#retryDelayedByPartition.delete(owned)
      this.resumePartitionForJob(job)
    } else {
      this.#activeJobBytes -= recordCopyBytes
      if (owned.isThrottled) this.updateThrottle(owned)
    }
  }

  updateThrottle(owned: OwnedPartition): void {
    const { isConcurrent, batchLimits } = this.#options
    const delayed = this.#retryDelayedByPartition.get(owned)
    const isDelayed =
      delayed !== undefined &&
      (!isConcurrent ||
        batchLimits !== null ||
        delayed.jobPausingPartition !== null ||
        this.#exceedsDelayedBytesLimit(delayed))
    const isThrottled =
      isDelayed || (isConcurrent && this.#isTooFarAhead(owned)) || this.holdsTooMuchOutput(owned)
    if (isThrottled !== owned.isThrottled) this.#assignment.setThrottled(owned, isThrottled)
  }

  /** With `exactlyOnce`: whether the output that waits for the partition's oldest record exceeds the partition's share. */
  holdsTooMuchOutput({ heldOutputBytes }: OwnedPartition): boolean {
    return (
      heldOutputBytes > 0 &&
      heldOutputBytes * this.#assignment.partitionCount > this.#options.maxBufferedBytes
    )
  }

  #isTooFarAhead(owned: OwnedPartition): boolean {
    const { maxAheadRecords, batchLimits } = this.#options
    const { pendingOffsetCount, isThrottled } = owned
    // Fetching goes on during a call until the next batch is full. More would take the buffer from the other partitions.
    if (batchLimits !== null)
      return pendingOffsetCount > 0 && (isThrottled || hasFullBatchBuffered(owned, batchLimits))
    // Resume only at half of `maxAheadRecords`, because each pause makes the reader decode its current batch again.
    return isThrottled ? pendingOffsetCount > maxAheadRecords / 2 : pendingOffsetCount >= maxAheadRecords
  }

  #exceedsDelayedBytesLimit({ bytes }: RetryDelayedJobs): boolean {
    const sharedBytes = this.#limitBytes / 2
    return this.#retryDelayedBytes > sharedBytes && bytes > sharedBytes / this.#retryDelayedByPartition.size
  }

  #countAsRetryDelayed(job: HandlerJob): RetryDelayedJobs {
    const delayed = this.#retryDelayedByPartition.get(job.owned) ?? {
      count: 0,
      bytes: 0,
      jobPausingPartition: null,
    }
    if (job.isDelayedByRetry) return delayed
    if (job.recordCopyBytes === 0) this.#copyAndCountRecord(job)
    job.isDelayedByRetry = true
    this.#activeJobBytes -= job.recordCopyBytes
    this.#retryDelayedBytes += job.recordCopyBytes
    delayed.bytes += job.recordCopyBytes
    delayed.count++
    this.#retryDelayedByPartition.set(job.owned, delayed)
    return delayed
  }

  #copyAndCountRecord(job: HandlerJob): void {
    job.recordCopyBytes = job.batch?.copyRecords() ?? recordMemoryBytes(job.value!)
    job.value = job.batch?.first ?? copyRecord(job.value!)
    this.#activeJobBytes += job.recordCopyBytes
  }
}

function hasFullBatchBuffered({ state }: OwnedPartition, { maxRecords, maxBytes }: BatchLimits): boolean {
  const { position, batches } = state
  if (position.fetchOffset - position.offset >= maxRecords) return true
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0) >= maxBytes
}
