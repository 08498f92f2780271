// Calls a queue worker's handler for each delivered record, at most `concurrency` at once. It turns the handler's outcome into the verdict
// for the broker: accept, release for a retry, reject, or return without counting an attempt.
//
// Locks are renewed on the same event loop, so the pool must not call handlers for long without a break. It starts them in *slices* of
// limited time, and lets I/O run in between. "The loop" is the queue consumer's work loop, which calls `run`.
//
// A *delivery* is one record that the worker holds under a lock from the broker. Its status is `open` until it has a verdict or the lock is
// lost.

import type { Timer } from '../../base/clock.ts'
import { LinkedQueue } from '../../base/collections.ts'
import { operand, shellQuote } from '../../base/display.ts'
import { isError } from '../../base/type-checks.ts'
import { VltavaError } from '../../model/errors.ts'
import type { RetryState } from '../cluster/retry.ts'
import { describeThrown, failureReason } from '../groups/dead-letter-producer.ts'
import { CODEC_PAUSE_MAX_MS, codecPauseMs, costsNoAttempt, nextCodecOutage } from '../groups/outages.ts'
import { isPermanentFailure, PermanentError } from '../groups/permanent-error.ts'
import { isRetried } from '../groups/run-options.ts'
import { ACCEPT, type Delivery, RETURN } from './delivery.ts'
import { retryOf } from './job-retry.ts'
import type { QueueContext } from './queue-context.ts'
import { RetryLater, releaseDelayMs } from './retry-later.ts'

/** After calling handlers for this long, the pool lets the event loop run, so that acknowledgements and renewals get through. */
const START_SLICE_MS = 20
/**
 * A slice is *quick* if the previous slice began within this time, and has ended at least as many handlers as are waiting now. Its handlers
 * start together instead of one microtask apart. Only for such quick handlers does the cost of a microtask matter.
 */
const QUICK_BATCH_MS = 100

export class HandlerPool {
  readonly #context: QueueContext
  readonly #waiting = new LinkedQueue<Delivery>()
  /** In the order of their start. A delivery whose lock is lost keeps its slot until its handler ends. */
  readonly #running = new LinkedQueue<Delivery>()
  readonly #postponed: PostponedDeliveries
  concurrency: number
  waitingCount = 0
  runningCount = 0
  startedCount = 0
  /** The number of waiting and running deliveries whose previous attempt may have crashed a worker (`mayBeAbandoned`). */
  #abandonedCount = 0
  #isPaused = false
  #isYielding = false
  /** Whether a microtask is about to start the next handler. The pool wakes the loop when it has started the last. */
  isStarting = false
  /** Set until the microtask after a batch of starts. The handlers that end meanwhile have never awaited, so their time is known. */
  #hasJustStarted = false
  #slice = { startMs: 0, startedBefore: 0, isQuick: false }
  #afterIo: Timer | null = null

  constructor(context: QueueContext) {
    this.#context = context
    this.concurrency = context.options.concurrency
    this.#postponed = new PostponedDeliveries(context)
  }

  get codecOutage(): RetryState | null {
    return this.#postponed.outage
  }

  get oldestStartedAtMs(): number | null {
    return this.#running.first?.value.startedAtMs ?? null
  }

  get isIdle(): boolean {
    return this.runningCount + this.waitingCount === 0
  }

  get hasAbandoned(): boolean {
    return this.#abandonedCount > 0
  }

  get hasReachedLimit(): boolean {
    return this.startedCount >= this.#context.options.limit && this.runningCount === 0
  }

  /** How many more deliveries could start now. */
  get freeSlots(): number {
    const { limit } = this.#context.options
    if (this.#isPaused) return 0
    const usedSlots = this.runningCount + this.#postponed.usedSlots
    return Math.max(0, Math.min(this.concurrency - usedSlots, limit - this.startedCount) - this.waitingCount)
  }

  /** Takes the deliveries for which `admits` is true, as far as it has free slots, and returns the others to the broker. */
  offer(deliveries: readonly Delivery[], admits: (delivery: Delivery) => boolean): void {
    let { freeSlots } = this
    for (const delivery of deliveries) {
      if (admits(delivery) && freeSlots-- > 0) {
        this.#waiting.add(delivery.node)
        this.waitingCount++
        if (delivery.mayBeAbandoned) this.#abandonedCount++
      } else {
        delivery.decide(RETURN)
      }
    }
  }

  /** Starts no more handlers, and gives the waiting and the postponed deliveries back to the broker. */
  pause(): void {
    this.#isPaused = true
    this.#postponed.returnAll()
    this.#returnWaiting()
  }

  /** Running handlers go on. The deliveries that have not started go back if they no longer all have a slot. */
  setConcurrency(concurrency: number): void {
    this.concurrency = concurrency
    if (this.runningCount + this.#postponed.usedSlots + this.waitingCount <= concurrency) return
    this.#postponed.returnAll()
    this.#returnWaiting()
  }

  resume(): void {
    this.#isPaused = false
  }

  /** Starts the waiting deliveries, and fails those that have run for too long. */
  run(startMs: number): void {
    const { options, wakeAt } = this.#context
    this.#postponed.run(startMs, this.#isDecoding)
    if (!this.isStarting && this.waitingCount > 0) {
      const endedCount = this.startedCount - this.#slice.startedBefore - this.runningCount
      const isQuick = endedCount >= this.waitingCount && startMs - this.#slice.startMs < QUICK_BATCH_MS
      this.#slice = { startMs, startedBefore: this.startedCount, isQuick }
      this.#startWaiting(startMs)
      if (isQuick && this.startedCount > this.#slice.startedBefore + 1) {
        this.#hasJustStarted = true
        Promise.resolve().then(() => {
          this.#hasJustStarted = false
        }, this.#context.fail)
      }
    }
    for (let oldest = this.#running.first; oldest !== null; oldest = this.#running.first) {
      const deadlineMs = oldest.value.startedAtMs! + options.handlerTimeoutMs
      if (deadlineMs > startMs) {
        wakeAt(deadlineMs)
        break
      }
      this.#timeOut(oldest.value)
    }
  }

  /** Stops waiting for the running handlers, and returns their records uncounted: they did not fail. */
  abandonRunning(): void {
    const { log, options } = this.#context
    const detail = 'The worker closed before the handler finished. The record is delivered again.'
    const error = new VltavaError('CLOSED', detail)
    let records = 0
    for (let oldest = this.#running.first; oldest !== null; oldest = this.#running.first) {
      const delivery = oldest.value
      this.#freeSlot(delivery)
      if (delivery.status !== 'open') continue
      records++
      delivery.decide(RETURN)
      delivery.abort(error)
    }
    if (records > 0) log.warn('handlers-abandoned', { group: options.group, records, detail })
  }

  close(): void {
    this.#afterIo?.cancel()
  }

  #returnWaiting(): void {
    for (let next = this.#waiting.shift(); next !== null; next = this.#waiting.shift()) {
      next.decide(RETURN)
      if (next.mayBeAbandoned) this.#abandonedCount--
    }
    this.waitingCount = 0
  }

  /**
   * Asynchronous handlers start one microtask apart. If they started together and computed after an `await` that needs no I/O, they
   * would all run before the pool could notice the time or the end of the first.
   */
  #startWaiting(startMs: number): void {
    const { clock } = this.#context
    for (let nowMs = startMs; !this.#isYielding && this.waitingCount > 0; nowMs = clock.monotonicMs()) {
      if (nowMs - this.#slice.startMs >= START_SLICE_MS) {
        this.#isYielding = true
        this.#wakeAfterIo()
        return
      }
      const delivery = this.#waiting.first!.value
      // The lock may have expired, so start nothing until a renewal has settled that.
      if (delivery.lock.isInDoubt && delivery.status === 'open') return
      this.#waiting.delete(delivery.node)
      this.waitingCount--
      if (delivery.status === 'open') this.#start(delivery, nowMs)
      else if (delivery.mayBeAbandoned) this.#abandonedCount--
      // The node is queued in `#running` unless the handler has ended already, or was not started.
      if (!this.#slice.isQuick && delivery.node.isQueued && this.waitingCount > 0) {
        this.isStarting = true
        // Cheaper than Node's queueMicrotask, which creates an AsyncResource.
        Promise.resolve().then(this.#startNext, this.#context.fail)
        return
      }
    }
  }

  readonly #startNext = (): void => {
    this.isStarting = false
    this.#startWaiting(this.#context.clock.monotonicMs())
    this.#wakeLoop()
  }

  #start(delivery: Delivery, nowMs: number): void {
    const { options, renewDueLocks } = this.#context
    const { handler } = options
    delivery.startedAtMs = nowMs
    this.#running.add(delivery.node)
    this.runningCount++
    this.startedCount++
    try {
      // The broker knows only the queue's limit of attempts, so the worker enforces the job's own limit.
      if (
        delivery.attempt > 1 &&
        delivery.attempt > (retryOf(delivery.record).attempts ?? Number.POSITIVE_INFINITY)
      )
        throw new PermanentError(
          "The job's own attempts are used up. The last one ended with a lost worker or lock.",
        )
      const result = handler(delivery.record, delivery)
      if (result === undefined) this.#accept(delivery)
      else
        Promise.resolve(result).then(
          () => {
            this.#accept(delivery)
            if (!this.#hasJustStarted) renewDueLocks()
          },
          (thrown: unknown) => {
            this.#fail(delivery, thrown)
            renewDueLocks()
          },
        )
    } catch (thrown) {
      this.#fail(delivery, thrown)
    }
  }

  #accept(delivery: Delivery): void {
    delivery.decide(ACCEPT)
    this.#postponed.onAccepted(delivery)
    this.#freeSlot(delivery)
  }

  /**
   * Handles what a handler threw. It does not count if the job is cancelled, already has a verdict, or has lost its lock. `RetryLater`
   * releases the job with a delay, and an outage of a codec postpones it. Anything else is a failed attempt, whose slot stays taken while
   * it is reported, so that a slow callback slows the consumer down.
   */
  #fail(delivery: Delivery, thrown: unknown): void {
    if (delivery.isCancelled) delivery.decide(RETURN)
    if (delivery.status !== 'open') this.#freeSlot(delivery)
    else if (thrown instanceof RetryLater) this.#retryLater(delivery, thrown)
    else if (costsNoAttempt(thrown, delivery)) this.#postpone(delivery, thrown)
    else this.#failAttempt(delivery, thrown).then(() => this.#freeSlot(delivery), this.#context.fail)
  }

  #retryLater(delivery: Delivery, request: RetryLater): void {
    const { clock, log, options, fail } = this.#context
    const { topic, partition, offset } = delivery.record
    const delayMs = releaseDelayMs(request, clock.wallMs())
    // The handler asked for an invalid delay, and `delayMs` is the error.
    if (typeof delayMs !== 'number') {
      this.#fail(delivery, delayMs)
      return
    }
    if (request.countsAttempt) {
      this.#failAttempt(delivery, request.cause ?? request, delayMs).then(
        () => this.#freeSlot(delivery),
        fail,
      )
      return
    }
    // A release with `delayMs` postpones the job without counting an attempt.
    delivery.decide({ type: 'release', error: null, cause: null, delayMs })
    log.debug('retry-later', { group: options.group, topic, partition, offset, delayMs })
    this.#freeSlot(delivery)
  }

  /** The application's handler was not called, so the delivery counts as not started. */
  #postpone(delivery: Delivery, error: VltavaError): void {
    this.#freeSlot(delivery)
    delivery.startedAtMs = null
    this.startedCount--
    this.#postponed.add(delivery, error)
    if (this.#isPaused) this.#postponed.returnAll()
  }

  /** Whether the record of a running delivery has not been decoded yet. */
  readonly #isDecoding = (): boolean => {
    for (let node = this.#running.first; node !== null; node = node.next)
      if (node.value.decoded === undefined) return true
    return false
  }

  /** Frees the slot at once, because the handler may never end. */
  #timeOut(delivery: Delivery): void {
    this.#freeSlot(delivery)
    if (delivery.isCancelled) delivery.decide(RETURN)
    if (delivery.status !== 'open') return
    const detail = `The handler did not finish within the timeout of ${this.#context.options.handlerTimeoutMs} ms.`
    const error = new VltavaError('HANDLER_FAILED', detail)
    this.#failAttempt(delivery, error).catch(this.#context.fail)
    delivery.abort(error)
  }

  /**
   * Rejects the job after a permanent error or the last of its own attempts. Otherwise it releases the job, and the broker applies the
   * queue's limit of attempts. `action` predicts the result for `onFailure`.
   */
  async #failAttempt(delivery: Delivery, thrown: unknown, retryAfterMs?: number): Promise<void> {
    const { client, log, options } = this.#context
    const { record, attempt, lock } = delivery
    const { error, cause } = failureReason(thrown)
    const { attempts, backoffMs, backoffMaxMs } = retryOf(record)
    const isFinal = isPermanentFailure(thrown) || (attempts !== undefined && attempt >= attempts)
    delivery.decide({
      type: isFinal ? 'reject' : 'release',
      error,
      cause,
      backoffMs,
      backoffMaxMs,
      retryAfterMs,
    })
    if (attempts !== undefined && attempts > lock.deliveryCountLimit)
      client.warnings.warn(
        'job-retry-limited',
        record.topic,
        `A job has ${attempts} attempts, but queue ${options.group} allows ${lock.deliveryCountLimit}. Raise retry.attempts of its workers. If the queue's policy is pinned, workers cannot change it, so run: vltava queue pin --attempts ${attempts} ${operand(shellQuote(options.group))}`,
      )
    this.#wakeAfterIo()
    const finalAction = lock.hasDeadLetterTopic ? 'dead-letter' : 'discard'
    const action = !isFinal && isRetried(thrown, attempt, lock.deliveryCountLimit) ? 'retry' : finalAction
    const { topic, partition, offset } = record
    const reason = describeThrown(thrown)
    const fields = { group: options.group, topic, partition, offset, attempt, action }
    log.warn('handler-failed', { ...fields, reason, error: isError(thrown) ? thrown : reason })
    await options.onFailure(delivery, thrown, action)
  }

  #freeSlot({ node, mayBeAbandoned }: Delivery): void {
    if (!node.isQueued) return
    this.#running.delete(node)
    if (mayBeAbandoned) this.#abandonedCount--
    this.runningCount--
    this.#wakeLoop()
  }

  #wakeLoop(): void {
    // The loop runs after the last start.
    if (this.isStarting) return
    if (this.runningCount > 0) {
      this.#wakeAfterIo()
      return
    }
    this.#context.wake()
    if (this.#isYielding) return
    this.#afterIo?.cancel()
    this.#afterIo = null
  }

  /** Handlers that end in the same turn of the event loop share one acknowledgement and one fetch. */
  #wakeAfterIo(): void {
    this.#afterIo ??= this.#context.clock.afterPendingIo(() => {
      this.#afterIo = null
      this.#isYielding = false
      this.#context.wake()
    })
  }
}

/**
 * Up to this many records wait without taking one of the worker's `concurrency` slots, which lets other records pass. The limit bounds the
 * memory, and the calls to the failing service.
 */
const WITHOUT_SLOT_MAX = 32

/**
 * A codec can be unavailable for a while, for example if it depends on a schema registry. That is not the job's fault, so it must not cost
 * an attempt. This class holds such records for a pause, and then returns them to the broker uncounted, so that any worker can try again.
 * Returning them at once would spin, because the broker delivers a returned record first.
 */
class PostponedDeliveries {
  readonly #context: QueueContext
  readonly #deliveries: Delivery[] = []
  outage: RetryState | null = null
  /**
   * The record that failed last. Its success ends the outage. That of another record does not, because its schema may just be cached. The
   * outage also ends if no record fails for a while after the pause.
   */
  #lastFailed: string | null = null
  #returnAtMs = Number.NEGATIVE_INFINITY

  constructor(context: QueueContext) {
    this.#context = context
  }

  get usedSlots(): number {
    return Math.max(0, this.#deliveries.length - WITHOUT_SLOT_MAX)
  }

  add(delivery: Delivery, error: VltavaError): void {
    const nowMs = this.#context.clock.monotonicMs()
    this.outage = nextCodecOutage(this.#context, this.outage, error)
    this.#lastFailed = recordId(delivery)
    if (this.#deliveries.push(delivery) === 1) this.#returnAtMs = nowMs + codecPauseMs(this.outage, nowMs)
  }

  onAccepted(delivery: Delivery): void {
    if (this.outage === null || this.#deliveries.length > 0) return
    if (recordId(delivery) === this.#lastFailed) this.outage = null
  }

  /** @param isDecoding whether the codec is running, and so may be about to fail again */
  run(nowMs: number, isDecoding: () => boolean): void {
    if (this.outage === null) return
    const { wakeAt } = this.#context
    if (nowMs < this.#returnAtMs) {
      wakeAt(this.#returnAtMs)
      return
    }
    this.returnAll()
    // If the records do not fail here again, the codec works or another worker has them.
    const endsAtMs = this.#returnAtMs + CODEC_PAUSE_MAX_MS
    if (nowMs < endsAtMs) wakeAt(endsAtMs)
    else if (isDecoding()) wakeAt(nowMs + CODEC_PAUSE_MAX_MS)
    else this.outage = null
  }

  returnAll(): void {
    for (const delivery of this.#deliveries.splice(0)) delivery.decide(RETURN)
  }
}

function recordId({ record: { topic, partition, offset } }: Delivery): string {
  return `${topic}/${partition}/${offset}`
}
