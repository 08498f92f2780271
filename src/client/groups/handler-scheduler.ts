// Implements one call of `consumer.run()`, on which the workers of typed topics are built (`isWorker`). It keeps up to `concurrency`
// handlers running, and decides what follows if one throws: a retry, a smaller batch, a dead letter, or the end of `run`. In the last case
// it first waits for the running handlers, up to `revokeTimeoutMs`.
//
// Each handler works on a *task*: a record or a batch, through all of its attempts. The HandlerTaskQueue decides which task may start next.
// With `exactlyOnce`, the records that the handler sends are its *output*, which the worker collects and later writes in one transaction
// with the offsets.
//
// A partition is in the phase `released` once the consumer has given it up or lost it. Its unfinished records are then forgotten.
import { isError } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, TopicId } from '../../model/ids.ts'
import type { RetryState } from '../cluster/retry.ts'
import { stripPeriod } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { Assignment } from './assignment.ts'
import type { ConsumerCoordinator } from './consumer-coordinator.ts'
import { DeadLetterProducer, describeThrown } from './dead-letter-producer.ts'
import type { OutputFallback, OutputQueue } from './exactly-once-committer.ts'
import type { GroupContext } from './group-context.ts'
import { type HandlerTask, HandlerTaskQueue, isRetry } from './handler-task-queue.ts'
import { codecPauseMs, costsNoAttempt, nextCodecOutage } from './outages.ts'
import {
  deliverySignal,
  describePartition,
  type OwnedPartition,
  type PendingDelivery,
  type PendingOffset,
} from './owned-partition.ts'
import {
  type RecordHandler,
  type ResolvedRunOptions,
  stepAfterFailure,
  type WorkerHandlerContext,
} from './run-options.ts'

/** A record that failed its last attempt and was not dead-lettered. */
interface HandlerFailure {
  readonly ownedPartition: OwnedPartition
  readonly pendingOffset: PendingOffset
  readonly attempt: number
  readonly cause: unknown
  readonly deadLetterError: VltavaError | null
}

/**
 * How a call of the handler ended.
 * - `processed`: the handler has succeeded, or it has failed for good and the record is dead-lettered or erased.
 * - `unfinished`: the record is abandoned, and will be delivered again.
 * - `retry`: the task runs again after a backoff.
 * - `postponed`: a codec is unavailable, so the task runs again without using up an attempt.
 * - `split`: a batch has failed, and its records are retried in smaller batches.
 * - A HandlerFailure: the record has failed for good, which ends `run`.
 */
type HandlerOutcome = 'processed' | 'postponed' | 'unfinished' | 'retry' | 'split' | HandlerFailure

export class HandlerScheduler {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #coordinator: ConsumerCoordinator
  readonly #handler: RecordHandler
  readonly #options: ResolvedRunOptions
  readonly #queue: HandlerTaskQueue
  readonly #deadLetterProducer: DeadLetterProducer | null
  /** null without `exactlyOnce`. */
  readonly #outputs: OutputQueue | null
  #runningHandlerCount = 0
  /** The lowest-offset failure in the partition that failed first. */
  #failure: HandlerFailure | null = null
  /** Set when `run` begins to end, so that no failed call keeps retrying its dead letter. */
  #isStopped = false
  /** Set later than `#isStopped`, when the wait for the running handlers is over. Their outcomes then no longer count. */
  #hasFinished = false

  constructor(
    context: GroupContext,
    coordinator: ConsumerCoordinator,
    handler: RecordHandler,
    options: ResolvedRunOptions,
  ) {
    const { deadLetterTopic } = options.retry
    this.#context = context
    this.#coordinator = coordinator
    this.#assignment = coordinator.assignment
    this.#handler = handler
    this.#options = options
    this.#queue = new HandlerTaskQueue(context, coordinator.assignment, options)
    this.#deadLetterProducer =
      deadLetterTopic === null ? null : new DeadLetterProducer(context, deadLetterTopic)
    this.#outputs = coordinator.exactlyOnce?.outputs ?? null
  }

  get isBusy(): boolean {
    return this.#runningHandlerCount > 0 || this.#queue.hasReadyTasks
  }

  get takesRecords(): boolean {
    return !this.isBusy && this.#failure === null && this.#queue.readAhead.hasSpace
  }

  /** Resolves when the consumer has closed. After an error it waits for the running handlers, then rejects. */
  async run(): Promise<void> {
    const { changeNotifier } = this.#context
    const { exactlyOnce } = this.#coordinator
    const hasEnded = (): boolean => this.#coordinator.hasConsumptionEnded()
    this.#assignment.beginReading(this.#options.concurrency > 1, this.#queue.readAhead)
    try {
      if (exactlyOnce !== null) await changeNotifier.awaitUnlessCancelled(hasEnded, exactlyOnce.prepare())
      if (this.#deadLetterProducer !== null)
        await changeNotifier.awaitUnlessCancelled(hasEnded, this.#deadLetterProducer.checkTopic())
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
    throw this.#toRunError(this.#failure)
  }

  /**
   * Waits for the running handlers. After a failure, earlier records of that partition still run, so that the position reaches
   * the failed record. They may start only in the first half of `revokeTimeoutMs`, to have time to finish.
   */
  async #finish(): Promise<void> {
    const { options, clock, changeNotifier } = this.#context
    const lastStartMs = clock.monotonicMs() + options.revokeTimeoutMs / 2
    this.#isStopped = true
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
    await this.#deadLetterProducer?.close()
  }

  /** Pulls tasks from the queue while a slot is free. After a `#failure`, it starts only earlier records of that partition. */
  #startHandlers(): void {
    const { clock } = this.#context
    const { concurrency } = this.#options
    for (let startedCount = 0; ; ) {
      // Check on every iteration, because the handler that just started may have called `seek`.
      this.#queue.removeObsoleteTasks()
      if (this.#runningHandlerCount >= concurrency || this.#outputs?.isFull) return
      // A running handler may have failed already, so yield to let it report that before synchronous handlers run far ahead. Each handler
      // that has ended has notified `changeNotifier`, which resumes this loop.
      if (this.#runningHandlerCount > 0 && startedCount >= concurrency) return
      const nowMs = clock.monotonicMs()
      // After a time slice of deliveries, no task starts until the event loop has had a turn. `changeNotifier` then resumes this loop.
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

  /** Handles the task's record, and the following ones of the same fetched batch for as long as the handler is synchronous. */
  #callHandler(task: HandlerTask): void {
    // `advance` ends the record as processed and reuses the task for the next one. If it cannot, it returns false and changes nothing.
    do if (!this.#invoke(task)) return
    while (this.#queue.advance(task))
    this.#handleOutcome(task, 'processed')
  }

  /**
   * Calls the handler for the task's record. Returns true if the handler has processed it synchronously. Otherwise
   * `#onAsyncOutcome` is called, always asynchronously.
   */
  #invoke(task: HandlerTask): boolean {
    const handler = this.#handler
    const call = new HandlerCall(task)
    const context: WorkerHandlerContext = this.#context.options.isWorker ? call : new Proxy(call, OWN_SIGNAL)
    if (task.batch !== null) context.batch = task.batch
    // Only a worker's handler gets `isRetry`. It says that a record has waited in memory since a failure, and may be erased by now.
    if (context === call && (isRetry(task) || task.batch?.isRetry === true)) context.isRetry = true
    if (this.#outputs !== null) this.#enableOutput(task, context, this.#outputs)
    try {
      const result = handler(task.value!, context)
      if (typeof (result as Partial<PromiseLike<unknown>> | null | undefined)?.then !== 'function')
        return true
      this.#awaitResult(task, context, result)
    } catch (cause) {
      this.#reportFailure(task, context, cause)
    }
    return false
  }

  // The next three methods are separate from `#invoke`, which would otherwise allocate their closures' context for every record.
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

  #awaitResult(task: HandlerTask, context: WorkerHandlerContext, result: unknown): void {
    Promise.resolve(result).then(
      () => this.#onAsyncOutcome(task, 'processed'),
      (cause: unknown) => this.#reportFailure(task, context, cause),
    )
  }

  #reportFailure(task: HandlerTask, context: WorkerHandlerContext, cause: unknown): void {
    this.#handleFailure(task, context, cause).then(
      (outcome) => this.#onAsyncOutcome(task, outcome),
      this.#context.fail,
    )
  }

  readonly #onAsyncOutcome = (task: HandlerTask, outcome: HandlerOutcome): void => {
    if (outcome === 'processed' && this.#queue.advance(task)) this.#callHandler(task)
    else this.#handleOutcome(task, outcome)
  }

  #handleOutcome(task: HandlerTask, outcome: HandlerOutcome): void {
    this.#runningHandlerCount--
    if (this.#hasFinished) {
      // The handler outlived its `run` call. Bypass that call's task queue, which could pause partitions of a later call.
      this.#assignment.endDelivery(task, false)
    } else if (outcome === 'retry') {
      const { backoffMs, backoffMaxMs } = this.#options.retry
      const baseMs = Math.max(
        backoffMs,
        Math.min(backoffMaxMs, backoffMs * 2 ** Math.min(task.attempt - 1, 30)),
      )
      task.attempt++
      const jitterMs = this.#context.client.environment.random.below(1 + Math.floor(baseMs / 5))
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
    const step = stepAfterFailure(cause, attempt, batch, this.#options.retry.attempts)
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
   * Whether the record is or may have been erased, in which case no dead letter may copy it. Retries while that cannot be found out.
   * Resolves to the last error if `givesUp` ends those retries.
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

  /** The error that `consumer.run()` rejects with. It names the offset to resume at, so call this once that offset is final. */
  #toRunError({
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
    const detail = `${failed} The dead letter to "${this.#options.retry.deadLetterTopic}" failed too: ${message}`
    return new VltavaError(code, detail, { cause, definite, retriable })
  }
}

function precedesFailedRecord({ owned, pending }: HandlerTask, failure: HandlerFailure): boolean {
  return owned === failure.ownedPartition && pending.offset < failure.pendingOffset.offset
}

/** @param position the offset at which consumption resumes; null if the consumer no longer owns the partition. */
function describeResumeOffset(position: number | null, failedOffset: number): string {
  if (position === null) return 'The next owner of the partition continues at the committed offset.'
  if (position === failedOffset) return 'The position stays there.'
  if (position > failedOffset) return `A seek has moved the position to offset ${position}.`
  return `Earlier records are unfinished too, so the position stays at offset ${position}.`
}

/**
 * The second argument of a handler. Its signal is created on first use, because that costs more than the rest of a delivery. It is a getter
 * of the class, which `{ ...context }` would lose, so the handlers of `consumer.run()` get the call behind the proxy `OWN_SIGNAL`.
 */
class HandlerCall implements WorkerHandlerContext {
  declare readonly attempt: number
  readonly #offset: Offset
  #delivery: PendingDelivery

  constructor(task: HandlerTask) {
    this.attempt = task.attempt
    this.#offset = task.pending.offset
    this.#delivery = task
  }

  get signal(): AbortSignal {
    const { owned, pending } = this.#delivery
    // A task can be reused for the next fetched record. If that has happened, this call has finished, and gets a signal of its own
    // instead of that of the later record.
    if (pending.offset !== this.#offset) {
      const finished = { ...pending, offset: this.#offset, abortController: null }
      this.#delivery = { value: null, owned, pending: finished }
    }
    return deliverySignal(this.#delivery)
  }
}

/**
 * Makes a call behave as `{ attempt, get signal() }`, a literal that V8 takes longer to create than the client takes to deliver a record.
 * `{ ...context }` and `Object.keys(context)` see only own properties. These traps define `signal` as one when such an operation begins, so
 * a handler that only reads `context.signal` does not pay for that.
 */
const OWN_SIGNAL: ProxyHandler<HandlerCall> = {
  // The getter needs the call as its receiver, because a proxy has no private fields.
  get: (call, name) => Reflect.get(call, name),
  ownKeys: (call) => Reflect.ownKeys(withOwnSignal(call)),
  getOwnPropertyDescriptor: (call, name) => Reflect.getOwnPropertyDescriptor(withOwnSignal(call), name),
  preventExtensions: (call) => Reflect.preventExtensions(withOwnSignal(call)),
}

function withOwnSignal(call: HandlerCall): HandlerCall {
  if (Object.hasOwn(call, 'signal')) return call
  const get = (): AbortSignal => Reflect.get(HandlerCall.prototype, 'signal', call)
  return Object.defineProperty(call, 'signal', { get, enumerable: true, configurable: true })
}
