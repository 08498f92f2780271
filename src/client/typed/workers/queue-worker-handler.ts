// Adapts a typed handler and its callbacks to a queue consumer, which knows only raw records. A *job* is a record of a queue.
//
// A `Deliver` function takes `(original, raw, context)`, decodes the record, and calls the handler:
// - `raw` is the record as fetched. It may be a *replay*: the copy of a failed job that was sent to a retry topic for another try.
// - `original` comes from `originalRecord`. For a replay, that builds a new object with the topic, partition and offset that the job first
//   had. For any other record it returns `raw` itself, so `original !== raw` is the test for a replay.
// - `context` is a `Delivery`: one attempt at the job by this worker, with the job's lock, an abort signal, and a way to cancel it.
//
// An *erasure* removes the records of a key on request. A replay is a copy in another topic, so the worker must ask whether its original
// has been erased.
import { isPromiseLike } from '../../../base/async/promises.ts'
import type { Timer } from '../../../base/clock.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { retryDelayMs } from '../../cluster/retry.ts'
import { describeThrown } from '../../groups/dead-letter-producer.ts'
import type { Delivery } from '../../queues/delivery.ts'
import type { QueueConsumerOptions } from '../../queues/queue-context.ts'
import { RENEWALS_PER_LOCK } from '../../queues/share-session.ts'
import type { ResultWriter } from './job-result-writer.ts'
import type { ResolvedQueueWorkerOptions } from './queue-worker-options.ts'
import { isErased, mayBeErased } from './replay-check.ts'
import {
  createDeliver,
  type Deliver,
  decodedFields,
  originalRecord,
  reportFailure,
  type WorkerContext,
  type WorkerHandler,
  type WorkerRecord,
} from './worker-handler.ts'

/** Declared as a class, because only the accessors of a class are left out of the type of a spread. */
declare class JobSignal {
  /**
   * Aborts when the handler's outcome no longer counts. Its `reason` is a VltavaError: JOB_CANCELLED, LOCK_LOST, HANDLER_FAILED after
   * `timeout`, or CLOSED after `shutdownTimeout`. It is a getter, so `{ ...record }` leaves it out.
   */
  get signal(): AbortSignal
}

/** The argument of a queue worker's handler. A replayed record has the topic, partition, offset and timestamp of the original. */
export interface QueueRecord<Value, Key = string> extends JobSignal, WorkerRecord<Value, Key> {
  /** The `id` with which the job was sent. Absent if it has none. */
  readonly id?: string
  /** The attempt number, from 1. The broker counts it across all workers. It restarts if the record is replayed. */
  readonly attempt: number
}

/** Processes one record of a queue. Returning accepts the record, and throwing fails the attempt. */
export type QueueHandler<Value, Key = string> = (record: QueueRecord<Value, Key>) => unknown

/** The argument of the handler of a queue worker with `results`. */
export interface ResultRecord<Value, Key, Result> extends QueueRecord<Value, Key> {
  /**
   * Appends a value to the results topic, under the job's key. It need not be awaited. It rejects only for a value that is invalid or
   * too large, and logs other errors. After the attempt has ended, it does nothing.
   */
  readonly progress: (value: Result) => Promise<void>
}

/** Processes one record of a queue, and returns its result. It may return nothing if the results topic has `tombstones: true`. */
export type ResultHandler<Value, Key, Result> = (
  record: ResultRecord<Value, Key, Result>,
  // biome-ignore lint/suspicious/noConfusingVoidType: a function without a return statement has this type
) => Result | PromiseLike<Result> | (null extends Result ? void | PromiseLike<Result | void> : never)

/** @param workers one for each topic, the most urgent first. They differ only in their decoders. */
export function toQueueCallbacks(
  workers: readonly WorkerContext<ResolvedQueueWorkerOptions>[],
  handler: WorkerHandler<unknown, unknown>,
  resultWriter: ResultWriter | null,
): Pick<QueueConsumerOptions, 'handler' | 'onFailure' | 'onAcknowledged'> {
  const { client, options } = workers[0]!
  const { group, onAcknowledged } = options
  // Each subscribed topic has a route. Its `source` names the topic to which the jobs were sent: the topic itself or, for a retry topic,
  // the one whose replays it holds. `priority` is the index of that source among the worker's topics.
  const routes = new Map(
    options.consumer.topics.map(({ topic, priority }) => {
      const deliver = createQueueDeliver(workers[priority]!, handler, resultWriter)
      return [topic, { source: options.topics[priority]!, deliver }]
    }),
  )
  const logCallbackError = (thrown: unknown): void =>
    client.context.environment.log.warn('on-acknowledged-failed', { group, error: describeThrown(thrown) })
  return {
    handler: (raw, context) => {
      const { source, deliver } = routes.get(raw.topic)!
      return deliver(originalRecord(raw, source), raw, context)
    },
    onFailure: ({ record: raw, attempt, decoded }, thrown, action) => {
      const { topic, partition, offset } = originalRecord(raw, routes.get(raw.topic)!.source)
      return reportFailure(client, options, thrown, {
        topic,
        partition,
        offset,
        attempt,
        action,
        raw,
        ...decodedFields(decoded),
      })
    },
    onAcknowledged:
      onAcknowledged &&
      (({ record: raw, attempt, decoded }, { type, outcome, error }) => {
        const original = originalRecord(raw, routes.get(raw.topic)!.source)
        // A replay that is accepted without being decoded has been erased. Do not report it, because `raw` would show its erased value.
        if (original !== raw && type === 'accept' && decoded === undefined) return
        const { topic, partition, offset } = original
        try {
          const result = onAcknowledged({ topic, partition, offset, attempt, type, outcome, error, raw })
          if (isPromiseLike(result)) result.then(undefined, logCallbackError)
        } catch (thrown) {
          logCallbackError(thrown)
        }
      }),
  }
}

/**
 * Returns the function that the consumer's handler calls for each record of a topic. That function chooses `runWatched` for a replay whose
 * original could be erased, and `runPlain` for any other record. Both then call, in this order:
 * 1. the function from `createDeliver`, which skips a replay that is erased already, and decodes the record;
 * 2. with the option `results`, the wrapper of `resultWriter`, which stores the handler's progress and result in the results topic;
 * 3. only in `runWatched`, the wrapper of a `ReplayWatch`, which cancels the job if the original is erased while the handler runs;
 * 4. the application's handler.
 */
function createQueueDeliver(
  worker: WorkerContext<ResolvedQueueWorkerOptions>,
  handler: WorkerHandler<unknown, unknown>,
  resultWriter: ResultWriter | null,
): Deliver {
  // Puts steps 1 and 2 before `inner`. The wrapper of step 2 belongs to one delivery, so with it both steps are built for each record.
  const adaptHandler = (inner: WorkerHandler<unknown, unknown>): Deliver =>
    resultWriter === null
      ? createDeliver(worker, inner, { isQueue: true })
      : (original, raw, context) =>
          createDeliver(worker, resultWriter.wrap(inner, original, context as Delivery), { isQueue: true })(
            original,
            raw,
            context,
          )
  const client = worker.client.context
  const runPlain = adaptHandler(handler)
  const runWatched: Deliver = async (original, raw, context) => {
    const watch = new ReplayWatch(client, original.topic, context as Delivery)
    try {
      await adaptHandler(watch.wrap(handler, { storesResult: resultWriter !== null }))(original, raw, context)
    } finally {
      watch.stop()
    }
  }
  return (original, raw, context) =>
    (original !== raw && mayBeErased(client, original.topic, [raw]) ? runWatched : runPlain)(
      original,
      raw,
      context,
    )
}

/**
 * Cancels the running handler of a replay if the original record is erased meanwhile (ADR 117). The leader of the retry topic does not
 * learn of the erasure, so it cannot notify the worker, and the worker polls instead. The cancelled job returns to the queue without losing
 * an attempt. The check before its next attempt (replay-check.ts) then finishes it without calling the handler.
 */
class ReplayWatch {
  readonly #context: ClientContext
  readonly #sourceTopic: string
  readonly #delivery: Delivery
  #timer: Timer | null = null
  #isStopped = false

  /** Checks as often as the lock is renewed, until `stop` is called or the delivery's signal aborts. */
  constructor(context: ClientContext, sourceTopic: string, delivery: Delivery) {
    this.#context = context
    this.#sourceTopic = sourceTopic
    this.#delivery = delivery
    delivery.signal.addEventListener('abort', this.stop)
    this.#schedule()
  }

  readonly stop = (): void => {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Returns a handler that checks once more before its failure is reported, or its result is stored. */
  wrap(
    handler: WorkerHandler<unknown, unknown>,
    { storesResult }: { readonly storesResult: boolean },
  ): WorkerHandler<unknown, unknown> {
    return async (record) => {
      let result: unknown
      try {
        result = await handler(record)
      } catch (thrown) {
        await this.#checkUntilKnown()
        throw thrown
      }
      if (storesResult) await this.#checkUntilKnown()
      return result
    }
  }

  #schedule(): void {
    if (this.#isStopped) return
    const intervalMs = Math.ceil(this.#delivery.lock.durationMs / RENEWALS_PER_LOCK)
    this.#timer = this.#context.environment.clock.setTimer(intervalMs, () => {
      this.#check().then(() => this.#schedule(), this.stop)
    })
  }

  /** Waits out an outage of the source topic for as long as the job is locked, because giving up would run the handler again. */
  async #checkUntilKnown(): Promise<void> {
    const { backoffSleeper, settings, environment } = this.#context
    for (let failures = 1; !this.#isStopped && !(await this.#check()); failures++) {
      if (backoffSleeper.isStopped) return this.#delivery.cancel()
      await backoffSleeper.sleep(retryDelayMs(failures, settings, environment.random))
    }
  }

  /** Cancels the job if its original is erased. Resolves to false if the brokers could not tell. */
  async #check(): Promise<boolean> {
    const erased = await isErased(this.#context, this.#sourceTopic, this.#delivery.record).catch(() => null)
    if (erased === true) this.#delivery.cancel()
    return erased !== null
  }
}
