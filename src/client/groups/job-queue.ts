// Takes records from the assignment and decides which may start next. A job waits for earlier records with its key, for its retry
// backoff and, with `causal`, for its dependencies. None of these waits occupies a concurrency slot.
import type { Timer } from '../../base/clock.ts'
import { timeSkipsOf } from '../../base/time-skips.ts'
import { murmur2 } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { parseDependencies } from '../consumer/causal-order.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import { BatchSizing, JobBatch } from './job-batch.ts'
import { type OwnedPartition, partitionKeyOf, type RecordDelivery } from './owned-partition.ts'
import type { HandlerJob, ReadAheadLimiter } from './read-ahead-limiter.ts'

export class JobQueue {
  readonly #readAhead: ReadAheadLimiter
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #isConcurrent: boolean
  /** False if each record needs a job of its own: for its key order, its dependencies or its output. */
  readonly #mayReuseJobs: boolean
  readonly #batchSizing: BatchSizing | null
  /** Per order key: the jobs in order. Only the first can be ready, running or backing off. */
  readonly #jobsByKey = new Map<HandlerJob['orderKey'], HandlerJob[]>()
  readonly #readyJobs: HandlerJob[] = []
  readonly #retryTimers = new Map<HandlerJob, Timer>()
  /** Jobs whose causal dependencies are unprocessed. Each is the newest of its partition, and is not in `#jobsByKey` yet. */
  readonly #jobsAwaitingDependencies = new Set<HandlerJob>()
  /** With `exactlyOnce`: jobs that may not add to the output which waits for their partition's oldest record. */
  readonly #jobsAwaitingOutputSpace = new Map<OwnedPartition, HandlerJob[]>()
  /** The attempt number of each record that was dropped to save memory and is being refetched. */
  readonly #evictedRecordAttemptNumber = new WeakMap<
    OwnedPartition,
    { readonly offset: Offset; readonly attempt: number }
  >()
  #seenAssignmentRevision: number
  #isDraining = false

  constructor(
    context: GroupContext,
    assignment: Assignment,
    { readAhead, isConcurrent }: { readonly readAhead: ReadAheadLimiter; readonly isConcurrent: boolean },
  ) {
    this.#context = context
    this.#assignment = assignment
    this.#readAhead = readAhead
    this.#isConcurrent = isConcurrent
    const { causal, exactlyOnce, batchLimits } = context.options
    this.#mayReuseJobs = !isConcurrent && !causal && exactlyOnce === null && batchLimits === null
    this.#batchSizing = batchLimits && new BatchSizing(batchLimits)
    this.#seenAssignmentRevision = assignment.revision
  }

  get hasReadyJobs(): boolean {
    return this.#readyJobs.length > 0
  }

  /** The next job to run; null if none may start now. Throws the error of a failed partition. */
  next(): HandlerJob | null {
    for (;;) {
      const job = this.#readyJobs.shift()
      if (job === undefined) {
        if (this.#isDraining || !this.#queueNextRecord()) return null
      } else if (this.#isObsolete(job)) {
        this.end(job, false)
      } else if (
        job.batch !== null &&
        job.pending.startedAtMs === null &&
        this.#assignment.isPaused(job.owned)
      ) {
        // The rest of a stored batch could take hundreds of calls.
        this.#assignment.rewindToRefetch(job)
        this.end(job, false)
      } else if (job.value !== null) {
        if (job.pending === job.owned.oldestUnfinished || !this.#readAhead.holdsTooMuchOutput(job.owned))
          return job
        this.#awaitOutputSpace(job)
      } else {
        this.#evictedRecordAttemptNumber.set(job.owned, { offset: job.pending.offset, attempt: job.attempt })
        this.end(job, false)
      }
    }
  }

  /**
   * Tries to end the job as processed and to start it again with the next record of its batch, which is far cheaper than `end`
   * and `next`. Returns false, with the job unchanged, if anything else needs attention.
   */
  advance(job: HandlerJob): boolean {
    if (!this.#mayReuseJobs || this.#isDraining || this.hasReadyJobs) return false
    // During a retry's backoff, the reader has moved on to other batches.
    if (isRetry(job) || this.#seenAssignmentRevision !== this.#assignment.revision) return false
    // Read the clock for every record: any one of them may be the first that blocks the event loop for long.
    const nowMs = this.#context.clock.monotonicMs()
    return this.#assignment.mayDeliverBeforeYield(nowMs) && this.#assignment.advanceToNextRecord(job, nowMs)
  }

  /** Requeues the job after the backoff. Later records with the same key wait too. */
  retry(job: HandlerJob, backoffMs: number, jitterMs = 0): void {
    const { clock, changeNotifier } = this.#context
    if (this.#isDraining || this.#isObsolete(job)) {
      this.end(job, false)
      return
    }
    // The service behind an unavailable codec recovers in real time.
    const skips = job.codecOutage === undefined ? timeSkipsOf(clock) : undefined
    const requeue = (): void => {
      this.#retryTimers.delete(job)
      this.#readyJobs.push(job)
      changeNotifier.notify()
    }
    const timer =
      skips?.setTimer(backoffMs, jitterMs, requeue) ?? clock.setTimer(backoffMs + jitterMs, requeue)
    this.#retryTimers.set(job, timer)
    this.#markDelayed(job)
    changeNotifier.notify()
  }

  /** Requeues a failed batch at once. Its next call has fewer records. */
  split(job: HandlerJob): void {
    job.attempt = 1
    if (this.#isDraining || this.#isObsolete(job)) this.end(job, false)
    else this.#readyJobs.push(job)
    this.#context.changeNotifier.notify()
  }

  /** Removes the job. The committed offset does not move past an unprocessed record, unless a seek has skipped it. */
  end(job: HandlerJob, isProcessed: boolean): void {
    const { batch, owned, pending } = job
    const hasRest = isProcessed && batch !== null && pending.status === 'open' && batch.finishCall()
    // The rest must be pending before the job ends, or a commit could skip it.
    const rest = hasRest ? owned.beginDelivery(batch.first, batch.first, pending.readOrder) : null
    this.#remove(job, isProcessed)
    if (rest === null) return
    if (this.#isDraining || owned.phase !== 'reading') this.#assignment.endDelivery(rest, false)
    else this.#add(rest, job.orderKey, batch)
  }

  #remove(job: HandlerJob, isProcessed: boolean): void {
    this.#assignment.endDelivery(job, isProcessed)
    this.#readAhead.remove(job)
    if (this.#jobsAwaitingOutputSpace.size > 0) this.#recheckOutputSpace(job.owned)
    const sameKey = job.orderKey === null ? undefined : this.#jobsByKey.get(job.orderKey)
    if (sameKey?.[0] !== job) return
    sameKey.shift()
    if (sameKey.length === 0) this.#jobsByKey.delete(job.orderKey)
    else this.#readyJobs.push(sameKey[0]!)
  }

  /** Ends the jobs discarded by a seek or a rebalance, so that they block neither same-key records nor the rebalance. */
  removeObsoleteJobs(): void {
    if (this.#seenAssignmentRevision === this.#assignment.revision) return
    this.#seenAssignmentRevision = this.#assignment.revision
    for (const owned of this.#jobsAwaitingOutputSpace.keys()) this.#recheckOutputSpace(owned)
    for (const sameKey of this.#jobsByKey.values()) {
      for (const job of sameKey.splice(1)) {
        if (this.#isObsolete(job)) this.end(job, false)
        else sameKey.push(job)
      }
    }
    for (const job of [...this.#retryTimers.keys(), ...this.#jobsAwaitingDependencies])
      if (this.#isObsolete(job)) this.#cancel(job)
    for (const owned of this.#assignment.partitions())
      if (owned.isThrottled) this.#readAhead.updateThrottle(owned)
  }

  drain(): void {
    this.#isDraining = true
    for (const job of [...this.#retryTimers.keys(), ...this.#jobsAwaitingDependencies]) this.#cancel(job)
    const waiting = [...this.#jobsAwaitingOutputSpace.values()].flat()
    this.#jobsAwaitingOutputSpace.clear()
    for (const job of waiting) this.end(job, false)
  }

  #markDelayed(job: HandlerJob): void {
    for (const delayed of job.orderKey === null ? [job] : this.#jobsByKey.get(job.orderKey)!)
      this.#readAhead.markDelayedByRetry(delayed)
  }

  /** The oldest record never waits here, and its end lets the others try again. It may be in a long backoff. */
  #awaitOutputSpace(job: HandlerJob): void {
    if (this.#isDraining) {
      this.end(job, false)
      return
    }
    const waiting = this.#jobsAwaitingOutputSpace.get(job.owned) ?? []
    this.#jobsAwaitingOutputSpace.set(job.owned, waiting)
    waiting.push(job)
    this.#markDelayed(job)
  }

  #recheckOutputSpace(owned: OwnedPartition): void {
    this.#readyJobs.push(...(this.#jobsAwaitingOutputSpace.get(owned) ?? []))
    this.#jobsAwaitingOutputSpace.delete(owned)
  }

  #cancel(job: HandlerJob): void {
    this.#retryTimers.get(job)?.cancel()
    this.#retryTimers.delete(job)
    this.#jobsAwaitingDependencies.delete(job)
    this.end(job, false)
  }

  #isObsolete(job: HandlerJob): boolean {
    const { value, owned, pending } = job
    // The job's record was dropped to save memory. The job stays valid as long as that record is the next to be read.
    if (value === null) return owned.phase !== 'reading' || owned.readOffset !== pending.offset
    // A retry or the rest of a batch must not delay a rebalance or a shutdown.
    return pending.status !== 'open' || ((isRetry(job) || job.batch !== null) && owned.phase !== 'reading')
  }

  /** @returns false if no record is available, or reading must wait for memory or a causal dependency. */
  #queueNextRecord(): boolean {
    if (this.#jobsAwaitingDependencies.size > 0 && this.#enqueueFirstUnblockedJob()) return true
    if (
      !this.#readAhead.hasSpace ||
      (this.#jobsAwaitingDependencies.size > 0 && this.#retryTimers.size === 0)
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
      // What has arrived may be for partitions whose handlers still run.
      for (const { owned } of this.#assignment.inFlightDeliveries) this.#readAhead.updateThrottle(owned)
      return false
    }
    const { value, owned, pending } = delivery
    const batch = new JobBatch(value, owned, sizing)
    // A handler may still be running from before the partition was lost and assigned again.
    this.#add(
      { value: batch.first, owned, pending },
      this.#isConcurrent ? partitionKeyOf(owned) : null,
      batch,
    )
    return true
  }

  #add(
    { value, owned, pending }: RecordDelivery<ConsumerRecord>,
    orderKey: HandlerJob['orderKey'],
    batch: JobBatch | null,
  ): void {
    const job: HandlerJob = {
      value,
      batch,
      owned,
      pending,
      orderKey,
      attempt: this.#initialAttemptNumber(owned, pending.offset),
      recordCopyBytes: 0,
      isDelayedByRetry: false,
    }
    this.#readAhead.add(job)
    if (this.#hasUnfinishedDependency(job)) this.#jobsAwaitingDependencies.add(job)
    else this.#enqueue(job)
  }

  #initialAttemptNumber(owned: OwnedPartition, offset: Offset): number {
    const evicted = this.#evictedRecordAttemptNumber.get(owned)
    if (evicted === undefined) return 1
    this.#evictedRecordAttemptNumber.delete(owned)
    return evicted.offset === offset ? evicted.attempt : 1
  }

  #enqueue(job: HandlerJob): void {
    const sameKey = job.orderKey === null ? undefined : this.#jobsByKey.get(job.orderKey)
    if (sameKey === undefined) {
      if (job.orderKey !== null) this.#jobsByKey.set(job.orderKey, [job])
      this.#readyJobs.push(job)
      return
    }
    sameKey.push(job)
    if (isRetry(sameKey[0]!)) this.#readAhead.markDelayedByRetry(job)
  }

  /**
   * Queues the first waiting job whose causal dependencies have been processed, and returns whether there was one. Dependencies
   * usually finish soon, so while a job waits, no partition is read, which is cheaper than pausing one. If any job is in a retry
   * backoff, only the partitions of the waiting jobs are paused.
   */
  #enqueueFirstUnblockedJob(): boolean {
    for (const job of this.#jobsAwaitingDependencies) {
      if (!this.#hasUnfinishedDependency(job)) {
        this.#jobsAwaitingDependencies.delete(job)
        this.#readAhead.resumePartitionForJob(job)
        this.#enqueue(job)
        return true
      }
      if (this.#retryTimers.size > 0) this.#readAhead.pausePartitionForJob(job)
    }
    return false
  }

  /** Whether a causal dependency of the job is unprocessed. Only records delivered earlier count, so no cycle can form. */
  #hasUnfinishedDependency({ value, pending }: HandlerJob): boolean {
    const { options, cpu } = this.#context
    if (!options.causal || pending.status !== 'open') return false
    const dependencies = parseDependencies(value!, cpu)
    if (dependencies instanceof VltavaError) return false
    return dependencies.some((dependency) => {
      const oldest = this.#assignment.findByTokenPosition(dependency)?.oldestUnfinished ?? null
      return oldest !== null && oldest.readOrder < pending.readOrder && oldest.offset < dependency.offset
    })
  }
}

export function isRetry({ attempt, codecOutage }: HandlerJob): boolean {
  return attempt > 1 || codecOutage !== undefined
}
