// Adapts the application's typed handler to a consumer, which knows only raw records: decodes the record, traces the attempt, and reports
// its failure.
//
// A worker also reads replayed dead letters from its retry topic. In this file, `raw` is the record as it was read, and `source` is the
// record as it was first consumed. The two are the same object unless the record is such a replay.
import { andThen, isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../../model/ids.ts'
import { ID_HEADER } from '../../../model/keys.ts'
import { parseReplayedRecord, withoutDeadLetterHeaders } from '../../../model/queues/dead-letter-format.ts'
import { showValue } from '../../common/options.ts'
import type { ConsumerRecord } from '../../common/records.ts'
import { describeThrown } from '../../groups/dead-letter-producer.ts'
import { costsNoAttempt } from '../../groups/outages.ts'
import { PermanentError } from '../../groups/permanent-error.ts'
import {
  type HandlerContext,
  type RecordHandler,
  stepAfterFailure,
  type WorkerHandlerContext,
} from '../../groups/run-options.ts'
import type { Delivery as QueueDelivery } from '../../queues/delivery.ts'
import type { WorkerTransaction } from '../../transactions/transaction.ts'
import type { RecordDecoder, TypedRecord } from '../codecs/record-decoder.ts'
import type { TopicClient } from '../common/topic-client.ts'
import type { ResolvedQueueWorkerOptions } from './queue-worker-options.ts'
import { findErasedBeforeAttempt } from './replay-check.ts'
import type { FailedAttempt, FailedBatchAttempt, ResolvedWorkerOptions } from './worker-options.ts'

/** Declared as a class, because only the accessors of a class are left out of the type of a spread. */
declare class RecordSignal {
  /**
   * Aborts if the worker loses the partition, or `shutdownTimeout` passes. The record is then delivered again. It is a getter, so
   * `{ ...record }` leaves it out.
   */
  get signal(): AbortSignal
}

/** The argument of a worker's handler. A replayed record has the topic, partition, offset and timestamp of the original. */
export interface WorkerRecord<Value, Key = string> extends TypedRecord<Value, Key>, RecordSignal {
  /** The attempt number, from 1. It restarts if the record is replayed or moves to another worker. */
  readonly attempt: number
  /** Whether the record is a dead letter that was replayed to this group. */
  readonly isReplay: boolean
}

/** Processes one record. The record counts as processed when the handler returns or its promise resolves. */
export type WorkerHandler<Value, Key = string> = (record: WorkerRecord<Value, Key>) => unknown

/** The argument of the handler of a worker with `exactlyOnce`. */
export interface ExactlyOnceRecord<Value, Key = string> extends WorkerRecord<Value, Key> {
  /** What the handler sends with it is committed together with the record's offset. */
  readonly tx: WorkerTransaction
}

/** Processes one record. It may be called again for the same record, but the output of only one call is committed. */
export type ExactlyOnceHandler<Value, Key = string> = (record: ExactlyOnceRecord<Value, Key>) => unknown

/** What the handler of a worker, or of a queue worker, runs with. */
export interface WorkerContext<Options = ResolvedWorkerOptions> {
  readonly client: TopicClient
  readonly options: Options
  readonly decoder: RecordDecoder
}

/** Calls the typed handler once. `source` is what `originalRecord` returns for `raw`. */
export type Deliver = (source: ConsumerRecord, raw: ConsumerRecord, context: HandlerContext) => unknown

export function requireHandler(handler: unknown, call: string): (...args: unknown[]) => unknown {
  if (typeof handler === 'function') return handler as (...args: unknown[]) => unknown
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${call}: the handler must be a function, got ${showValue(handler)}.`,
  )
}

/** Adds the worker's `onDecodeError` and `onError` callbacks to `deliverTyped`. The result is the handler that the consumer calls. */
export function toRecordHandler({ client, options }: WorkerContext, deliverTyped: Deliver): RecordHandler {
  const { topic, onDecodeError, onError } = options
  const deliver = withDecodeErrorCallback(deliverTyped, onDecodeError)
  const reportAndThrow = async (
    thrown: unknown,
    source: ConsumerRecord,
    raw: ConsumerRecord,
    context: WorkerHandlerContext,
  ): Promise<never> => {
    // An outage, such as a codec that is unavailable, is retried without counting as an attempt, so it is not reported. `isFinal` means
    // that no retry follows this call.
    if (!context.isFinal && costsNoAttempt(thrown, context)) throw thrown
    const { partition, offset } = source
    // The cast is safe: only a batch can have the action "split", and the `onError` of a batch worker takes a FailedBatchAttempt.
    const action = actionAfter(thrown, context, options) as FailedAttempt['action']
    await reportFailure<FailedAttempt>(client, options, thrown, {
      topic: source.topic,
      partition,
      offset,
      attempt: context.attempt,
      action,
      raw,
      ...decodedFields(context.decoded),
      ...(options.consumer.batchLimits && { recordsCount: context.batch?.count ?? 1 }),
    })
    throw thrown
  }
  return (raw, context) => {
    const source = originalRecord(raw, topic)
    try {
      const result = deliver(source, raw, context)
      if (onError === null || !isPromiseLike(result)) return result
      return Promise.resolve(result).catch((thrown: unknown) => reportAndThrow(thrown, source, raw, context))
    } catch (thrown) {
      return reportAndThrow(thrown, source, raw, context)
    }
  }
}

function withDecodeErrorCallback(
  deliver: Deliver,
  onDecodeError: ResolvedWorkerOptions['onDecodeError'],
): Deliver {
  if (onDecodeError === null) return deliver
  return (source, raw, context: WorkerHandlerContext) => {
    const skip = (thrown: unknown): unknown => {
      // A handler can throw DECODE_FAILED too, as when it reads another topic. `call` sets `context.decoded` before the handler runs.
      if (
        context.decoded !== undefined ||
        !(thrown instanceof VltavaError) ||
        thrown.code !== 'DECODE_FAILED'
      )
        throw thrown
      return onDecodeError(thrown, source)
    }
    try {
      const result = deliver(source, raw, context)
      return isPromiseLike(result) ? result.then(undefined, skip) : result
    } catch (thrown) {
      return skip(thrown)
    }
  }
}

/**
 * Builds the function that takes a record through these steps, which are written in this order:
 * 1. A replayed or retried record may have been erased while it waited, so it is checked first, and skipped if it was.
 * 2. With tracing, a span begins.
 * 3. The record is decoded.
 * 4. The handler is called.
 *
 * Each branch that needs a closure is a function of its own, so that the other records do not allocate the context of that closure.
 */
export function createDeliver(
  { client, options, decoder }: WorkerContext<ResolvedWorkerOptions | ResolvedQueueWorkerOptions>,
  handler: WorkerHandler<unknown, unknown>,
  { isQueue = false } = {},
): Deliver {
  const { tracing } = client
  const { group, retryDecodeErrors, onError } = options

  const deliver: Deliver = (source, raw, context: WorkerHandlerContext) =>
    (source === raw && context.isRetry !== true ? startAttempt : startUnlessErased)(source, raw, context)
  const startUnlessErased: Deliver = (source, raw, context) =>
    andThen(findErasedBeforeAttempt(client.context, source.topic, [raw], context), (erased) =>
      erased.size > 0 ? undefined : startAttempt(source, raw, context),
    )

  const startAttempt: Deliver = (source, raw, context) =>
    (tracing.isEnabled ? startInSpan : decodeAndCall)(source, raw, context)
  const startInSpan: Deliver = (source, raw, context) => {
    const { partition, offset } = source
    const traced = { topic: source.topic, partition, offset, headers: decoder.decodeHeaders(source) }
    return tracing.process(traced, { group, attempt: context.attempt, isQueue }, () =>
      decodeAndCall(source, raw, context),
    )
  }

  const decodeAndCall: Deliver = (source, raw, context) => {
    // The marker of an erased key is a tombstone, which is skipped unless the topic is declared with `tombstones`.
    if (decoder.skips(source)) return undefined
    // `decodeInto` builds a HandlerRecord from the decoded parts, and returns a promise only if a codec is asynchronous.
    const decoded = retryDecodeErrors
      ? decodeOrRetry(source, context)
      : decoder.decodeInto(source, HandlerRecord, context)
    return decoded instanceof HandlerRecord
      ? call(decoded, raw, context)
      : callWhenDecoded(decoded, raw, context)
  }
  const decodeOrRetry = (source: ConsumerRecord, context: HandlerContext): MaybeAsync<HandlerRecord> =>
    decodeRetriably(() => decoder.decodeInto(source, HandlerRecord, context))
  // A job that was cancelled or lost meanwhile must not start: its handler would wait for an abort event that has passed.
  const callWhenDecoded = (
    decoding: PromiseLike<HandlerRecord>,
    raw: ConsumerRecord,
    context: HandlerContext,
  ): unknown =>
    decoding.then((record) =>
      isQueue && (context as QueueDelivery).isAborted ? undefined : call(record, raw, context),
    )

  const call = (record: HandlerRecord, raw: ConsumerRecord, context: WorkerHandlerContext): unknown => {
    // The handler may change the record, and `onError` must get what was decoded.
    context.decoded = onError === null ? record : { key: record.key, value: record.value }
    // The record was decoded from `source`, so the two differ for a replay.
    if (record.raw !== raw) Object.assign(record, { raw, isReplay: true })
    if (isQueue && raw.headers.length > 0 && ID_HEADER in record.headers)
      record.id = record.headers[ID_HEADER]
    // `collectOutput` is set with `exactlyOnce`. It supplies the `tx`, whose sends are later committed with the record's offset.
    return context.collectOutput === undefined ? handler(record) : callWithOutput(record, context)
  }
  const callWithOutput = (record: HandlerRecord, context: WorkerHandlerContext): unknown =>
    context.collectOutput!((tx) => handler(Object.assign(record, { tx })))

  return deliver
}

/**
 * The object that a handler gets. Each record has a signal of its own, which is created on first use: a signal shared by a batch would also
 * abort the background work of records that are already finished. `signal` is a getter of the class, because V8 takes longer to define an
 * own getter than to decode the record.
 */
class HandlerRecord implements WorkerRecord<unknown, unknown> {
  declare readonly topic: string
  declare readonly partition: PartitionIndex
  declare readonly offset: Offset
  declare readonly timestampMs: number
  declare readonly key: unknown
  declare readonly value: unknown
  declare readonly headers: TypedRecord<unknown>['headers']
  declare raw: ConsumerRecord
  declare readonly attempt: number
  declare isReplay: boolean
  declare id?: unknown
  readonly #context: HandlerContext

  constructor(
    raw: ConsumerRecord,
    key: unknown,
    value: unknown,
    headers: TypedRecord<unknown>['headers'],
    context: HandlerContext,
  ) {
    this.topic = raw.topic
    this.partition = raw.partition
    this.offset = raw.offset
    this.timestampMs = raw.timestampMs
    this.key = key
    this.value = value
    this.headers = headers
    this.raw = raw
    this.attempt = context.attempt
    this.isReplay = false
    this.#context = context
  }

  get signal(): AbortSignal {
    return this.#context.signal
  }
}

/** Decodes a record, and marks a failure as retriable unless the codec threw a PermanentError. */
export function decodeRetriably<Decoded>(decode: () => MaybeAsync<Decoded>): MaybeAsync<Decoded> {
  try {
    const decoded = decode()
    return isPromiseLike(decoded) ? decoded.then(undefined, throwAsRetriable) : decoded
  } catch (thrown) {
    return throwAsRetriable(thrown)
  }
}

function throwAsRetriable(thrown: unknown): never {
  if (!(thrown instanceof VltavaError) || thrown.cause instanceof PermanentError) throw thrown
  throw new VltavaError(thrown.code, thrown.message, { cause: thrown.cause, retriable: true })
}

export function decodedFields(
  decoded: WorkerHandlerContext['decoded'],
): Pick<FailedAttempt, 'key' | 'value'> {
  return decoded === undefined ? {} : { key: decoded.key, value: decoded.value }
}

/** A replayed record as it was first consumed, so that a handler which deduplicates by offset recognizes it. */
export function originalRecord(raw: ConsumerRecord, workerTopic: string): ConsumerRecord {
  const letter = raw.topic === workerTopic ? null : parseReplayedRecord(raw)
  if (letter === null) return raw
  const { topic, partition, offset, timestampMs } = letter
  const { key, value, leaderEpoch } = raw
  return {
    topic,
    partition,
    offset,
    leaderEpoch,
    timestampMs,
    key,
    value,
    headers: withoutDeadLetterHeaders(raw.headers),
  }
}

/**
 * What the consumer does after this failure, for `onError`. A batch that gets no more retries is split into smaller ones, so only a record
 * that has failed alone is given up. `failureTopics` is null without a dead-letter topic.
 */
function actionAfter(
  thrown: unknown,
  { attempt, signal, batch, isFinal = false }: WorkerHandlerContext,
  { attempts, failureTopics }: ResolvedWorkerOptions,
): FailedBatchAttempt['action'] {
  if (signal.aborted) return 'retry'
  const step = isFinal ? 'give-up' : stepAfterFailure(thrown, attempt, batch ?? null, attempts)
  if (step !== 'give-up') return step
  return failureTopics === null ? 'stop' : 'dead-letter'
}

/** Calls `onError`, and logs what it throws. */
export async function reportFailure<Failure extends Pick<FailedAttempt, 'topic' | 'partition' | 'offset'>>(
  { context }: TopicClient,
  {
    group,
    onError,
  }: { readonly group: string; readonly onError: ((error: unknown, failure: Failure) => unknown) | null },
  thrown: unknown,
  failure: Failure,
): Promise<void> {
  try {
    await onError?.(thrown, failure)
  } catch (own) {
    const { topic, partition, offset } = failure
    context.environment.log.warn('on-error-failed', {
      group,
      topic,
      partition,
      offset,
      error: describeThrown(own),
    })
  }
}
