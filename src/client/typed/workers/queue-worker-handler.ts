// Adapts a typed handler and its callbacks to a queue consumer, which knows only raw records. A `Deliver` function decodes one record and
// calls the handler. Its `raw` is the record as fetched, and `source` is the same object unless the record is a *replay*: a dead letter
// that was sent back for another try. Then `source` describes the original.
import { isPromiseLike } from '../../../base/async/maybe-async.ts'
import type { Log } from '../../../base/log.ts'
import { describeThrown } from '../../groups/dead-letter-producer.ts'
import type { Delivery } from '../../queues/delivery.ts'
import type { QueueConsumerOptions } from '../../queues/queue-context.ts'
import { ReplayWatch } from './job-replay-watch.ts'
import type { ResultWriter } from './job-result-writer.ts'
import type { ResolvedQueueWorkerOptions } from './queue-worker-options.ts'
import { mayBeErased } from './replay-check.ts'
import {
  createDeliver,
  type Deliver,
  type DeliveryParts,
  decodedFields,
  originalRecord,
  reportFailure,
} from './worker-handler.ts'
import type { WorkerRecord } from './worker-record.ts'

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

export interface QueueHandlerParts extends Omit<DeliveryParts, 'decoder'> {
  /** One decoder for each topic of the worker, the most urgent first. */
  readonly decoders: readonly DeliveryParts['decoder'][]
  readonly options: ResolvedQueueWorkerOptions
  readonly log: Log
  readonly resultWriter: ResultWriter | null
}

/** With the option `results`, wraps the handler so that its progress and its result are written to the results topic. */
function createResultDeliver(parts: DeliveryParts, resultWriter: ResultWriter | null): Deliver {
  if (resultWriter === null) return createDeliver(parts, { isQueue: true })
  return (source, raw, context) => {
    const handler = resultWriter.wrap(parts.handler, source, context as Delivery)
    return createDeliver({ ...parts, handler }, { isQueue: true })(source, raw, context)
  }
}

/** A replay whose key could be erased runs under a `ReplayWatch`, which cancels the handler if the original is erased meanwhile. */
function createQueueDeliver(parts: DeliveryParts, resultWriter: ResultWriter | null): Deliver {
  const deliver = createResultDeliver(parts, resultWriter)
  const deliverReplay: Deliver = async (source, raw, context) => {
    const watch = new ReplayWatch({ context: parts.context, sourceTopic: source.topic }, context as Delivery)
    const handler = watch.wrap(parts.handler, { storesResult: resultWriter !== null })
    try {
      await createResultDeliver({ ...parts, handler }, resultWriter)(source, raw, context)
    } finally {
      watch.stop()
    }
  }
  return (source, raw, context) =>
    source !== raw && mayBeErased({ context: parts.context, sourceTopic: source.topic }, [raw])
      ? deliverReplay(source, raw, context)
      : deliver(source, raw, context)
}

export function toQueueCallbacks(
  parts: QueueHandlerParts,
): Pick<QueueConsumerOptions, 'handler' | 'onFailure' | 'onAcknowledged'> {
  const { options, log } = parts
  const { group, onAcknowledged } = options
  const routes = new Map(
    options.consumer.topics.map(({ topic, priority }) => {
      const deliver = createQueueDeliver({ ...parts, decoder: parts.decoders[priority]! }, parts.resultWriter)
      return [topic, { source: options.topics[priority]!, deliver }]
    }),
  )
  const logCallbackError = (thrown: unknown): void =>
    log.warn('on-acknowledged-failed', { group, error: describeThrown(thrown) })
  return {
    handler: (raw, context) => {
      const { source, deliver } = routes.get(raw.topic)!
      return deliver(originalRecord(raw, source), raw, context)
    },
    onFailure: ({ record: raw, attempt, decoded }, thrown, action) => {
      const { topic, partition, offset } = originalRecord(raw, routes.get(raw.topic)!.source)
      return reportFailure(parts, thrown, {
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
