// Decides which record the handler of `consumer.run()` gets next. It takes records from the assignment, and makes a task of each record, or
// of each batch for a batch worker. A task waits for earlier records with its key, for its retry backoff and, with `causal`, for the
// records that it depends on. None of these waits occupies a concurrency slot, so the `ReadAheadLimiter` bounds the memory of the waiting
// tasks.
//
// In a task, `owned` is its partition, and `pending` is its entry among that partition's unfinished offsets, which keeps commits from
// passing it. `pending.status` is `open` until the record is finished or dropped, as by a seek, and `pending.startedAtMs` is null until the
// handler gets the record. `owned.phase` is `reading` from the end of `onAssigned` until the partition is revoked or lost.
import { type Timer, timeSkipsOf } from '../../base/clock.ts'
import { murmur2 } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { parseDependencies } from '../consumer/causal-order.ts'
import type { BatchLimits } from '../consumer/record-delivery.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import type { ResolvedGroupOptions } from './group-options.ts'
import { BatchSizing, HandlerTaskBatch } from './handler-task-batch.ts'
import { type OwnedPartition, type PendingDelivery, partitionKeyOf } from './owned-partition.ts'
import { copyRecord, recordMemoryBytes } from './record-memory.ts'
import type { ResolvedRunOptions } from './run-options.ts'

/** A record that is queued for, or being processed by, the handler of `consumer.run()`. */
export interface HandlerTask extends PendingDelivery<ConsumerRecord | null> {
  /** null if the record was dropped to save memory: the task keeps its place in the queue, and the record is refetched for it. */
  value: ConsumerRecord | null
  /** With `batchLimits`: the records that begin with `value`. They are dropped with it. */
  batch: HandlerTaskBatch | null
  /**
   * Tasks with the same order key run in order. It is the partition of a batch, or the hash of a record's key; a collision of hashes only
   * reduces concurrency. null if the handler is not concurrent, or if its single record has no key.
   */
  readonly orderKey: PartitionKey | number | null
  /** The number of the current or next attempt, from 1. */
  attempt: number
  /** The size of the task's own copy of the record; 0 if it has none. */
  recordCopyBytes: number
  /** Whether a retry (its own or an earlier record's) has delayed the task. Stays set until the task ends. */
  isDelayedByRetry: boolean
}

export class HandlerTaskQueue {
  readonly readAhead: ReadAheadLimiter
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #isConcurrent: boolean
  /** False if each record needs a task of its own: for its key order, its dependencies or its output. */
  readonly #mayReuseTasks: boolean
  readonly #batchSizing: BatchSizing | null
  /** The tasks of each order key, in order. Only the first can be ready, running or backing off. */
  readonly #tasksByKey = new Map<HandlerTask['orderKey'], HandlerTask[]>()
  readonly #readyTasks: HandlerTask[] = []
  readonly #retryTimers = new Map<HandlerTask, Timer>()
  /** Tasks whose causal dependencies are unprocessed. Each is the newest of its partition, and is not in `#tasksByKey` yet. */
  readonly #tasksAwaitingDependencies = new Set<HandlerTask>()
  /**
   * With `exactlyOnce`, the output of a record stays in memory until all earlier records of its partition have finished. These tasks wait
   * because their partition already holds too much such output.
   */
  readonly #tasksAwaitingOutputSpace = new Map<OwnedPartition, HandlerTask[]>()
  /** The attempt number of each record that was dropped to save memory and is being refetched. */
  readonly #evictedRecordAttemptNumber = new WeakMap<
    OwnedPartition,
    { readonly offset: Offset; readonly attempt: number }
  >()
  /** The assignment's `revision` at the last `removeObsoleteTasks`. It rises whenever a seek or a rebalance discards pending records. */
  #seenAssignmentRevision: number
  #isDraining = false

  constructor(context: GroupContext, assignment: Assignment, options: ResolvedRunOptions) {
    const isConcurrent = options.concurrency > 1
    this.#context = context
    this.#assignment = assignment
    this.readAhead = new ReadAheadLimiter(context, assignment, options)
    this.#isConcurrent = isConcurrent
    const { causal, exactlyOnce, batchLimits } = context.options
    this.#mayReuseTasks = !isConcurrent && !causal && exactlyOnce === null && batchLimits === null
    this.#batchSizing = batchLimits && new BatchSizing(batchLimits)
    this.#seenAssignmentRevision = assignment.revision
  }

  get hasReadyTasks(): boolean {
    return this.#readyTasks.length > 0
  }

  /**
   * The next task to run; null if none may start now. It reads a new record only if no task is ready. A ready task is passed over if it is
   * obsolete, is an unstarted batch of a paused partition, must wait for output space, or has had its record evicted.
   * Throws the error of a failed partition.
   */
  next(): HandlerTask | null {
    for (;;) {
      const task = this.#readyTasks.shift()
      if (task === undefined) {
        if (this.#isDraining || !this.#queueNextRecord()) return null
      } else if (this.#isObsolete(task)) {
        this.end(task, false)
      } else if (
        task.batch !== null &&
        task.pending.startedAtMs === null &&
        this.#assignment.isPaused(task.owned)
      ) {
        // The partition was paused. The records already taken could need hundreds of calls, so give them back instead.
        this.#assignment.rewindToRefetch(task)
        this.end(task, false)
      } else if (task.value !== null) {
        if (task.pending === task.owned.oldestUnfinished || !this.readAhead.holdsTooMuchOutput(task.owned))
          return task
        this.#awaitOutputSpace(task)
      } else {
        // Ending the task resumes its partition, which fetches the record again. The new task goes on with this attempt number.
        this.#evictedRecordAttemptNumber.set(task.owned, {
          offset: task.pending.offset,
          attempt: task.attempt,
        })
        this.end(task, false)
      }
    }
  }

  /**
   * Tries to end the task as processed and to start it again with the next record of the same fetched batch, which is far cheaper than
   * `end` and `next`. Returns false, with the task unchanged, if anything else needs attention.
   */
  advance(task: HandlerTask): boolean {
    if (!this.#mayReuseTasks || this.#isDraining || this.hasReadyTasks) return false
    // During a retry's backoff, RecordDelivery has moved on to other batches.
    if (isRetry(task) || this.#seenAssignmentRevision !== this.#assignment.revision) return false
    // Read the clock for every record: any one of them may be the first that blocks the event loop for long.
    const nowMs = this.#context.clock.monotonicMs()
    return this.#assignment.mayDeliverBeforeYield(nowMs) && this.#assignment.advanceToNextRecord(task, nowMs)
  }

  /** Requeues the task after the backoff. Later records with the same key wait too. */
  retry(task: HandlerTask, backoffMs: number, jitterMs = 0): void {
    const { clock, changeNotifier } = this.#context
    if (this.#isDraining || this.#isObsolete(task)) {
      this.end(task, false)
      return
    }
    // A test cluster may skip over a backoff, but not while a codec is unavailable: the service behind that codec recovers in real time.
    const skips = task.codecOutage === undefined ? timeSkipsOf(clock) : undefined
    const requeue = (): void => {
      this.#retryTimers.delete(task)
      this.#readyTasks.push(task)
      changeNotifier.notify()
    }
    const timer =
      skips?.setTimer(backoffMs, jitterMs, requeue) ?? clock.setTimer(backoffMs + jitterMs, requeue)
    this.#retryTimers.set(task, timer)
    this.#markDelayed(task)
    changeNotifier.notify()
  }

  /** Requeues a failed batch at once. Its next call has fewer records. */
  split(task: HandlerTask): void {
    task.attempt = 1
    if (this.#isDraining || this.#isObsolete(task)) this.end(task, false)
    else this.#readyTasks.push(task)
    this.#context.changeNotifier.notify()
  }

  /**
   * Removes the task, and readies the next one of its key. With `isProcessed` false, commits do not pass its record unless a seek skips it.
   */
  end(task: HandlerTask, isProcessed: boolean): void {
    const { batch, owned, pending } = task
    // `finishCall` moves `batch.first` past the records of this call, and returns whether any are left.
    const hasRest = isProcessed && batch !== null && pending.status === 'open' && batch.finishCall()
    // The call may have covered only a part of the batch. The rest must be pending before the task ends, or a commit could skip it.
    const rest = hasRest ? owned.beginDelivery(batch.first, batch.first, pending.readOrder) : null
    this.#remove(task, isProcessed)
    if (rest === null) return
    if (this.#isDraining || owned.phase !== 'reading') this.#assignment.endDelivery(rest, false)
    else this.#add(rest, task.orderKey, batch)
  }

  #remove(task: HandlerTask, isProcessed: boolean): void {
    this.#assignment.endDelivery(task, isProcessed)
    this.readAhead.remove(task)
    if (this.#tasksAwaitingOutputSpace.size > 0) this.#recheckOutputSpace(task.owned)
    const sameKey = task.orderKey === null ? undefined : this.#tasksByKey.get(task.orderKey)
    if (sameKey?.[0] !== task) return
    sameKey.shift()
    if (sameKey.length === 0) this.#tasksByKey.delete(task.orderKey)
    else this.#readyTasks.push(sameKey[0]!)
  }

  /** Ends the tasks discarded by a seek or a rebalance, so that they block neither same-key records nor the rebalance. */
  removeObsoleteTasks(): void {
    if (this.#seenAssignmentRevision === this.#assignment.revision) return
    this.#seenAssignmentRevision = this.#assignment.revision
    for (const owned of this.#tasksAwaitingOutputSpace.keys()) this.#recheckOutputSpace(owned)
    for (const sameKey of this.#tasksByKey.values()) {
      for (const task of sameKey.splice(1)) {
        if (this.#isObsolete(task)) this.end(task, false)
        else sameKey.push(task)
      }
    }
    for (const task of [...this.#retryTimers.keys(), ...this.#tasksAwaitingDependencies])
      if (this.#isObsolete(task)) this.#cancel(task)
    for (const owned of this.#assignment.partitions())
      if (owned.isThrottled) this.readAhead.updateThrottle(owned)
  }

  /** For a shutdown: takes no more records, and ends the tasks that wait for a retry, a dependency or output space as unprocessed. */
  drain(): void {
    this.#isDraining = true
    for (const task of [...this.#retryTimers.keys(), ...this.#tasksAwaitingDependencies]) this.#cancel(task)
    const waiting = [...this.#tasksAwaitingOutputSpace.values()].flat()
    this.#tasksAwaitingOutputSpace.clear()
    for (const task of waiting) this.end(task, false)
  }

  #markDelayed(task: HandlerTask): void {
    for (const delayed of task.orderKey === null ? [task] : this.#tasksByKey.get(task.orderKey)!)
      this.readAhead.markDelayedByRetry(delayed)
  }

  /**
   * Sets the task aside until its partition holds less output. The partition's oldest record never waits here, and its end lets the waiting
   * tasks try again. That record may be in a long backoff, so they count as delayed by a retry.
   */
  #awaitOutputSpace(task: HandlerTask): void {
    if (this.#isDraining) {
      this.end(task, false)
      return
    }
    const waiting = this.#tasksAwaitingOutputSpace.get(task.owned) ?? []
    this.#tasksAwaitingOutputSpace.set(task.owned, waiting)
    waiting.push(task)
    this.#markDelayed(task)
  }

  #recheckOutputSpace(owned: OwnedPartition): void {
    this.#readyTasks.push(...(this.#tasksAwaitingOutputSpace.get(owned) ?? []))
    this.#tasksAwaitingOutputSpace.delete(owned)
  }

  #cancel(task: HandlerTask): void {
    this.#retryTimers.get(task)?.cancel()
    this.#retryTimers.delete(task)
    this.#tasksAwaitingDependencies.delete(task)
    this.end(task, false)
  }

  /** Whether the task must not run any more, because of a seek, a rebalance or a shutdown. */
  #isObsolete(task: HandlerTask): boolean {
    const { value, owned, pending } = task
    // The task's record was dropped to save memory. The task stays valid as long as that record is the next to be read.
    if (value === null) return owned.phase !== 'reading' || owned.readOffset !== pending.offset
    // A retry or the rest of a batch must not delay a rebalance or a shutdown.
    return pending.status !== 'open' || ((isRetry(task) || task.batch !== null) && owned.phase !== 'reading')
  }

  /** @returns false if no record is available, or reading must wait for memory or a causal dependency. */
  #queueNextRecord(): boolean {
    if (this.#tasksAwaitingDependencies.size > 0 && this.#enqueueFirstUnblockedTask()) return true
    if (
      !this.readAhead.hasSpace ||
      (this.#tasksAwaitingDependencies.size > 0 && this.#retryTimers.size === 0)
    )
      return false
    if (this.#batchSizing !== null) return this.#queueNextBatch(this.#batchSizing)
    const delivery = this.#assignment.takeRecord()
    if (delivery === null) return false
    const { key } = delivery.value
    this.#add(delivery, this.#isConcurrent && key !== null ? murmur2(key) : null, null)
    return true
  }

  #queueNextBatch(sizing: BatchSizing): boolean {
    const delivery = this.#assignment.takeRecords(sizing.limits)
    if (delivery === null) {
      // The buffered records may belong to partitions whose handlers still run. Check whether those should stop fetching.
      for (const { owned } of this.#assignment.inFlightDeliveries) this.readAhead.updateThrottle(owned)
      return false
    }
    const { value, owned, pending } = delivery
    const batch = new HandlerTaskBatch(value, owned, sizing)
    // Order the batches by partition, because a handler may still be running from before the partition was lost and assigned again.
    this.#add(
      { value: batch.first, owned, pending },
      this.#isConcurrent ? partitionKeyOf(owned) : null,
      batch,
    )
    return true
  }

  #add(
    { value, owned, pending }: PendingDelivery<ConsumerRecord>,
    orderKey: HandlerTask['orderKey'],
    batch: HandlerTaskBatch | null,
  ): void {
    const task: HandlerTask = {
      value,
      batch,
      owned,
      pending,
      orderKey,
      attempt: this.#initialAttemptNumber(owned, pending.offset),
      recordCopyBytes: 0,
      isDelayedByRetry: false,
    }
    this.readAhead.add(task)
    if (this.#hasUnfinishedDependency(task)) this.#tasksAwaitingDependencies.add(task)
    else this.#enqueue(task)
  }

  #initialAttemptNumber(owned: OwnedPartition, offset: Offset): number {
    const evicted = this.#evictedRecordAttemptNumber.get(owned)
    if (evicted === undefined) return 1
    this.#evictedRecordAttemptNumber.delete(owned)
    return evicted.offset === offset ? evicted.attempt : 1
  }

  #enqueue(task: HandlerTask): void {
    const sameKey = task.orderKey === null ? undefined : this.#tasksByKey.get(task.orderKey)
    if (sameKey === undefined) {
      if (task.orderKey !== null) this.#tasksByKey.set(task.orderKey, [task])
      this.#readyTasks.push(task)
      return
    }
    sameKey.push(task)
    if (isRetry(sameKey[0]!)) this.readAhead.markDelayedByRetry(task)
  }

  /**
   * Queues the first waiting task whose causal dependencies have been processed, and returns whether there was one. Dependencies usually
   * finish soon, so while a task waits, no partition is read, which is cheaper than pausing one. But if any task is in a retry backoff, the
   * wait may be long. Then the partitions of the waiting tasks are paused, and the others are read on.
   */
  #enqueueFirstUnblockedTask(): boolean {
    for (const task of this.#tasksAwaitingDependencies) {
      if (!this.#hasUnfinishedDependency(task)) {
        this.#tasksAwaitingDependencies.delete(task)
        this.readAhead.resumePartitionForTask(task)
        this.#enqueue(task)
        return true
      }
      if (this.#retryTimers.size > 0) this.readAhead.pausePartitionForTask(task)
    }
    return false
  }

  /** Whether a causal dependency of the task is unprocessed. Only records delivered earlier count, so no cycle can form. */
  #hasUnfinishedDependency({ value, pending }: HandlerTask): boolean {
    const { client, options } = this.#context
    if (!options.causal || pending.status !== 'open') return false
    const dependencies = parseDependencies(value!, client.environment.cpu)
    if (dependencies instanceof VltavaError) return false
    return dependencies.some((dependency) => {
      const oldest = this.#assignment.findByTokenPosition(dependency)?.oldestUnfinished ?? null
      return oldest !== null && oldest.readOrder < pending.readOrder && oldest.offset < dependency.offset
    })
  }
}

/** `codecOutage` is set after an outage of a codec, or of the check for erased records. That call is repeated, but costs no attempt. */
export function isRetry({ attempt, codecOutage }: HandlerTask): boolean {
  return attempt > 1 || codecOutage !== undefined
}

interface RetryDelayedTasks {
  count: number
  bytes: number
  /** While this is set, no later record of the partition is read. The task's end or `resumePartitionForTask` clears it. */
  taskPausingPartition: HandlerTask | null
}

/**
 * Limits the memory of the unfinished records. A partition that exceeds its share is throttled, which means that no further records of it
 * are read.
 *
 * Unfinished records get half of `maxBufferedBytes`. Tasks delayed by a retry may stay for hours, so they are counted separately, and
 * active tasks get half of what remains. Once delayed tasks exceed a quarter of the buffer, the partitions with the most delayed bytes are
 * throttled and their newest record is evicted, to be fetched again later. So retries never block other partitions.
 */
class ReadAheadLimiter {
  readonly #assignment: Assignment
  readonly #options: ResolvedGroupOptions
  readonly #maxAheadRecords: number
  readonly #isConcurrent: boolean
  readonly #limitBytes: number
  readonly #retryDelayedByPartition = new Map<OwnedPartition, RetryDelayedTasks>()
  #activeTaskBytes = 0
  #retryDelayedBytes = 0

  constructor(
    { options }: GroupContext,
    assignment: Assignment,
    { concurrency, maxAheadRecords }: ResolvedRunOptions,
  ) {
    this.#assignment = assignment
    this.#options = options
    this.#maxAheadRecords = maxAheadRecords
    this.#isConcurrent = concurrency > 1
    this.#limitBytes = Math.floor(options.maxBufferedBytes / 2)
  }

  get bytes(): number {
    return this.#activeTaskBytes + this.#retryDelayedBytes
  }

  /** The bytes of `maxBufferedBytes` that are reserved for unfinished records, so fetches must not use them. */
  get reservedBytes(): number {
    const activeBytes = this.#isConcurrent ? Math.floor(this.#limitBytes / 2) : 0
    return Math.min(this.#limitBytes, activeBytes + this.#retryDelayedBytes)
  }

  get hasSpace(): boolean {
    if (this.#activeTaskBytes === 0 && !this.#options.causal) return true
    return this.#activeTaskBytes <= (this.#limitBytes - this.#retryDelayedBytes) / 2
  }

  /** Copies a new task's record and counts its memory. Without concurrency, that is put off until the task needs a retry. */
  add(task: HandlerTask): void {
    if (!this.#isConcurrent) return
    this.#copyAndCountRecord(task)
    this.updateThrottle(task.owned)
  }

  /** Counts the task as waiting for a retry, and evicts its record if delayed tasks use too much memory. */
  markDelayedByRetry(task: HandlerTask): void {
    const { owned, pending } = task
    if (task.value === null || pending.status !== 'open') return
    const delayed = this.#countAsRetryDelayed(task)
    const isOverLimit = this.#retryDelayedBytes > this.#limitBytes || this.#exceedsDelayedBytesLimit(delayed)
    // Only the newest record can be evicted: refetching an older one would repeat the finished records after it. With `causal` none
    // can, because the records that depend on it would overtake it.
    const isNewest = owned.newestPendingOffset === pending && delayed.taskPausingPartition === null
    if (isOverLimit && isNewest && !this.#options.causal && owned.phase === 'reading') {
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
    const { batchLimits } = this.#options
    const delayed = this.#retryDelayedByPartition.get(owned)
    // A retry stops the reading of its partition unless other records can be handled meanwhile, which needs concurrent handlers of single
    // records. Even then it stops the reading if a task has paused the partition, or if the delayed tasks exceed their share of the memory.
    const isDelayed =
      delayed !== undefined &&
      (!this.#isConcurrent ||
        batchLimits !== null ||
        delayed.taskPausingPartition !== null ||
        this.#exceedsDelayedBytesLimit(delayed))
    const isThrottled =
      isDelayed || (this.#isConcurrent && this.#isTooFarAhead(owned)) || this.holdsTooMuchOutput(owned)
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
    const { batchLimits } = this.#options
    const { pendingOffsetCount, isThrottled } = owned
    // While the handler works on a batch, fetch only until the next batch is full. More would take the buffer from the other partitions.
    if (batchLimits !== null)
      return pendingOffsetCount > 0 && (isThrottled || hasFullBatchBuffered(owned, batchLimits))
    // Resume only at half of `maxAheadRecords`, because each pause makes RecordDelivery decode its current batch again.
    return isThrottled
      ? pendingOffsetCount > this.#maxAheadRecords / 2
      : pendingOffsetCount >= this.#maxAheadRecords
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
  // `position.offset` is the next offset to read, and `fetchOffset` the next to fetch, so the offsets between them are buffered.
  const { position, batches } = state
  if (position.fetchOffset - position.offset >= maxRecords) return true
  return batches.reduce((sum, { bytes }) => sum + bytes.length, 0) >= maxBytes
}
