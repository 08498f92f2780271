// The sends and timers of a typed topic. This class encodes their records, and passes them to a producer or a transaction through the
// topic's WriteLine, which keeps them in the order of the calls even if a codec is async.
//
// A write's `engine` names the path that it takes after the line. The line is *clear* for an engine if a write may go straight to it. A
// `Schedule` is the timer id and the due time of one delayed send; the method `schedule` creates a recurring timer.

import {
  allMaybeAsync,
  isPromiseLike,
  type MaybeAsync,
  mayBeUnawaited,
} from '../../base/async/maybe-async.ts'
import { isDate } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type AbortOptions, abortedError, CallAbort, signalOf } from '../common/abort.ts'
import { requireObject, showValue } from '../common/options.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import {
  type DelayOptions,
  hasDelayOptions,
  resolveWriteSignal,
  writeNames,
} from '../common/write-options.ts'
import type { CallLimits } from '../keys/key-call.ts'
import {
  requireTimerId,
  resolveSchedule,
  type Schedule,
  sendDelayed,
  toCancellationRecord,
  toTimerRecord,
} from '../producer/timer-record.ts'
import { trackIn } from '../transactions/pending-writes.ts'
import {
  encodeRecord,
  type OutgoingRecord,
  type SendAllOptions,
  type SendOptions,
} from './codecs/record-encoder.ts'
import type { TopicFormat } from './codecs/topic-codecs.ts'
import { BulkDelivery } from './common/bulk-delivery.ts'
import { type Bulk, StreamDelivery, type StreamPart } from './common/stream-delivery.ts'
import type { SendSpan, Tracing } from './common/tracing.ts'
import type { Write, WriteLine } from './common/write-line.ts'
import { withDefaultRetry } from './default-retry.ts'
import { hasId } from './keys/key-options.ts'
import type { TopicKeys } from './keys/topic-keys.ts'
import { type ScheduleOptions, toScheduleError, toScheduleRecord } from './schedule-record.ts'
import { withSendTimeout } from './send-timeout.ts'

export interface TopicSenderOptions {
  readonly format: TopicFormat
  readonly line: WriteLine
  /** Sends the records that have an id, which the key index deduplicates. */
  readonly keys: () => TopicKeys
  readonly context: ClientContext
  readonly tracing: Tracing
}

type PlainSendOptions = Omit<SendOptions<unknown>, 'tx'> & DelayOptions

const SEND_ALL_NAMES = writeNames(
  ['signal', 'tx', 'delay', 'at', 'retry'],
  [
    [
      ['key', 'headers', 'partition', 'timestamp', 'dependsOn', 'timerId', 'id', 'unique'],
      'Give it to each record instead.',
    ],
    [['timeout'], 'Only records with an "id" take it. Pass { signal: AbortSignal.timeout(ms) } instead.'],
  ],
)

const SOME_MAY_BE_STORED = 'some of the records may be stored'

const CANCEL_TIMER_NAMES = writeNames(
  ['signal', 'tx'],
  [[['timeout'], 'Pass { signal: AbortSignal.timeout(ms) } instead.']],
)

type Given = OutgoingRecord<unknown, unknown>
type BulkResult = Receipt[] | string[] | undefined

/** The records of a `sendAll` call, or of a part of its stream. */
interface Encoded {
  readonly records: MaybeAsync<ProducerRecord[]>
  readonly count: number
  /** One for each record; null if the call is not delayed. */
  readonly schedules: readonly Schedule[] | null
  readonly span: SendSpan | null
}

export class TopicSender {
  readonly #options: TopicSenderOptions

  constructor(options: TopicSenderOptions) {
    this.#options = options
  }

  /**
   * Resolves to a receipt, or to a timer id if the options have a delay, which the producer reads itself. It is not async, because a second
   * promise for each record would cost a tenth of the throughput.
   */
  send(value: unknown, options: PlainSendOptions): Promise<Receipt | string> {
    const { format, tracing, line } = this.#options
    if (hasId(options)) return this.#options.keys().send(value, options)
    try {
      const isClear = line.isClearFor('producer')
      const record = encodeRecord(format, value, options, null, !isClear)
      const span = tracing.startSend(format.topic, null)
      if (isClear && span === null && options.timeout === undefined && !isPromiseLike(record)) {
        const { signal, delay, at, timerId } = options
        return signal === undefined && !hasDelayOptions(options)
          ? line.producer.send(record)
          : line.producer.send(record, { signal, delay, at, timerId } as AbortOptions)
      }
      const sending = this.#sendInOrder(record, options, span)
      return span === null ? sending : span.endAfter(sending)
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  sendAll(
    given: Iterable<Given> | AsyncIterable<Given>,
    options: AbortOptions,
  ): Promise<BulkResult | number> {
    return this.#sendEach(given, options, (first) => {
      // An empty list may stand for records with ids, which take a timeout.
      if (hasId(first) || (first === undefined && Object(options).timeout !== undefined)) {
        const { retry, ...others } = Object(options) as SendAllOptions
        return withDefaultRetry(
          this.#options.keys().bulk('retry' in Object(options) ? others : options),
          retry,
        )
      }
      const signal = resolveWriteSignal(options, 'sendAll', SEND_ALL_NAMES)
      return this.#bulk(options, (encoded, part) => this.#deliver(encoded, signal, part))
    })
  }

  /** A list is checked and encoded as a whole before it is sent. Each record is encoded as it is read, because a generator may reuse it. */
  async #sendEach(
    given: Iterable<Given> | AsyncIterable<Given>,
    options: AbortOptions,
    bulkFor: (first: Given | undefined) => Bulk<BulkResult>,
  ): Promise<BulkResult | number> {
    if (isList(given)) {
      let bulk: Bulk<BulkResult> | undefined
      for (const record of given) {
        bulk ??= bulkFor(record)
        void bulk.add(record)
      }
      return await (bulk ?? bulkFor(undefined)).send()
    }
    const { abortListeners, environment } = this.#options.context
    const signal = signalOf(options, 'sendAll')
    if (signal?.aborted) throw abortedError(signal, { call: 'sendAll' })
    const abort = new CallAbort(abortListeners, signal, 'sendAll', SOME_MAY_BE_STORED)
    return await new StreamDelivery(abort, environment.clock, bulkFor).send(given)
  }

  #deliver(
    { records, count, schedules, span }: Encoded,
    signal: AbortSignal | null,
    part?: StreamPart,
  ): Promise<Receipt[]> {
    const { line, context } = this.#options
    const abort = new CallAbort(context.abortListeners, signal, 'sendAll')
    const delivery = new BulkDelivery(abort, part?.firstIndex)
    const engine = schedules === null ? 'producer' : 'timers'
    return abort
      .step(() =>
        line
          .enqueue({ engine, encoding: records, count, limits: limitsOf(signal, 'sendAll') }, (encoded) =>
            delivery.enqueue(line.producer, toOutgoing(encoded, span, schedules)),
          )
          .then(() => delivery.receipts()),
      )
      .catch((thrown: unknown) => {
        if (signal?.aborted !== true || !(delivery.hasStarted || part?.firstIndex)) throw thrown
        throw abortedError(signal, { call: 'sendAll', possibleEffect: SOME_MAY_BE_STORED })
      })
  }

  /** Unlike a send, a schedule carries no trace context, because that would put all of its runs into the trace of this call. */
  schedule(id: string, value: unknown, options: ScheduleOptions<unknown>): Promise<void> {
    const { format, context } = this.#options
    const writing = this.#writeTimer('schedule', options, () =>
      toScheduleRecord(format, requireTimerId(id, context.environment, 'schedule'), value, options),
    ).catch((thrown: unknown) => {
      throw toScheduleError(thrown, id)
    })
    // A transaction reports the failure of a write that nobody awaits.
    return options?.tx === undefined ? writing : mayBeUnawaited(writing)
  }

  cancelTimer(timerId: string, options: AbortOptions & { readonly tx?: unknown }): Promise<void> {
    const { format, context } = this.#options
    return this.#writeTimer('cancelTimer', options, () => {
      resolveWriteSignal(options, 'cancelTimer', CANCEL_TIMER_NAMES)
      return toCancellationRecord({ topic: format.topic, timerId }, context.environment)
    })
  }

  /** Waits for the earlier calls like a send, so that it cannot overtake the timer that it cancels or replaces. */
  #writeTimer(
    call: string,
    options: AbortOptions & { readonly tx?: unknown },
    toRecord: () => MaybeAsync<ProducerRecord>,
  ): Promise<void> {
    const send = async (): Promise<void> => {
      const { line } = this.#options
      const encoding = toRecord()
      const signal = signalOf(options, call)
      await line.write({ engine: 'timers', encoding, limits: limitsOf(signal, call) }, (record) =>
        line.producer.send(record, { signal }),
      )
    }
    if (options?.tx === undefined) return send()
    return trackIn(options.tx, call, async (writer) => {
      const limits = limitsOf(signalOf(options, call), call)
      await this.#writeInTransaction({ encoding: toRecord(), limits }, (record) => writer.write(record))
    })
  }

  /**
   * Encodes inside `trackIn`, which makes the call a part of the transaction. So the commit waits for an async codec, and an invalid value
   * fails the transaction.
   */
  sendInTransaction(
    tx: unknown,
    value: unknown,
    options: PlainSendOptions,
  ): Promise<Receipt | string | undefined> {
    const { format, tracing, line, context } = this.#options
    return trackIn(tx, 'send', (writer) => {
      const record = encodeRecord(format, value, options, null, !line.isClearFor('transaction'))
      const schedule = hasDelayOptions(options) ? resolveSchedule(options, context.environment, 'send') : null
      const span = tracing.startSend(format.topic, null)
      const write = (encoded: ProducerRecord): Promise<Receipt | string | undefined> => {
        const traced = span?.inject(encoded) ?? encoded
        return schedule === null
          ? writer.write(traced)
          : sendDelayed(traced, schedule, (timer) => writer.write(timer))
      }
      const sending = withSendTimeout({ context, topic: format.topic }, options, (signal) =>
        this.#writeInTransaction({ encoding: record, limits: limitsOf(signal, 'send') }, write),
      )
      return span === null ? sending : span.endAfter(sending)
    })
  }

  sendAllInTransaction(
    tx: unknown,
    given: Iterable<Given> | AsyncIterable<Given>,
    options: AbortOptions,
  ): Promise<BulkResult | number> {
    return trackIn(tx, 'sendAll', (writer) => {
      const limits = limitsOf(resolveWriteSignal(options, 'sendAll', SEND_ALL_NAMES), 'sendAll')
      const bulk = this.#bulk(options, ({ records, count, schedules, span }) =>
        this.#writeInTransaction({ encoding: records, count, limits }, (encoded) =>
          writer.writeAll(toOutgoing(encoded, span, schedules)),
        ),
      )
      return this.#sendEach(given, options, () => bulk)
    })
  }

  async #writeInTransaction<T extends ProducerRecord | ProducerRecord[], Result>(
    { encoding, limits, count = 1 }: Omit<Write<T>, 'engine'>,
    submit: (encoded: T) => Promise<Result>,
  ): Promise<Result> {
    const { line, context } = this.#options
    if (limits.signal === null && line.isClearFor('transaction') && !isPromiseLike(encoding))
      return await submit(encoding)
    // The transaction's own writes take no signal, so the abort is handled here. It fails the whole transaction, so no record can be
    // committed, and the error is `definite` even if the record was sent.
    return await new CallAbort(context.abortListeners, limits.signal, limits.method).step(() =>
      line.write({ engine: 'transaction', encoding, limits, count }, submit),
    )
  }

  /** For records without ids. */
  #bulk(
    options: unknown,
    deliver: (encoded: Encoded, part?: StreamPart) => Promise<Receipt[] | undefined>,
  ): Bulk<BulkResult> {
    const { format, context, tracing } = this.#options
    const defaults = hasDelayOptions(options) ? options : null
    const encodings: MaybeAsync<ProducerRecord>[] = []
    const schedules: Schedule[] = []
    let index = 0
    let isDelayed = false
    const add = (one: Given): MaybeAsync<ProducerRecord> => {
      const encoding = encodeRecord(format, requireObject(one, 'sendAll: a record').value, one, index, true)
      const hasDelay = defaults !== null || hasDelayOptions(one)
      if (index === 0) isDelayed = hasDelay
      if (hasDelay !== isDelayed)
        throw new VltavaError(
          'INVALID_ARGUMENT',
          'sendAll: only some of the records have "delay" or "at". Send the others separately, or pass { delay: 0 } as their default.',
        )
      if (hasDelay) {
        const call = `sendAll: the record at index ${index}`
        schedules.push(
          resolveSchedule(withDefaultDelay(one as DelayOptions, defaults), context.environment, call),
        )
      }
      index++
      encodings.push(encoding)
      return encoding
    }
    const send = async (part?: StreamPart): Promise<BulkResult> => {
      const count = part?.count ?? encodings.length
      const timers = isDelayed ? schedules.splice(0, count) : null
      const span = tracing.startSend(format.topic, count)
      const sending = deliver(
        { records: allMaybeAsync(encodings.splice(0, count)), count, schedules: timers, span },
        part,
      )
      const receipts = await (span === null ? sending : span.endAfter(sending))
      return timers === null ? receipts : timers.map(({ timerId }) => timerId)
    }
    return withDefaultRetry({ add, send }, Object(options).retry)
  }

  async #sendInOrder(
    encoding: MaybeAsync<ProducerRecord>,
    options: PlainSendOptions,
    span: SendSpan | null,
  ): Promise<Receipt | string> {
    const { line, context, format } = this.#options
    const { delay, at, timerId } = options
    const engine = hasDelayOptions(options) ? 'timers' : 'producer'
    return await withSendTimeout({ context, topic: format.topic }, options, (signal) => {
      // The caller may reuse its options while the record waits.
      const copy = { signal, delay, at: isDate(at) ? new Date(at) : at, timerId }
      return line.write(
        { engine, encoding, limits: limitsOf(signal, 'send') },
        (record): Promise<Receipt | string> => line.producer.send(span?.inject(record) ?? record, copy),
      )
    })
  }
}

function limitsOf(signal: AbortSignal | null, method: string): CallLimits {
  return { method, signal, deadlineMs: Number.POSITIVE_INFINITY }
}

/** @throws VltavaError INVALID_ARGUMENT if it is no stream either */
function isList<T>(given: Iterable<T> | AsyncIterable<T>): given is Iterable<T> {
  if (typeof given === 'object' && Symbol.iterator in Object(given)) return true
  if (Symbol.asyncIterator in Object(given)) return false
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `sendAll: needs a list or a stream of { value, key }, got ${showValue(given)}.`,
  )
}

function withDefaultDelay(own: DelayOptions, defaults: DelayOptions | null): DelayOptions {
  if (defaults === null || own.delay !== undefined || own.at !== undefined) return own
  return { delay: defaults.delay, at: defaults.at, timerId: own.timerId }
}

function toOutgoing(
  encoded: ProducerRecord[],
  span: SendSpan | null,
  schedules: Encoded['schedules'],
): ProducerRecord[] {
  const traced = span === null ? encoded : encoded.map(span.inject)
  return schedules === null ? traced : traced.map((record, i) => toTimerRecord(record, schedules[i]!))
}
