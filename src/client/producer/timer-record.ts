// Delayed delivery: turns a record and its delay into an ordinary record of the timer topic. That record's key is the timer id, and its
// headers carry the target topic, the due time and the original key. A record with the same id and target and a null value cancels the
// timer, unless a header marks it as a delayed tombstone. The types at the top let the compiler tell from the options of a send whether it
// is delayed.

import { skippedMs, unskippedClock } from '../../base/clock.ts'
import { duration } from '../../base/display.ts'
import type { Random } from '../../base/random.ts'
import { isDate, isUint8Array } from '../../base/type-checks.ts'
import { DURATION_FORMS, type Duration } from '../../base/units.ts'
import { VltavaError } from '../../model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { PUBLISHED_TIMER_HEADERS, TIMER_HEADERS, timerIdValidationError } from '../../model/timers.ts'
import { checkTopicName, TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { AbortOptions } from '../common/abort.ts'
import type {
  CheckedInLiterals,
  Exclusive,
  IfAny,
  IfCalled,
  IfSet,
  Inferred,
  OnlyWith,
  OptionType,
} from '../common/argument-inference.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import {
  isNonNegativeInteger,
  refuseOptions,
  requireObject,
  requireTopicName,
  showValue,
} from '../common/options.ts'
import type { ProducerHeader, ProducerRecord, Receipt } from '../common/records.ts'
import { toMs } from '../common/unit-options.ts'
import type { DelayOptions } from '../common/write-options.ts'
import { checkRecordFields, invalidFieldError } from './record-input.ts'

/** Requires exactly one of `delay` and `at`. A send with such options returns a timer id. */
export type Delayed = DelayOptions &
  (
    | { readonly delay: Duration; readonly at?: undefined }
    | { readonly at: Date | number; readonly delay?: undefined }
  )

/** Rules out a delay. Only a send with such options is known to return a receipt. */
export interface NotDelayed {
  /** Absent. */
  readonly delay?: undefined
  /** Absent. */
  readonly at?: undefined
}

/**
 * Allows `timerId` in an object literal only beside a `delay` or an `at`: `{ delay, timerId }` compiles, and `{ timerId }` does not.
 * `Fields` has the properties of the call's options.
 */
export type TimerIdIfDelayed<Fields> = OnlyWith<Fields, 'delay' | 'at', DelayOptions>

/**
 * Chooses the result type of a send from the type of its options, `Given`. It is `Then` for `{ delay: Duration }` or `{ at: Date }`,
 * `Otherwise` for options with neither, and the union of both for `{ delay?: Duration }`.
 *
 * Each member of a union is examined by itself.
 */
export type IfDelayed<Given, Then, Otherwise> = Given extends unknown
  ? IfSet<
      OptionType<Given, 'delay'>,
      Duration,
      Then,
      IfSet<OptionType<Given, 'at'>, Date | number, Then, Otherwise>
    >
  : never

// `producer.send()` resolves to a receipt, or to a timer id if its options have `delay` or `at`, so its result type
// depends on the type of its options. The compiler infers `Given` and `Fields` from those options; common/argument-inference.ts explains
// how.

interface ProducerSendOptions extends AbortOptions, Pick<DelayOptions, 'delay' | 'at'> {}

// The options that a call may pass, where `Fields` has the properties of its argument. `{ delay: '1m', timerId: 'a' }` compiles.
// `{ timerId: 'a' }` does not, because it has no delay, and neither does `{ delay: '1m', at: 0 }`. Outside a call, as in
// `Parameters<Producer['send']>`, only options without a delay are accepted.
type Expected<Fields> = IfCalled<
  Fields,
  CheckedInLiterals<ProducerSendOptions & TimerIdIfDelayed<Fields>, AbortOptions> &
    Exclusive<Fields, 'delay', 'at'>,
  AbortOptions & NotDelayed
>

/** The options of `producer.send()`: `AbortOptions` and `DelayOptions`. The compiler infers the type parameters from a call. */
export type ProducerSendArgument<Given, Fields> = [Given] extends [unknown]
  ? Expected<Fields> | undefined
  : Expected<Fields> & Inferred<Given, Fields>

// Names the result for each member of a union of options: 'timerId' with `delay` or `at`, 'receipt' without them, and both if the type
// leaves that open. Options of the type `any` give a result of the type `any`.
type ResultName<Options> = Options extends unknown
  ? { any: 'any'; known: IfDelayed<Options, 'timerId', 'receipt'> }[IfAny<Options, 'any', 'known'>]
  : never

/** What `producer.send()` resolves to with options of this type: a receipt, the id of a timer, or either. */
export type ProducerSendResult<Options, TimerId = string> = [Options] extends [unknown]
  ? { any: Options; timerId: TimerId; receipt: Receipt }[ResultName<Options>]
  : // This branch is never taken. It lets the compiler infer `TimerId` from the type that the caller expects.
    TimerId extends unknown
    ? never
    : TimerId | Receipt

/** Names a timer. An id is unique only within its topic. */
export interface TimerAddress {
  /** The topic that the record is to be published to. */
  readonly topic: string
  /** The id that the delayed send returned. */
  readonly timerId: string
}

type TimerEnvironment = Pick<ClientEnvironment, 'clock' | 'random' | 'cpu' | 'log'>

/** The id and the due time of one delayed send. */
export interface Schedule {
  readonly timerId: string
  readonly dueHeaders: readonly ProducerHeader[]
}

/** March 1973. An earlier `at` is refused, because it is probably in seconds. Read as seconds, this limit would be the year 5138. */
const PLAUSIBLE_TIME_MIN_MS = 1e11

export const SCHEDULING_HEADERS: ReadonlySet<string> = new Set(Object.values(TIMER_HEADERS))
const PUBLISHED_HEADERS: ReadonlySet<string> = new Set(Object.values(PUBLISHED_TIMER_HEADERS))

/** @throws VltavaError INVALID_ARGUMENT */
export function resolveSchedule(
  options: DelayOptions,
  environment: TimerEnvironment,
  call: string,
): Schedule {
  const { timerId } = options
  const { delayMs, dueMs } = resolveDelay(options, environment, call)
  return {
    dueHeaders: [
      dueMs === null
        ? { key: TIMER_HEADERS.delay, value: `${delayMs}ms` }
        : { key: TIMER_HEADERS.deliverAt, value: String(dueMs) },
    ],
    timerId:
      timerId === undefined ? randomTimerId(environment.random) : requireTimerId(timerId, environment, call),
  }
}

/**
 * With `delay`, `dueMs` is null. With `at`, `delayMs` is 0.
 * @throws VltavaError INVALID_ARGUMENT
 */
export function resolveDelay(
  { delay, at }: DelayOptions,
  environment: TimerEnvironment,
  call: string,
): { readonly delayMs: number; readonly dueMs: number | null } {
  if (delay !== undefined && at !== undefined) throw invalidError(call, 'give "delay" or "at", not both')
  if (delay !== undefined) return { delayMs: resolveDelayMs(delay, call), dueMs: null }
  if (at === undefined)
    throw invalidError(call, 'a timer needs "delay" or "at". To publish at once, give delay: 0')
  warnIfSkipped(at, environment)
  return { delayMs: 0, dueMs: resolveDueMs(at, environment.clock.wallMs(), call) }
}

/**
 * Warns if a test cluster's `advanceTime` has skipped over `at`. That time probably comes from `Date`, which `advanceTime` does not move.
 */
function warnIfSkipped(at: Date | number, { clock, log }: TimerEnvironment): void {
  if (skippedMs(clock) === 0) return
  const dueMs = Number(at)
  if (dueMs > unskippedClock(clock).wallMs() && dueMs < clock.wallMs())
    log.warn('due-time-skipped', {
      detail:
        'advanceTime has passed the time in "at", so the record is due at once. Compute it from cluster.now(), or use "delay".',
    })
}

/** Rounds up, because a delay with jitter is often a fraction, and a record must not come early. */
function resolveDelayMs(delay: Duration, call: string): number {
  const delayMs = toMs(delay)
  const got = `got ${showValue(delay)}`
  if (typeof delayMs !== 'number' || !(delayMs >= 0))
    throw invalidError(call, `"delay" must be milliseconds from 0, or ${DURATION_FORMS}, ${got}`)
  if (delayMs <= TIMER_DELAY_MAX_MS) return Math.ceil(delayMs)
  const advice = typeof delay === 'number' ? '. For a point in time, use "at"' : ''
  throw invalidError(call, `"delay" may be at most ${duration(TIMER_DELAY_MAX_MS)}, ${got}${advice}`)
}

function resolveDueMs(at: Date | number, nowMs: number, call: string): number {
  const dueMs = isDate(at) ? at.getTime() : at
  const fail = (problem: string, advice = ''): VltavaError =>
    invalidError(call, `"at" ${problem}, got ${showValue(at)}${advice}`)
  if (!Number.isFinite(dueMs) || dueMs < 0) throw fail('must be a valid Date or milliseconds since 1970')
  if (dueMs < PLAUSIBLE_TIME_MIN_MS)
    throw fail(
      'is in the early 1970s',
      '. Multiply seconds since 1970 by 1000; for a length of time, use "delay"',
    )
  if (dueMs - nowMs > TIMER_DELAY_MAX_MS)
    throw fail(
      `may be at most ${duration(TIMER_DELAY_MAX_MS)} ahead`,
      `, which is in ${duration(dueMs - nowMs)}`,
    )
  return Math.ceil(dueMs)
}

export function requireTimerId(id: string, { cpu }: TimerEnvironment, call: string): string {
  if (typeof id !== 'string') throw invalidError(call, `the timer id must be text, got ${showValue(id)}`)
  const problem = timerIdValidationError(id, cpu.encodeUtf8(id).length)
  if (problem !== null) throw new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}`)
  return id
}

/** 96 bits. In hex, so that no id begins with a dash, which a command would read as a flag. */
function randomTimerId(random: Random): string {
  const word = (): string => random.u32().toString(16).padStart(8, '0')
  return word() + word() + word()
}

/** @throws VltavaError INVALID_ARGUMENT, INVALID_TOPIC */
export function toTimerRecord(record: ProducerRecord, { timerId, dueHeaders }: Schedule): ProducerRecord {
  checkRecordFields(record)
  const { topic, key = null, value, partition, timestampMs, dependsOn } = record
  if (timestampMs !== undefined)
    throw invalidError('send', 'a delayed record gets its timestamp when it is published, so leave that out')
  const headers = [targetHeader(topic, 'send'), ...dueHeaders]
  if (key !== null) {
    if (typeof key !== 'string' && !isUint8Array(key))
      throw invalidFieldError('key', 'text, a Uint8Array or null', key)
    headers.push({ key: TIMER_HEADERS.key, value: key })
  }
  if (partition !== undefined) {
    if (!isNonNegativeInteger(partition)) throw invalidFieldError('partition', 'an integer from 0', partition)
    headers.push({ key: TIMER_HEADERS.partition, value: String(partition) })
  }
  if (value === null) headers.push({ key: TIMER_HEADERS.tombstone, value: 'true' })
  if (record.headers !== undefined) addOwnHeaders(headers, record.headers)
  return { topic: TIMERS_TOPIC, key: timerId, value, headers, dependsOn }
}

function addOwnHeaders(headers: ProducerHeader[], own: readonly ProducerHeader[]): void {
  if (!Array.isArray(own)) throw invalidFieldError('headers', 'a list of { key, value }', own)
  for (const header of own as readonly ProducerHeader[]) {
    if (SCHEDULING_HEADERS.has(header?.key))
      throw invalidError('send', `the header "${header.key}" is reserved in a delayed record`)
    // Drop the headers that an earlier timer added when it published this record. The new timer adds its own.
    if (!PUBLISHED_HEADERS.has(header?.key)) headers.push(header)
  }
}

/** @throws VltavaError INVALID_ARGUMENT, INVALID_TOPIC */
export function toCancellationRecord(timer: TimerAddress, environment: TimerEnvironment): ProducerRecord {
  const call = 'cancelTimer'
  const { topic, timerId } = requireObject(timer, { call, required: ['topic', 'timerId'] })
  // Other fields pass, because the argument may be a timer from a listing.
  const { signal, tx } = timer as { readonly signal?: unknown; readonly tx?: unknown }
  refuseOptions({ signal }, call, 'Pass it in the second argument of producer.cancelTimer.')
  refuseOptions({ tx }, call, 'Call tx.cancelTimer(timer) instead.')
  const headers = [targetHeader(topic, call)]
  return { topic: TIMERS_TOPIC, key: requireTimerId(timerId, environment, call), value: null, headers }
}

function targetHeader(topic: string, call: string): ProducerHeader {
  return { key: TIMER_HEADERS.topic, value: checkTopicName(requireTopicName(topic, call)) }
}

/** Sends the record as a timer, and resolves to its id. May throw synchronously. */
export function sendDelayed(
  record: ProducerRecord,
  schedule: Schedule,
  send: (timer: ProducerRecord) => Promise<unknown>,
): Promise<string> {
  return send(toTimerRecord(record, schedule)).then(() => schedule.timerId)
}

function invalidError(call: string, problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `${call}: ${problem}.`)
}
