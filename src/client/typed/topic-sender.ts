// The bulk sends, timers and transactional sends of a typed topic, and each single send that `Topic.send` cannot pass straight to the
// producer. `TopicSender` encodes their records (codecs/record-encoder.ts), and passes them to a producer or a transaction through the
// topic's WriteLine, which keeps them in the order of the calls even if a codec is async.
//
// A write's `engine` names the path that it takes after the line. The line is *clear* for an engine if a write may go straight to it. A
// `Schedule` is the timer id and the due time of one delayed send; the method `schedule` creates a recurring timer.
import { allMaybeAsync, isPromiseLike, type MaybeAsync, mayBeUnawaited } from '../../base/async/promises.ts'
import { isDate } from '../../base/type-checks.ts'
import { DURATION_FORMS, type Duration } from '../../base/units.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { SCHEDULE_DURATION_MIN_MS, TIMER_HEADERS } from '../../model/timers.ts'
import { type AbortOptions, abortedError, CallAbort, signalOf } from '../common/abort.ts'
import { checkOptionName, requireObject, showValue } from '../common/options.ts'
import type { ProducerHeader, ProducerRecord, Receipt } from '../common/records.ts'
import { toMs } from '../common/unit-options.ts'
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
import type { AnyTransaction } from '../transactions/transaction.ts'
import {
  encodeRecord,
  hasId,
  type OutgoingRecord,
  type RecordOptions,
  type SendAllOptions,
  type SendOptions,
} from './codecs/record-encoder.ts'
import type { TopicFormat } from './codecs/topic-codecs.ts'
import {
  type Bulk,
  BulkDelivery,
  StreamDelivery,
  type StreamPart,
  withDefaultRetry,
} from './common/bulk-delivery.ts'
import type { TopicClient } from './common/topic-client.ts'
import type { SendSpan } from './common/tracing.ts'
import type { Write, WriteLine } from './common/write-line.ts'
import { CALL_OPTIONS, checkOptions } from './keys/key-options.ts'
import type { TopicKeys } from './keys/topic-keys.ts'

/** The options of `topic.schedule()`. Give either `cron` or `every`. */
export interface ScheduleOptions<Key = string>
  extends Pick<RecordOptions<Key>, 'key' | 'headers' | 'partition' | 'retry'>,
    AbortOptions {
  /** A cron pattern of five fields, such as `'0 9 * * 1-5'`, or of six with the second first. */
  readonly cron?: string | undefined
  /** The IANA time zone of `cron`, such as `'Europe/Prague'`. Default: `'UTC'`. */
  readonly timeZone?: string | undefined
  /** An interval from `'1s'` to `'366d'`. It counts from 1970, so `'1h'` runs at each full hour of UTC. */
  readonly every?: Duration | undefined
  /** Skips a run that would be published later than this, as after an outage. `'1s'` to `'366d'`. Default: no limit. */
  readonly skipIfLate?: Duration | undefined
  /** Skips a run while a queue has yet to finish the last one. It needs the key index. Default false. */
  readonly skipIfUnfinished?: boolean | undefined
  /** The transaction, or the output of an `exactlyOnce` handler, with which the call takes effect. Default: none. */
  readonly tx?: AnyTransaction | undefined
}

export type PlainSendOptions = Omit<SendOptions<unknown>, 'tx'> & DelayOptions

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

const SCHEDULE_NAMES = writeNames(
  [
    'cron',
    'timeZone',
    'every',
    'skipIfLate',
    'skipIfUnfinished',
    'retry',
    'key',
    'headers',
    'partition',
    'tx',
    'signal',
  ],
  [[['id', 'timerId'], 'The first argument is the id of the schedule.']],
)

const CANCEL_TIMER_NAMES = writeNames(
  ['signal', 'tx'],
  [[['timeout'], 'Pass { signal: AbortSignal.timeout(ms) } instead.']],
)

const SOME_MAY_BE_STORED = 'some of the records may be stored'

const TIMED_OUT = Symbol('timed out')

export class TopicSender {
  readonly #client: TopicClient
  readonly #format: TopicFormat
  readonly #line: WriteLine
  /** Sends the records that have an id, which the key index deduplicates. */
  readonly #keys: TopicKeys

  constructor(client: TopicClient, format: TopicFormat, line: WriteLine, keys: TopicKeys) {
    this.#client = client
    this.#format = format
    this.#line = line
    this.#keys = keys
  }

  /** For a send that cannot go straight to the producer. Resolves to a receipt, or to a timer id if the options have a delay. */
  async sendInOrder(
    encoding: MaybeAsync<ProducerRecord>,
    options: PlainSendOptions,
    span: SendSpan | null,
  ): Promise<Receipt | string> {
    const { delay, at, timerId } = options
    const engine = hasDelayOptions(options) ? 'timers' : 'producer'
    return await this.#withTimeout(options, (signal) => {
      // The caller may reuse its options while the record waits.
      const copy = { signal, delay, at: isDate(at) ? new Date(at) : at, timerId }
      return this.#line.write(
        { engine, encoding, limits: limitsOf(signal, 'send') },
        (record): Promise<Receipt | string> => this.#line.producer.send(span?.inject(record) ?? record, copy),
      )
    })
  }

  /**
   * Calls `send` with a signal that aborts at the option `timeout`, or with the caller's signal. A signal serves for the timeout because a
   * producer can already withdraw an aborted record.
   * @throws VltavaError INVALID_ARGUMENT
   */
  #withTimeout<T>(options: PlainSendOptions, send: (signal: AbortSignal | null) => Promise<T>): Promise<T> {
    const { timeout } = options
    const signal = signalOf(options, 'send')
    if (timeout === undefined || signal?.aborted) return send(signal)
    checkOptions(CALL_OPTIONS, { timeout }, 'send')
    const { context } = this.#client
    const controller = new AbortController()
    const sending = send(controller.signal)
    const timer = context.environment.clock.setTimer(toMs(timeout), () => controller.abort(TIMED_OUT))
    const stopListening = signal && context.abortListeners.add(signal, () => controller.abort(signal.reason))
    return sending
      .catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError) || thrown.cause !== TIMED_OUT) throw thrown
        const { definite } = thrown
        const cause = context.metadata.lastFailure ?? undefined
        const outcome = definite
          ? 'It had no effect.'
          : 'The outcome is unknown: the record may still be stored.'
        const reason = cause === undefined ? '' : ` The last error: ${cause.message}`
        const detail = `send: no acknowledgement on topic "${this.#format.topic}" within ${toMs(timeout)} ms (timeout). ${outcome}${reason}`
        throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite, cause })
      })
      .finally(() => {
        timer.cancel()
        stopListening?.()
      })
  }

  /**
   * The first record decides which `Bulk` collects and sends them all: that of `TopicKeys` if it has an id, and otherwise `#bulk`, which
   * ends in `#deliver`. `first` is undefined if there is no record.
   */
  sendAll(
    given: Iterable<Given> | AsyncIterable<Given>,
    options: AbortOptions,
  ): Promise<BulkResult | number> {
    return this.#sendEach(given, options, (first) => {
      // An empty list may stand for records with ids, which take a timeout.
      if (hasId(first) || (first === undefined && Object(options).timeout !== undefined)) {
        const { retry, ...others } = Object(options) as SendAllOptions
        return withDefaultRetry(this.#keys.bulk('retry' in Object(options) ? others : options), retry)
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
    const { abortListeners, environment } = this.#client.context
    const signal = signalOf(options, 'sendAll')
    if (signal?.aborted) throw abortedError(signal, { call: 'sendAll' })
    const abort = new CallAbort(abortListeners, signal, 'sendAll', SOME_MAY_BE_STORED)
    return await new StreamDelivery(abort, environment.clock, bulkFor).send(given)
  }

  /** Passes the records of a `sendAll` outside a transaction through the line to the producer, and resolves to their receipts. */
  #deliver(
    { records, count, schedules, span }: Encoded,
    signal: AbortSignal | null,
    part?: StreamPart,
  ): Promise<Receipt[]> {
    const abort = new CallAbort(this.#client.context.abortListeners, signal, 'sendAll')
    const delivery = new BulkDelivery(abort, part?.firstIndex)
    const engine = schedules === null ? 'producer' : 'timers'
    return abort
      .step(() =>
        this.#line
          .enqueue({ engine, encoding: records, count, limits: limitsOf(signal, 'sendAll') }, (encoded) =>
            delivery.enqueue(this.#line.producer, toOutgoing(encoded, span, schedules)),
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
    const writing = this.#writeTimer('schedule', options, () =>
      toScheduleRecord(
        this.#format,
        requireTimerId(id, this.#client.context.environment, 'schedule'),
        value,
        options,
      ),
    ).catch((thrown: unknown) => {
      throw toScheduleError(thrown, id)
    })
    // A transaction reports the failure of a write that nobody awaits.
    return options?.tx === undefined ? writing : mayBeUnawaited(writing)
  }

  cancelTimer(timerId: string, options: AbortOptions & { readonly tx?: unknown }): Promise<void> {
    return this.#writeTimer('cancelTimer', options, () => {
      resolveWriteSignal(options, 'cancelTimer', CANCEL_TIMER_NAMES)
      return toCancellationRecord({ topic: this.#format.topic, timerId }, this.#client.context.environment)
    })
  }

  /** Waits for the earlier calls like a send, so that it cannot overtake the timer that it cancels or replaces. */
  #writeTimer(
    call: string,
    options: AbortOptions & { readonly tx?: unknown },
    toRecord: () => MaybeAsync<ProducerRecord>,
  ): Promise<void> {
    const send = async (): Promise<void> => {
      const encoding = toRecord()
      const signal = signalOf(options, call)
      await this.#line.write({ engine: 'timers', encoding, limits: limitsOf(signal, call) }, (record) =>
        this.#line.producer.send(record, { signal }),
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
    return trackIn(tx, 'send', (writer) => {
      const record = encodeRecord(this.#format, value, options, null, !this.#line.isClearFor('transaction'))
      const schedule = hasDelayOptions(options)
        ? resolveSchedule(options, this.#client.context.environment, 'send')
        : null
      const span = this.#client.tracing.startSend(this.#format.topic, null)
      const write = (encoded: ProducerRecord): Promise<Receipt | string | undefined> => {
        const traced = span?.inject(encoded) ?? encoded
        return schedule === null
          ? writer.write(traced)
          : sendDelayed(traced, schedule, (timer) => writer.write(timer))
      }
      const sending = this.#withTimeout(options, (signal) =>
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
    if (limits.signal === null && this.#line.isClearFor('transaction') && !isPromiseLike(encoding))
      return await submit(encoding)
    // The transaction's own writes take no signal, so the abort is handled here. It fails the whole transaction, so no record can be
    // committed, and the error is `definite` even if the record was sent.
    return await new CallAbort(this.#client.context.abortListeners, limits.signal, limits.method).step(() =>
      this.#line.write({ engine: 'transaction', encoding, limits, count }, submit),
    )
  }

  /**
   * Collects records without ids. `add` encodes one, and the first decides whether all are delayed. `send` hands them to `deliver`: all of
   * a list, or the next `part` of a stream. It resolves to the timer ids if they are delayed.
   */
  #bulk(
    options: unknown,
    deliver: (encoded: Encoded, part?: StreamPart) => Promise<Receipt[] | undefined>,
  ): Bulk<BulkResult> {
    const defaults = hasDelayOptions(options) ? options : null
    const encodings: MaybeAsync<ProducerRecord>[] = []
    const schedules: Schedule[] = []
    let index = 0
    let isDelayed = false
    const add = (one: Given): MaybeAsync<ProducerRecord> => {
      const encoding = encodeRecord(
        this.#format,
        requireObject(one, 'sendAll: a record').value,
        one,
        index,
        true,
      )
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
          resolveSchedule(
            withDefaultDelay(one as DelayOptions, defaults),
            this.#client.context.environment,
            call,
          ),
        )
      }
      index++
      encodings.push(encoding)
      return encoding
    }
    const send = async (part?: StreamPart): Promise<BulkResult> => {
      const count = part?.count ?? encodings.length
      const timers = isDelayed ? schedules.splice(0, count) : null
      const span = this.#client.tracing.startSend(this.#format.topic, count)
      const sending = deliver(
        { records: allMaybeAsync(encodings.splice(0, count)), count, schedules: timers, span },
        part,
      )
      const receipts = await (span === null ? sending : span.endAfter(sending))
      return timers === null ? receipts : timers.map(({ timerId }) => timerId)
    }
    return withDefaultRetry({ add, send }, Object(options).retry)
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

/**
 * Turns the arguments of `schedule` into a record of the timer topic. The broker checks the pattern and the zone.
 * @throws VltavaError INVALID_ARGUMENT, INVALID_VALUE
 */
function toScheduleRecord(
  format: TopicFormat,
  timerId: string,
  value: unknown,
  options: ScheduleOptions<unknown>,
): MaybeAsync<ProducerRecord> {
  for (const name in requireObject(options, 'schedule'))
    checkOptionName(options, name, SCHEDULE_NAMES, 'schedule')
  const dueHeaders = toDueHeaders(options)
  const { key, headers, partition, retry } = options
  const encoding = encodeRecord(format, value, { key, headers, partition, retry }, null, true)
  const toTimer = (record: ProducerRecord): ProducerRecord => toTimerRecord(record, { timerId, dueHeaders })
  return isPromiseLike(encoding) ? mayBeUnawaited(Promise.resolve(encoding).then(toTimer)) : toTimer(encoding)
}

function toDueHeaders(options: ScheduleOptions<unknown>): ProducerHeader[] {
  if ((options.cron === undefined) === (options.every === undefined))
    throw invalidScheduleError('give either "cron", such as "0 9 * * 1-5", or "every", such as "5m"')
  if (options.every !== undefined && options.timeZone !== undefined)
    throw invalidScheduleError('"timeZone" needs "cron", because an interval is the same in every zone')
  const headers: ProducerHeader[] = []
  for (const name of ['cron', 'timeZone'] as const) {
    const value = options[name]
    if (value === undefined) continue
    if (typeof value !== 'string')
      throw invalidScheduleError(`"${name}" must be text, got ${showValue(value)}`)
    headers.push({ key: TIMER_HEADERS[name], value })
  }
  for (const name of ['every', 'skipIfLate'] as const) {
    const given = options[name]
    if (given === undefined) continue
    const ms = toMs(given)
    if (!Number.isInteger(ms) || ms < SCHEDULE_DURATION_MIN_MS || ms > TIMER_DELAY_MAX_MS)
      throw invalidScheduleError(
        `"${name}" must be from 1 s to 366 d, as whole milliseconds or ${DURATION_FORMS}, got ${showValue(given)}`,
      )
    headers.push({ key: TIMER_HEADERS[name], value: `${ms}ms` })
  }
  const { skipIfUnfinished = false } = options
  if (typeof skipIfUnfinished !== 'boolean')
    throw invalidScheduleError(`"skipIfUnfinished" must be true or false, got ${showValue(skipIfUnfinished)}`)
  if (skipIfUnfinished) headers.push({ key: TIMER_HEADERS.unique, value: 'until-finished' })
  return headers
}

function invalidScheduleError(problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `schedule: ${problem}.`)
}

/** Names the schedule in the broker's refusal, which speaks of a batch that the caller never saw. */
function toScheduleError(thrown: unknown, id: string): VltavaError {
  const cause = toVltavaError(thrown)
  const problem = /Record \d+ of the batch (.*)/s.exec(cause.message)?.[1]
  if (problem === undefined) return cause
  return new VltavaError(cause.code, `The schedule ${showValue(id)} ${problem}`, {
    cause,
    definite: cause.definite,
  })
}
