// Adapts a typed handler and its callbacks to a queue consumer, which knows only raw records. A `Deliver` function decodes one record and
// calls the handler. Its `raw` is the record as fetched, and `source` is the same object unless the record is a *replay*: a dead letter
// that was sent back for another try. Then `source` describes the original.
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
  // A route exists for each subscribed topic, including the retry topics. Its `source` is a name: the topic to which the jobs were sent.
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
 * With the option `results`, the handler's progress and result are written to the results topic. A replay whose key could be erased runs
 * under a `ReplayWatch`, which cancels the handler if the original is erased meanwhile.
 */
function createQueueDeliver(
  worker: WorkerContext<ResolvedQueueWorkerOptions>,
  handler: WorkerHandler<unknown, unknown>,
  resultWriter: ResultWriter | null,
): Deliver {
  const deliverTo = (inner: WorkerHandler<unknown, unknown>): Deliver =>
    resultWriter === null
      ? createDeliver(worker, inner, { isQueue: true })
      : (source, raw, context) =>
          createDeliver(worker, resultWriter.wrap(inner, source, context as Delivery), { isQueue: true })(
            source,
            raw,
            context,
          )
  const client = worker.client.context
  const deliver = deliverTo(handler)
  const deliverReplay: Deliver = async (source, raw, context) => {
    const watch = new ReplayWatch(client, source.topic, context as Delivery)
    try {
      await deliverTo(watch.wrap(handler, { storesResult: resultWriter !== null }))(source, raw, context)
    } finally {
      watch.stop()
    }
  }
  return (source, raw, context) =>
    (source !== raw && mayBeErased(client, source.topic, [raw]) ? deliverReplay : deliver)(
      source,
      raw,
      context,
    )
}

/**
 * Cancels the running handler of a replay if the original record, its source, is erased meanwhile (ADR 117). The leader of the retry topic
 * does not learn of the erasure, so it cannot notify the worker, and the worker polls instead. The cancelled job returns to the queue
 * without losing an attempt. The check before its next attempt (replay-check.ts) then finishes it without calling the handler.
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

  /** Waits out an outage of the source for as long as the job is locked, because giving up would run the handler again. */
  async #checkUntilKnown(): Promise<void> {
    const { backoffSleeper, settings, environment } = this.#context
    for (let failures = 1; !this.#isStopped && !(await this.#check()); failures++) {
      if (backoffSleeper.isStopped) return this.#delivery.cancel()
      await backoffSleeper.sleep(retryDelayMs(failures, settings, environment.random))
    }
  }

  /** Resolves to whether the source has responded. */
  async #check(): Promise<boolean> {
    const erased = await isErased(this.#context, this.#sourceTopic, this.#delivery.record).catch(() => null)
    if (erased === true) this.#delivery.cancel()
    return erased !== null
  }
}
