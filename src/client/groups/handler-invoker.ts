// Calls the user's handler for a record, and decides what follows if it throws: a retry, a smaller batch, a dead letter, or failing `run`.
//
// This is part of `consumer.run()` in a consumer group, on which the workers of typed topics are built (`isWorker`). A task is a record or
// a batch, through all of its attempts. With `exactlyOnce`, the records that the handler sends are its output, which the worker collects
// and later writes in one transaction with the offsets. A codec outage is the failure of a service that a codec needs, such as a schema
// registry, and says nothing about the record.

import { isError } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { stripPeriod } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { codecPauseMs, costsNoAttempt, nextCodecOutage } from './codec-outage.ts'
import { DeadLetterProducer } from './dead-letter-producer.ts'
import { describeThrown } from './failure-reason.ts'
import type { GroupContext, RetryState } from './group-context.ts'
import { HandlerCall, toApplicationContext } from './handler-call.ts'
import { isRetry } from './handler-task-queue.ts'
import type { OutputFallback, OutputQueue } from './output-queue.ts'
import { describePartition, type OwnedPartition, type PendingOffset } from './owned-partition.ts'
import { isPermanentFailure } from './permanent-error.ts'
import type { HandlerTask } from './read-ahead-limiter.ts'
import type { RecordHandler, ResolvedRetryOptions, WorkerHandlerContext } from './run-options.ts'

/** A record that failed its last attempt and was not dead-lettered. */
export interface HandlerFailure {
  readonly ownedPartition: OwnedPartition
  readonly pendingOffset: PendingOffset
  readonly attempt: number
  readonly cause: unknown
  readonly deadLetterError: VltavaError | null
}

/**
 * How a call of the handler ended.
 * - `unfinished`: the record is abandoned, and will be delivered again.
 * - `postponed`: the record is retried, and the failure does not count as an attempt.
 * - `split`: a batch has failed, and its records are retried in smaller batches.
 */
export type HandlerOutcome = 'processed' | 'postponed' | 'unfinished' | 'retry' | 'split' | HandlerFailure

type OnOutcome = (task: HandlerTask, outcome: HandlerOutcome) => void

export class HandlerInvoker {
  readonly #context: GroupContext
  readonly #handler: RecordHandler
  readonly #retryOptions: ResolvedRetryOptions
  readonly #deadLetterProducer: DeadLetterProducer | null
  /** null without `exactlyOnce`. */
  readonly #outputs: OutputQueue | null
  #isStopped = false

  constructor(
    context: GroupContext,
    handler: RecordHandler,
    retryOptions: ResolvedRetryOptions,
    outputs: OutputQueue | null,
  ) {
    this.#outputs = outputs
    this.#context = context
    this.#handler = handler
    this.#retryOptions = retryOptions
    this.#deadLetterProducer =
      retryOptions.deadLetterTopic === null
        ? null
        : new DeadLetterProducer(context, retryOptions.deadLetterTopic)
  }

  async checkDeadLetterTopic(): Promise<void> {
    await this.#deadLetterProducer?.checkTopic()
  }

  /**
   * Calls the user's handler for the task's record. Returns true if the handler has processed it synchronously. Otherwise
   * `onOutcome` is called, always asynchronously.
   */
  invoke(task: HandlerTask, onOutcome: OnOutcome): boolean {
    const handler = this.#handler
    const call = new HandlerCall(task)
    const context: WorkerHandlerContext = this.#context.options.isWorker ? call : toApplicationContext(call)
    if (task.batch !== null) context.batch = task.batch
    // Only a worker's handler gets `isRetry`. It says that a record has waited in memory since a failure, and may be erased by now.
    if (context === call && (isRetry(task) || task.batch?.isRetry === true)) context.isRetry = true
    if (this.#outputs !== null) this.#enableOutput(task, context, this.#outputs)
    try {
      const result = handler(task.value!, context)
      if (typeof (result as Partial<PromiseLike<unknown>> | null | undefined)?.then !== 'function')
        return true
      this.#awaitResult(task, context, result, onOutcome)
    } catch (cause) {
      this.#reportFailure(task, context, cause, onOutcome)
    }
    return false
  }

  backoff(attempt: number): { readonly baseMs: number; readonly jitterMs: number } {
    const { backoffMs, backoffMaxMs } = this.#retryOptions
    const baseMs = Math.max(backoffMs, Math.min(backoffMaxMs, backoffMs * 2 ** Math.min(attempt - 1, 30)))
    return { baseMs, jitterMs: this.#context.client.environment.random.below(1 + Math.floor(baseMs / 5)) }
  }

  /** The error that `consumer.run()` rejects with. It names the offset to resume at, so call this once that offset is final. */
  toRunError({
    ownedPartition,
    pendingOffset: { offset },
    attempt,
    cause,
    deadLetterError,
  }: HandlerFailure): VltavaError {
    const position = ownedPartition.phase === 'released' ? null : ownedPartition.processedPosition!.offset
    const failed =
      `The handler failed at offset ${offset} of ${describePartition(ownedPartition)}, in attempt ${attempt}: ` +
      `${stripPeriod(describeThrown(cause))}. ${describeResumeOffset(position, offset)}`
    if (deadLetterError === null) {
      const skip = position === offset ? `, seek to offset ${offset + 1} to skip the record,` : ''
      const reset =
        position === offset
          ? ` To skip the record, stop the group and move this partition to offset ${offset + 1} with "vltava group reset".`
          : ''
      const remedy = this.#context.options.isWorker
        ? `Fix the cause and start the worker again, or set the option deadLetter.${reset}`
        : `Fix the handler${skip} or set retry.deadLetterTopic.`
      return new VltavaError('HANDLER_FAILED', `${failed} ${remedy}`, { cause })
    }
    const { code, message, definite, retriable } = deadLetterError
    const detail = `${failed} The dead letter to "${this.#retryOptions.deadLetterTopic}" failed too: ${message}`
    return new VltavaError(code, detail, { cause, definite, retriable })
  }

  stop(): void {
    this.#isStopped = true
  }

  async close(): Promise<void> {
    await this.#deadLetterProducer?.close()
  }

  /**
   * With `exactlyOnce`: makes a dead letter of a record whose handler succeeded, but whose output was refused when the worker wrote it. The
   * record is not retried, because later records of the same key may have been handled since.
   */
  readonly #deadLetterRefused: OutputFallback['deadLetter'] = async (
    { input, topicId, attempt },
    error,
    write,
  ) => {
    const { signal } = new AbortController()
    const context: WorkerHandlerContext = {
      attempt,
      signal,
      isFinal: true,
      collectOutput: () => Promise.reject(error),
    }
    // The call fails before it reaches the application's handler, and so reports the error to `onError` and to the trace.
    await Promise.allSettled([this.#handler(input, context)])
    const isErased = await this.#isErased(input, topicId, () => this.#isStopped)
    if (isErased instanceof VltavaError) throw isErased
    if (!isErased) await this.#deadLetterProducer!.send(input, attempt, error, write)
    return !isErased
  }

  /**
   * Whether the record is or may have been erased, in which case no dead letter may copy it. Retries while that cannot be found out. Resolves to the
   * last error if `givesUp` ends those retries.
   */
  async #isErased(
    record: ConsumerRecord,
    topicId: TopicId,
    givesUp: () => boolean,
  ): Promise<boolean | VltavaError> {
    const { client, options, clock, changeNotifier } = this.#context
    for (let outage: RetryState | null = null; ; ) {
      try {
        return (await options.isErased?.(client, record, topicId)) === true
      } catch (thrown) {
        outage = nextCodecOutage(this.#context, outage, toVltavaError(thrown))
        if (await changeNotifier.until(givesUp, codecPauseMs(outage, clock.monotonicMs())))
          return outage.error
      }
    }
  }

  // The next three methods are separate from `invoke`, which would otherwise allocate their closures' context for every record.
  #enableOutput(task: HandlerTask, context: WorkerHandlerContext, outputs: OutputQueue): void {
    const fallback = this.#deadLetterProducer && {
      input: task.value!,
      topicId: task.owned.topicId,
      attempt: task.attempt,
      deadLetter: this.#deadLetterRefused,
    }
    // `fallback` makes a dead letter of the record if its output is refused later. The output of a batch belongs to several records, so
    // `isolate` makes them go to the handler alone when they are read again.
    context.collectOutput = (attempt) => {
      const { batch } = task
      const isShared = fallback !== null && batch !== null && batch.count > 1
      return outputs.collect(task, attempt, isShared ? { ...fallback, isolate: batch.isolator() } : fallback)
    }
  }

  #awaitResult(
    task: HandlerTask,
    context: WorkerHandlerContext,
    result: unknown,
    onOutcome: OnOutcome,
  ): void {
    Promise.resolve(result).then(
      () => onOutcome(task, 'processed'),
      (cause: unknown) => this.#reportFailure(task, context, cause, onOutcome),
    )
  }

  #reportFailure(
    task: HandlerTask,
    context: WorkerHandlerContext,
    cause: unknown,
    onOutcome: OnOutcome,
  ): void {
    this.#handleFailure(task, context, cause).then((outcome) => onOutcome(task, outcome), this.#context.fail)
  }

  /**
   * Decides the outcome of a failed call, and writes the dead letter after the last attempt. A record whose status is no longer `open`, as
   * after a seek has skipped or dropped it, gets neither a retry nor a dead letter.
   */
  async #handleFailure(
    task: HandlerTask,
    context: WorkerHandlerContext,
    cause: unknown,
  ): Promise<HandlerOutcome> {
    task.batch?.noteFailure()
    if (costsNoAttempt(cause, context)) {
      task.codecOutage = nextCodecOutage(this.#context, task.codecOutage ?? null, cause)
      return 'postponed'
    }
    task.codecOutage = undefined
    const { owned: ownedPartition, pending: pendingOffset, attempt, batch } = task
    const record = task.value!
    const { options, log } = this.#context
    const error = describeThrown(cause)
    const fields = {
      group: options.group,
      ...ownedPartition.topicPartition,
      offset: pendingOffset.offset,
      attempt,
      ...(batch && { recordsCount: batch.count }),
    }
    log.warn('handler-failed', { ...fields, reason: error, error: isError(cause) ? cause : error })
    if (pendingOffset.status !== 'open') return 'unfinished'
    const step = stepAfterFailure(cause, { attempt, batch }, this.#retryOptions.attempts)
    // `failCall` tells the batch that its handler has failed, so that later calls get fewer records. A record that could not be decoded
    // (`decoded` is unset) says nothing about the handler, so the batches then keep their size.
    if (step === 'split' || (step === 'give-up' && context.decoded !== undefined)) batch?.failCall()
    if (step !== 'give-up') return step
    if (this.#deadLetterProducer === null)
      return { ownedPartition, pendingOffset, attempt, cause, deadLetterError: null }
    const outputs = this.#outputs
    const givesUp = (): boolean => this.#isStopped || pendingOffset.status !== 'open'
    while (!givesUp()) {
      const isErased = await this.#isErased(record, ownedPartition.topicId, givesUp)
      if (isErased instanceof VltavaError || pendingOffset.status !== 'open') break
      if (isErased) return 'processed'
      try {
        await this.#deadLetterProducer.send(
          record,
          attempt,
          cause,
          outputs && ((letter) => outputs.collectDeadLetter(task, letter)),
        )
        return 'processed'
      } catch (thrown) {
        const deadLetterError = toVltavaError(thrown)
        const deadLetterTopic = this.#deadLetterProducer.topic
        log.warn('dead-letter-failed', { ...fields, deadLetterTopic, error: deadLetterError.message })
        // A worker waits out an outage of the dead-letter topic. It needs no backoff, because each send has waited for its timeout.
        if (options.isWorker && deadLetterError.code === 'DELIVERY_TIMEOUT') continue
        return { ownedPartition, pendingOffset, attempt, cause, deadLetterError }
      }
    }
    return 'unfinished'
  }
}

export function isRetried(thrown: unknown, attempt: number, attempts: number): boolean {
  return attempt < attempts && !isPermanentFailure(thrown)
}

/** What follows a failed call. A batch that gets no more retries is split, so only a record that has failed alone is given up. */
export function stepAfterFailure(
  thrown: unknown,
  { attempt, batch }: Pick<HandlerTask, 'attempt' | 'batch'>,
  attempts: number,
): 'retry' | 'split' | 'give-up' {
  if (isRetried(thrown, attempt, attempts) && batch?.mayRetry !== false) return 'retry'
  return batch !== null && batch.count > 1 ? 'split' : 'give-up'
}

/** @param position the offset at which consumption resumes; null if the consumer no longer owns the partition. */
function describeResumeOffset(position: number | null, failedOffset: number): string {
  if (position === null) return 'The next owner of the partition continues at the committed offset.'
  if (position === failedOffset) return 'The position stays there.'
  if (position > failedOffset) return `A seek has moved the position to offset ${position}.`
  return `Earlier records are unfinished too, so the position stays at offset ${position}.`
}
