// Limits the memory of the unfinished records of one `consumer.run()`, which reads ahead of its handlers. A partition that exceeds its
// share is throttled, which means that no further records of it are read.
//
// Unfinished records get half of `maxBufferedBytes`. Tasks delayed by a retry may stay for hours, so they are counted separately, and
// active tasks get half of what remains. Once delayed tasks exceed a quarter of the buffer, the partitions with the most delayed bytes are
// throttled and their newest record is evicted, to be fetched again later. So retries never block other partitions.

import type { PartitionKey } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { BatchLimits } from '../consumer/record-delivery.ts'
import type { Assignment } from './assignment.ts'
import type { HandlerTaskBatch } from './handler-task-batch.ts'
import type { OwnedPartition, PendingDelivery } from './owned-partition.ts'
import { copyRecord, recordMemoryBytes } from './record-memory.ts'

/** A record that is queued for, or being processed by, the handler of `consumer.run()`. */
export interface HandlerTask extends PendingDelivery<ConsumerRecord | null> {
  /** null if the record was dropped to save memory: the task keeps its place in the queue, and the record is refetched for it. */
  value: ConsumerRecord | null
  /** With `batchLimits`: the records that begin with `value`. They are dropped with it. */
  batch: HandlerTaskBatch | null
  /**
   * Tasks with the same order key run in order. It is the partition of a batch, or the hash of a record's key; a collision of hashes only
   * reduces concurrency. null if the task waits for no other.
   */
  readonly orderKey: PartitionKey | number | null
  /** The number of the current or next attempt, from 1. */
  attempt: number
  /** The size of the task's own copy of the record; 0 if it has none. */
  recordCopyBytes: number
  /** Whether a retry (its own or an earlier record's) has delayed the task. Stays set until the task ends. */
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

interface RetryDelayedTasks {
  count: number
  bytes: number
  /** While this is set, no later record of the partition is read. The task's end or `resumePartitionForTask` clears it. */
  taskPausingPartition: HandlerTask | null
}

export class ReadAheadLimiter {
  readonly #assignment: Assignment
  readonly #options: ReadAheadLimiterOptions
  readonly #limitBytes: number
  readonly #retryDelayedByPartition = new Map<OwnedPartition, RetryDelayedTasks>()
  #activeTaskBytes = 0
  #retryDelayedBytes = 0

  constructor(assignment: Assignment, options: ReadAheadLimiterOptions) {
    this.#assignment = assignment
    this.#options = options
    this.#limitBytes = Math.floor(options.maxBufferedBytes / 2)
  }

  get bytes(): number {
    return this.#activeTaskBytes + this.#retryDelayedBytes
  }

  /** The bytes of `maxBufferedBytes` that are reserved for unfinished records, so fetches must not use them. */
  get reservedBytes(): number {
    const activeBytes = this.#options.isConcurrent ? Math.floor(this.#limitBytes / 2) : 0
    return Math.min(this.#limitBytes, activeBytes + this.#retryDelayedBytes)
  }

  get hasSpace(): boolean {
    if (this.#activeTaskBytes === 0 && this.#options.mayEvictRecords) return true
    return this.#activeTaskBytes <= (this.#limitBytes - this.#retryDelayedBytes) / 2
  }

  /** Copies a new task's record and counts its memory. Without concurrency, that is put off until the task needs a retry. */
  add(task: HandlerTask): void {
    if (!this.#options.isConcurrent) return
    this.#copyAndCountRecord(task)
    this.updateThrottle(task.owned)
  }

  /** Counts the task as waiting for a retry, and evicts its record if delayed tasks use too much memory. */
  markDelayedByRetry(task: HandlerTask): void {
    const { owned, pending } = task
    if (task.value === null || pending.status !== 'open') return
    const delayed = this.#countAsRetryDelayed(task)
    const isOverLimit = this.#retryDelayedBytes > this.#limitBytes || this.#exceedsDelayedBytesLimit(delayed)
    // Only the newest record can be evicted: refetching an older one would repeat the finished records after it.
    const isNewest = owned.newestPendingOffset === pending && delayed.taskPausingPartition === null
    if (isOverLimit && isNewest && this.#options.mayEvictRecords && owned.phase === 'reading') {
      this.#assignment.rewindToRefetch(task)
      this.#retryDelayedBytes -= task.recordCopyBytes
      delayed.bytes -= task.recordCopyBytes
      delayed.taskPausingPartition = task
      task.recordCopyBytes = 0
      task.value = null
      task.batch = null
    }
    this.updateThrottle(owned)
  }

  /** Pauses the partition until `resumePartitionForTask` or the task's end, and counts the task as delayed by a retry. */
  pausePartitionForTask(task: HandlerTask): void {
    this.#countAsRetryDelayed(task).taskPausingPartition = task
    this.updateThrottle(task.owned)
  }

  resumePartitionForTask(task: HandlerTask): void {
    const delayed = this.#retryDelayedByPartition.get(task.owned)
    if (delayed?.taskPausingPartition === task) delayed.taskPausingPartition = null
    this.updateThrottle(task.owned)
  }

  remove(task: HandlerTask): void {
    const { owned, recordCopyBytes, isDelayedByRetry } = task
    if (isDelayedByRetry) {
      const delayed = this.#retryDelayedByPartition.get(owned)!
      this.#retryDelayedBytes -= recordCopyBytes
      delayed.bytes -= recordCopyBytes
      if (--delayed.count === 0) this.#retryDelayedByPartition.delete(owned)
      this.resumePartitionForTask(task)
    } else {
      this.#activeTaskBytes -= recordCopyBytes
      if (owned.isThrottled) this.updateThrottle(owned)
    }
  }

  updateThrottle(owned: OwnedPartition): void {
    const { isConcurrent, batchLimits } = this.#options
    const delayed = this.#retryDelayedByPartition.get(owned)
    // A retry stops the reading of its partition unless other records can be handled meanwhile, which needs concurrent handlers of single
    // records. Even then it stops the reading if a task has paused the partition, or if the delayed tasks exceed their share of the memory.
    const isDelayed =
      delayed !== undefined &&
      (!isConcurrent ||
        batchLimits !== null ||
        delayed.taskPausingPartition !== null ||
        this.#exceedsDelayedBytesLimit(delayed))
    const isThrottled =
      isDelayed || (isConcurrent && this.#isTooFarAhead(owned)) || this.holdsTooMuchOutput(owned)
    if (isThrottled !== owned.isThrottled) this.#assignment.setThrottled(owned, isThrottled)
  }

  /**
   * With `exactlyOnce`: whether the partition's held output exceeds its share. That output is what the handlers of finished records have
   * sent, and it waits in memory until the earlier records are finished too.
   */
  holdsTooMuchOutput({ heldOutputBytes }: OwnedPartition): boolean {
    return (
      heldOutputBytes > 0 &&
      heldOutputBytes * this.#assignment.partitionCount > this.#options.maxBufferedBytes
    )
  }

  #isTooFarAhead(owned: OwnedPartition): boolean {
    const { maxAheadRecords, batchLimits } = this.#options
    const { pendingOffsetCount, isThrottled } = owned
    // While the handler works on a batch, fetch only until the next batch is full. More would take the buffer from the other partitions.
    if (batchLimits !== null)
      return pendingOffsetCount > 0 && (isThrottled || hasFullBatchBuffered(owned, batchLimits))
    // Resume only at half of `maxAheadRecords`, because each pause makes RecordDelivery decode its current batch again.
    return isThrottled ? pendingOffsetCount > maxAheadRecords / 2 : pendingOffsetCount >= maxAheadRecords
  }

  /**
   * Whether the delayed tasks of all partitions exceed a quarter of the buffer, and this partition has more than an equal share of that.
   */
  #exceedsDelayedBytesLimit({ bytes }: RetryDelayedTasks): boolean {
    const sharedBytes = this.#limitBytes / 2
    return this.#retryDelayedBytes > sharedBytes && bytes > sharedBytes / this.#retryDelayedByPartition.size
  }

  #countAsRetryDelayed(task: HandlerTask): RetryDelayedTasks {
    const delayed = this.#retryDelayedByPartition.get(task.owned) ?? {
      count: 0,
      bytes: 0,
      taskPausingPartition: null,
    }
    if (task.isDelayedByRetry) return delayed
    if (task.recordCopyBytes === 0) this.#copyAndCountRecord(task)
    task.isDelayedByRetry = true
    this.#activeTaskBytes -= task.recordCopyBytes
    this.#retryDelayedBytes += task.recordCopyBytes
    delayed.bytes += task.recordCopyBytes
    delayed.count++
    this.#retryDelayedByPartition.set(task.owned, delayed)
    return delayed
  }

  #copyAndCountRecord(task: HandlerTask): void {
    task.recordCopyBytes = task.batch?.copyRecords() ?? recordMemoryBytes(task.value!)
    task.value = task.batch?.first ?? copyRecord(task.value!)
    this.#activeTaskBytes += task.recordCopyBytes
  }
}

function hasFullBatchBuffered({ state }: OwnedPartition, { maxRecords, maxBytes }: BatchLimits): boolean {
  const { position, batches } = state
  if (position.fetchOffset - position.offset >= maxRecords) return true
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0) >= maxBytes
}
