// Turns the arguments of `topic.schedule()` into a record of the timer topic. The broker checks the pattern and the zone.

import { isPromiseLike, type MaybeAsync, mayBeUnawaited } from '../../base/async/maybe-async.ts'
import { DURATION_FORMS, type Duration } from '../../base/units.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { SCHEDULE_DURATION_MIN_MS } from '../../model/timers/schedule.ts'
import { TIMER_HEADERS } from '../../model/timers/timer-headers.ts'
import type { AbortOptions } from '../common/abort.ts'
import { checkOptionName, requireObject, showValue } from '../common/options.ts'
import type { ProducerHeader, ProducerRecord } from '../common/records.ts'
import { toMs } from '../common/unit-options.ts'
import { writeNames } from '../common/write-options.ts'
import { toTimerRecord } from '../producer/timer-record.ts'
import type { AnyTransaction } from '../transactions/transaction.ts'
import { encodeRecord, type RecordOptions } from './codecs/record-encoder.ts'
import type { TopicFormat } from './codecs/topic-codecs.ts'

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

const OPTION_NAMES = writeNames(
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

/** @throws VltavaError INVALID_ARGUMENT, INVALID_VALUE */
export function toScheduleRecord(
  format: TopicFormat,
  timerId: string,
  value: unknown,
  options: ScheduleOptions<unknown>,
): MaybeAsync<ProducerRecord> {
  for (const name in requireObject(options, 'schedule'))
    checkOptionName(options, name, OPTION_NAMES, 'schedule')
  const dueHeaders = toDueHeaders(options)
  const { key, headers, partition, retry } = options
  const encoding = encodeRecord(format, value, { key, headers, partition, retry }, null, true)
  const toTimer = (record: ProducerRecord): ProducerRecord => toTimerRecord(record, { timerId, dueHeaders })
  return isPromiseLike(encoding) ? mayBeUnawaited(Promise.resolve(encoding).then(toTimer)) : toTimer(encoding)
}

/** Names the schedule in the broker's refusal, which speaks of a batch that the caller never saw. */
export function toScheduleError(thrown: unknown, id: string): VltavaError {
  const cause = toVltavaError(thrown)
  const problem = /Record \d+ of the batch (.*)/s.exec(cause.message)?.[1]
  if (problem === undefined) return cause
  return new VltavaError(cause.code, `The schedule ${showValue(id)} ${problem}`, {
    cause,
    definite: cause.definite,
  })
}

function toDueHeaders(options: ScheduleOptions<unknown>): ProducerHeader[] {
  if ((options.cron === undefined) === (options.every === undefined))
    throw invalidError('give either "cron", such as "0 9 * * 1-5", or "every", such as "5m"')
  if (options.every !== undefined && options.timeZone !== undefined)
    throw invalidError('"timeZone" needs "cron", because an interval is the same in every zone')
  const headers: ProducerHeader[] = []
  for (const name of ['cron', 'timeZone'] as const) {
    const value = options[name]
    if (value === undefined) continue
    if (typeof value !== 'string') throw invalidError(`"${name}" must be text, got ${showValue(value)}`)
    headers.push({ key: TIMER_HEADERS[name], value })
  }
  for (const name of ['every', 'skipIfLate'] as const) {
    const given = options[name]
    if (given === undefined) continue
    const ms = toMs(given)
    if (!Number.isInteger(ms) || ms < SCHEDULE_DURATION_MIN_MS || ms > TIMER_DELAY_MAX_MS)
      throw invalidError(
        `"${name}" must be from 1 s to 366 d, as whole milliseconds or ${DURATION_FORMS}, got ${showValue(given)}`,
      )
    headers.push({ key: TIMER_HEADERS[name], value: `${ms}ms` })
  }
  const { skipIfUnfinished = false } = options
  if (typeof skipIfUnfinished !== 'boolean')
    throw invalidError(`"skipIfUnfinished" must be true or false, got ${showValue(skipIfUnfinished)}`)
  if (skipIfUnfinished) headers.push({ key: TIMER_HEADERS.unique, value: 'until-finished' })
  return headers
}

function invalidError(problem: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `schedule: ${problem}.`)
}
