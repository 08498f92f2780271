// Implements one call of `consumer.run()`: keeps up to `concurrency` handlers running. Each works on a task, which is one record or batch.
// The HandlerTaskQueue decides which task may start next. If a record has failed for good and cannot become a dead letter, the scheduler
// waits for the running handlers, up to `revokeTimeoutMs`, and then rejects.

import type { Assignment } from './assignment.ts'
import { codecPauseMs } from './codec-outage.ts'
import type { ExactlyOnceCommitter } from './exactly-once-committer.ts'
import type { GroupContext } from './group-context.ts'
import { type HandlerFailure, HandlerInvoker, type HandlerOutcome } from './handler-invoker.ts'
import { HandlerTaskQueue } from './handler-task-queue.ts'
import { type HandlerTask, ReadAheadLimiter } from './read-ahead-limiter.ts'
import type { RecordHandler, ResolvedRunOptions } from './run-options.ts'

export interface HandlerSchedulerOptions extends ResolvedRunOptions {
  readonly handler: RecordHandler
  /** Commits the handlers' output together with their offsets in transactions; null without the option `exactlyOnce`. */
  readonly exactlyOnce: ExactlyOnceCommitter | null
  /** Whether the consumer has finished closing. Throws the error that ends `consumer.run()`. */
  readonly hasEnded: () => boolean
}

export class HandlerScheduler {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  /** Limits how many records are taken from the fetcher before their handlers have finished. */
  readonly #readAheadLimiter: ReadAheadLimiter
  readonly #options: HandlerSchedulerOptions
  readonly #invoker: HandlerInvoker
  readonly #queue: HandlerTaskQueue
  #runningHandlerCount = 0
  /** The lowest-offset failure in the partition that failed first. */
  #failure: HandlerFailure | null = null
  #hasFinished = false

  constructor(context: GroupContext, assignment: Assignment, options: HandlerSchedulerOptions) {
    const { maxBufferedBytes, causal, batchLimits } = context.options
    const { handler, retry, concurrency, maxAheadRecords } = options
    const isConcurrent = concurrency > 1
    this.#context = context
    this.#assignment = assignment
    this.#options = options
    this.#invoker = new HandlerInvoker(context, handler, retry, options.exactlyOnce?.outputs ?? null)
    this.#readAheadLimiter = new ReadAheadLimiter(assignment, {
      maxBufferedBytes,
      maxAheadRecords,
      batchLimits,
      isConcurrent,
      mayEvictRecords: !causal,
    })
    this.#queue = new HandlerTaskQueue(context, assignment, {
      readAhead: this.#readAheadLimiter,
      isConcurrent,
    })
  }

  get isBusy(): boolean {
    return this.#runningHandlerCount > 0 || this.#queue.hasReadyTasks
  }

  get takesRecords(): boolean {
    return !this.isBusy && this.#failure === null && this.#readAheadLimiter.hasSpace
  }

  /** Resolves when the consumer has closed. After an error it waits for the running handlers, then rejects. */
  async run(): Promise<void> {
    const { changeNotifier } = this.#context
    const { concurrency, retry, hasEnded, exactlyOnce } = this.#options
    this.#assignment.beginReading(concurrency > 1, this.#readAheadLimiter)
    try {
      if (exactlyOnce !== null) await changeNotifier.awaitUnlessCancelled(hasEnded, exactlyOnce.prepare())
      if (retry.deadLetterTopic !== null)
        await changeNotifier.awaitUnlessCancelled(hasEnded, this.#invoker.checkDeadLetterTopic())
      while (!hasEnded() && this.#failure === null) {
        // Subscribe before starting the handlers, because a handler may trigger `changeNotifier.notify()` synchronously.
        const changed = changeNotifier.next()
        this.#startHandlers()
        await changed
      }
    } finally {
      await this.#finish()
    }
    if (this.#failure === null) return
    this.#failure.ownedPartition.handlerFailureOffset = this.#failure.pendingOffset.offset
    throw this.#invoker.toRunError(this.#failure)
  }

  /**
   * Waits for the running handlers. After a failure, earlier records of that partition still run, so that the position reaches
   * the failed record. They may start only in the first half of `revokeTimeoutMs`, to have time to finish.
   */
  async #finish(): Promise<void> {
    const { options, clock, changeNotifier } = this.#context
    const lastStartMs = clock.monotonicMs() + options.revokeTimeoutMs / 2
    this.#invoker.stop()
    this.#queue.drain()
    await changeNotifier.until(() => {
      const mayStart =
        this.#failure !== null &&
        this.#failure.ownedPartition.phase !== 'released' &&
        clock.monotonicMs() < lastStartMs
      if (mayStart) this.#startHandlers()
      return (
        !(mayStart && this.#queue.hasReadyTasks) &&
        [...this.#assignment.inFlightDeliveries].every(({ owned }) => owned.phase === 'released')
      )
    }, options.revokeTimeoutMs)
    this.#hasFinished = true
    this.#assignment.endReading()
    await this.#invoker.close()
  }

  #startHandlers(): void {
    const { clock } = this.#context
    const { concurrency, exactlyOnce } = this.#options
    for (let startedCount = 0; ; ) {
      // Check on every iteration, because the handler that just started may have called `seek`.
      this.#queue.removeObsoleteTasks()
      if (this.#runningHandlerCount >= concurrency || exactlyOnce?.outputs.isFull) return
      // A running handler may have failed already, so yield to let it report that before synchronous handlers run far ahead. Each handler
      // that has ended has notified `changeNotifier`, which resumes this loop.
      if (this.#runningHandlerCount > 0 && startedCount >= concurrency) return
      const nowMs = clock.monotonicMs()
      const task = this.#assignment.mayDeliverBeforeYield(nowMs) ? this.#queue.next() : null
      if (task === null) return
      if (this.#failure === null || precedesFailedRecord(task, this.#failure)) {
        startedCount++
        this.#start(task, nowMs)
      } else this.#queue.end(task, false)
    }
  }

  #start(task: HandlerTask, nowMs: number): void {
    this.#runningHandlerCount++
    if (task.pending.startedAtMs === null) this.#assignment.startDelivery(task, nowMs)
    this.#callHandler(task)
  }

  /** Handles the task's record, and the following ones of its batch for as long as the handler is synchronous. */
  #callHandler(task: HandlerTask): void {
    do if (!this.#invoker.invoke(task, this.#onAsyncOutcome)) return
    while (this.#queue.advance(task))
    this.#handleOutcome(task, 'processed')
  }

  readonly #onAsyncOutcome = (task: HandlerTask, outcome: HandlerOutcome): void => {
    if (outcome === 'processed' && this.#queue.advance(task)) this.#callHandler(task)
    else this.#handleOutcome(task, outcome)
  }

  /**
   * Acts on the end of a handler call.
   * - `retry`: the task runs again after a backoff.
   * - `split`: a batch has failed, and its records are retried in smaller batches.
   * - `postponed`: a codec is unavailable, so the task runs again without using up an attempt.
   * - An object: the record has failed for good, which ends `run`.
   * - `processed` or `unfinished`: the task ends. An unfinished record is delivered again.
   */
  #handleOutcome(task: HandlerTask, outcome: HandlerOutcome): void {
    this.#runningHandlerCount--
    if (this.#hasFinished) {
      // The handler outlived its `run` call. Bypass that call's task queue, which could pause partitions of a later call.
      this.#assignment.endDelivery(task, false)
    } else if (outcome === 'retry') {
      const { baseMs, jitterMs } = this.#invoker.backoff(task.attempt++)
      this.#queue.retry(task, baseMs, jitterMs)
    } else if (outcome === 'split') {
      this.#queue.split(task)
    } else if (outcome === 'postponed') {
      this.#queue.retry(task, codecPauseMs(task.codecOutage!, this.#context.clock.monotonicMs()))
    } else {
      const hasFailed = typeof outcome === 'object' && task.pending.status === 'open'
      if (hasFailed && (this.#failure === null || precedesFailedRecord(task, this.#failure)))
        this.#failure = outcome
      this.#queue.end(task, outcome === 'processed')
    }
  }
}

function precedesFailedRecord({ owned, pending }: HandlerTask, failure: HandlerFailure): boolean {
  return owned === failure.ownedPartition && pending.offset < failure.pendingOffset.offset
}
