// Hands the records of a typed topic to a producer in the order of the calls, even if a codec is async or the buffer is full.

import { deferred } from '../../base/async/deferred.ts'
import { isDate } from '../../base/type-checks.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type AbortOptions, abortedError, CallAbort, resolveSignal } from '../common/abort.ts'
import { refuseAppendOptions } from '../common/append-only-options.ts'
import { requireObject, showValue } from '../common/options.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import type { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import type { Producer } from '../producer/producer.ts'
import {
  type DelayOptions,
  hasDelayOptions,
  requireTimerId,
  resolveSchedule,
  type Schedule,
  sendDelayed,
  type TimerEnvironment,
  toCancellationRecord,
  toTimerRecord,
} from '../producer/timer-record.ts'
import { trackIn } from '../transactions/pending-writes.ts'
import { BulkDelivery } from './bulk-delivery.ts'
import { hasId } from './key-options.ts'
import { allMaybeAsync, isPromiseLike, type MaybeAsync, mayBeUnawaited } from './maybe-async.ts'
import { encodeRecord, type OutgoingRecord, type RecordOptions } from './record-encoder.ts'
import { type ScheduleOptions, toScheduleError, toScheduleRecord } from './schedule-record.ts'
import type { TopicFormat } from './topic-codecs.ts'
import type { TopicKeys } from './topic-keys.ts'
import type { SendSpan, Tracing } from './tracing.ts'

export interface TopicSenderOptions {
  readonly format: TopicFormat
  /** Creates the producer on first use. Throws CLOSED. */
  readonly producer: () => Producer
  /** Takes the records that have an id. */
  readonly keys: () => TopicKeys
  readonly abortListeners: SharedAbortListeners
  readonly tracing: Tracing
  readonly environment: TimerEnvironment
}

/** The records of a `sendAll` call. */
interface Bulk {
  readonly records: MaybeAsync<ProducerRecord[]>
  readonly count: number
  /** One for each record; null if the call is not delayed. */
  readonly schedules: readonly Schedule[] | null
}

export class TopicSender {
  readonly #options: TopicSenderOptions
  /** Resolves when the latest call that had to wait has passed its records to the producer; null if no call is waiting. */
  #lastWaitingCall: Promise<void> | null = null

  constructor(options: TopicSenderOptions) {
    this.#options = options
  }

  /**
   * The producer reads the options of a delay, and then returns a timer id.
   * Not async, because a second promise for each record would cost a tenth of the throughput.
   */
  send(value: unknown, options: RecordOptions<unknown> & AbortOptions): Promise<Receipt | string> {
    const { format, tracing } = this.#options
    if (hasId(options)) return this.#options.keys().send(value, options)
    try {
      const record = encodeRecord(format, value, options, null, this.#lastWaitingCall !== null)
      const span = tracing.startSend(format.topic, null)
      if (span === null && this.#lastWaitingCall === null && !isPromiseLike(record))
        return this.#options.producer().send(record, options)
      const sending = this.#sendInOrder(record, options, span?.inject)
      return span === null ? sending : span.endAfter(sending)
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  async sendAll(
    given: Iterable<OutgoingRecord<unknown, unknown>>,
    options: AbortOptions,
  ): Promise<Receipt[] | string[]> {
    const { format, tracing } = this.#options
    const signal = resolveSignal(options, 'sendAll')
    const [first, all] = peek(requireIterable(given))
    if (hasId(first)) return await this.#options.keys().sendAll(all, options)
    const { records, count, schedules } = this.#encodeAll(all, options)
    const span = tracing.startSend(format.topic, count)
    const abort = new CallAbort(this.#options.abortListeners, signal, 'sendAll')
    const delivery = new BulkDelivery(abort)
    const sending = abort
      .step(() =>
        this.#inOrder(records, (encoded) =>
          delivery.enqueue(this.#options.producer(), toOutgoing(encoded, span, schedules)),
        ).then(() => delivery.receipts()),
      )
      .catch((thrown: unknown) => {
        if (signal?.aborted !== true || !delivery.hasStarted) throw thrown
        throw abortedError(signal, { call: 'sendAll', possibleEffect: 'some of the records may be stored' })
      })
    const receipts = await (span === null ? sending : span.endAfter(sending))
    return schedules === null ? receipts : timerIdsOf(schedules)
  }

  /** Adds no trace context, which would put all runs into the trace of this call. */
  schedule(id: string, value: unknown, options: ScheduleOptions<unknown>): Promise<void> {
    const { format, environment } = this.#options
    const writing = this.#writeTimer('schedule', options, () =>
      toScheduleRecord(format, requireTimerId(id, environment, 'schedule'), value, options),
    ).catch((thrown: unknown) => {
      throw toScheduleError(thrown, id)
    })
    // A transaction reports the failure of a write that nobody awaits.
    return options?.tx === undefined ? writing : mayBeUnawaited(writing)
  }

  cancelTimer(timerId: string, options: AbortOptions & { readonly tx?: unknown }): Promise<void> {
    const { format, environment } = this.#options
    return this.#writeTimer('cancelTimer', options, () =>
      toCancellationRecord({ topic: format.topic, timerId }, environment),
    )
  }

  /** Waits for the earlier calls like a send, so that it cannot overtake the timer that it cancels or replaces. */
  #writeTimer(
    call: string,
    options: AbortOptions & { readonly tx?: unknown },
    toRecord: () => MaybeAsync<ProducerRecord>,
  ): Promise<void> {
    const send = async (): Promise<void> => {
      await this.#sendInOrder(toRecord(), { signal: resolveSignal(options, call) }, undefined)
    }
    if (options?.tx === undefined) return send()
    return trackIn(options.tx, call, async (writer) => {
      const signal = resolveSignal(options, call)
      await this.#writeInOrder(toRecord(), { signal, call }, (record) => writer.write(record))
    })
  }

  /** Encodes inside `track`, so that the commit waits for an async codec, and an invalid value fails the transaction. */
  sendInTransaction(
    tx: unknown,
    value: unknown,
    options: RecordOptions<unknown> & AbortOptions,
  ): Promise<Receipt | string | undefined> {
    const { format, tracing, environment } = this.#options
    return trackIn(tx, 'send', (writer) => {
      const record = encodeRecord(format, value, options, null, this.#lastWaitingCall !== null)
      const signal = resolveSignal(options, 'send')
      const schedule = hasDelayOptions(options) ? resolveSchedule(options, environment, 'send') : null
      const span = tracing.startSend(format.topic, null)
      const write = (encoded: ProducerRecord): Promise<Receipt | string | undefined> => {
        const traced = span?.inject(encoded) ?? encoded
        return schedule === null
          ? writer.write(traced)
          : sendDelayed(traced, schedule, (timer) => writer.write(timer))
      }
      const sending = this.#writeInOrder(record, { signal, call: 'send' }, write)
      return span === null ? sending : span.endAfter(sending)
    })
  }

  sendAllInTransaction(
    tx: unknown,
    given: Iterable<OutgoingRecord<unknown, unknown>>,
    options: AbortOptions,
  ): Promise<Receipt[] | string[] | undefined> {
    const { format, tracing } = this.#options
    return trackIn(tx, 'sendAll', (writer): Promise<Receipt[] | string[] | undefined> => {
      const { records, count, schedules } = this.#encodeAll(requireIterable(given), options)
      const signal = resolveSignal(options, 'sendAll')
      const span = tracing.startSend(format.topic, count)
      const sending = this.#writeInOrder(records, { signal, call: 'sendAll' }, (encoded) =>
        writer.writeAll(toOutgoing(encoded, span, schedules)),
      )
      const traced = span === null ? sending : span.endAfter(sending)
      return schedules === null ? traced : traced.then(() => timerIdsOf(schedules))
    })
  }

  async #writeInOrder<T, Result>(
    encoding: MaybeAsync<T>,
    { signal, call }: { readonly signal: AbortSignal | null; readonly call: string },
    write: (encoded: T) => Promise<Result>,
  ): Promise<Result> {
    if (signal === null && this.#lastWaitingCall === null && !isPromiseLike(encoding))
      return await write(encoding)
    return await new CallAbort(this.#options.abortListeners, signal, call).step(async () => {
      let writing: Promise<Result> | undefined
      await this.#inOrder(encoding, (encoded) => {
        writing = mayBeUnawaited(write(encoded))
      })
      return await writing!
    })
  }

  #encodeAll(given: Iterable<OutgoingRecord<unknown, unknown>>, options: unknown): Bulk {
    const { format, environment } = this.#options
    refuseAppendOptions(options, 'sendAll')
    const defaults = hasDelayOptions(options) ? options : null
    if (defaults?.timerId !== undefined)
      throw new VltavaError('INVALID_ARGUMENT', 'sendAll: give each record its own "timerId", not the call.')
    const schedules: Schedule[] = []
    const encodings = Array.from(given, (one, index) => {
      const encoding = encodeRecord(format, requireObject(one, 'sendAll: a record').value, one, index, true)
      if (defaults !== null || hasDelayOptions(one)) {
        const call = `sendAll: the record at index ${index}`
        schedules.push(resolveSchedule(withDefaultDelay(one as DelayOptions, defaults), environment, call))
      }
      return encoding
    })
    if (schedules.length > 0 && schedules.length < encodings.length)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'sendAll: only some of the records have "delay" or "at". Send the others separately, or pass { delay: 0 } as their default.',
      )
    const records = allMaybeAsync(encodings)
    return { records, count: encodings.length, schedules: schedules.length === 0 ? null : schedules }
  }

  async #sendInOrder(
    record: MaybeAsync<ProducerRecord>,
    options: AbortOptions & DelayOptions,
    inject: ((record: ProducerRecord) => ProducerRecord) | undefined,
  ): Promise<Receipt | string> {
    const abort = new CallAbort(this.#options.abortListeners, resolveSignal(options, 'send'), 'send')
    // The caller may reuse its options while the record waits.
    const { signal, delay, at, timerId } = options
    const copy = { signal, delay, at: isDate(at) ? new Date(at) : at, timerId }
    let sending: Promise<Receipt | string> | undefined
    const submit = (encoded: ProducerRecord): void => {
      abort.throwIfAborted()
      sending = mayBeUnawaited(this.#options.producer().send(inject?.(encoded) ?? encoded, copy))
    }
    await abort
      .step(() => this.#inOrder(record, submit))
      .catch((thrown: unknown) => {
        // Once the producer has the record, only it knows whether an abort is definite.
        if (sending === undefined) throw thrown
      })
    return await sending!
  }

  /** Calls `submit` once the input is encoded and the earlier calls have submitted theirs; synchronously if possible. */
  async #inOrder<T>(encoding: MaybeAsync<T>, submit: (encoded: T) => Promise<void> | void): Promise<void> {
    const earlier = this.#lastWaitingCall
    const { promise, resolve } = deferred<void>()
    this.#lastWaitingCall = promise
    try {
      if (earlier !== null) await earlier
      const submitting = submit(isPromiseLike(encoding) ? await encoding : encoding)
      if (submitting !== undefined) await submitting
    } finally {
      if (this.#lastWaitingCall === promise) this.#lastWaitingCall = null
      resolve()
    }
  }
}

function requireIterable<T>(given: Iterable<T>): Iterable<T> {
  if (typeof given === 'object' && Symbol.iterator in Object(given)) return given
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `sendAll: needs a list of { value, key }, got ${showValue(given)}.`,
  )
}

/** Returns the first element and all of them. It reads no further, because a generator may reuse one object for its elements. */
function peek<T>(given: Iterable<T>): [T | undefined, Iterable<T>] {
  if (Array.isArray(given)) return [given[0], given]
  const iterator = given[Symbol.iterator]()
  const unread = [iterator.next()]
  const all: Iterator<T> = {
    next: () => unread.pop() ?? iterator.next(),
    return: () => iterator.return?.() ?? { done: true, value: undefined },
  }
  return [unread[0]!.done ? undefined : unread[0]!.value, { [Symbol.iterator]: () => all }]
}

function withDefaultDelay(own: DelayOptions, defaults: DelayOptions | null): DelayOptions {
  if (defaults === null || own.delay !== undefined || own.at !== undefined) return own
  return { delay: defaults.delay, at: defaults.at, timerId: own.timerId }
}

function toOutgoing(
  encoded: ProducerRecord[],
  span: SendSpan | null,
  schedules: Bulk['schedules'],
): ProducerRecord[] {
  const traced = span === null ? encoded : encoded.map(span.inject)
  return schedules === null ? traced : traced.map((record, i) => toTimerRecord(record, schedules[i]!))
}

function timerIdsOf(schedules: readonly Schedule[]): string[] {
  return schedules.map(({ timerId }) => timerId)
}
