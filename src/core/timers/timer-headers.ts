// Reads from the headers of a timer when it is due: once, at a time or after a delay, or repeatedly by a schedule. Anything that could mean
// two different times is refused. Whether a schedule's pattern and zone exist shows only when its first run is computed.
import { calendarTimeMs } from '../../base/parsing.ts'
import { parseDurationMs } from '../../base/units.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import {
  CRON_MAX_CHARACTERS,
  DEFAULT_TIME_ZONE,
  findCronMistake,
  SCHEDULE_DURATION_MIN_MS,
  TIME_ZONE_MAX_CHARACTERS,
  TIMER_HEADERS,
  type TimerSchedule,
} from '../../model/timers.ts'

/** March 1973 in milliseconds, and the year 5138 in seconds. */
const EPOCH_MS_MIN = 1e11
const DAY_MS = 24 * 3_600_000
/** Java's ZonedDateTime appends the name of its zone, which the offset makes redundant. */
const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?([Zz]|[+-]\d\d(?::?\d\d)?)?(?:\[[\w/+-]+\])?$/

/** @returns the due time in milliseconds since 1970, or the problem, worded to follow "Record 0 of the batch". */
export function readDueTime(deliverAt: string | null, delay: string | null, nowMs: number): number | string {
  const { deliverAt: atName, delay: delayName } = TIMER_HEADERS
  if (deliverAt === null && delay === null) return `has no due time. Add the header ${atName} or ${delayName}`
  if (deliverAt !== null && delay !== null) return `has both ${atName} and ${delayName}. Remove one`
  const given = (deliverAt ?? delay!).trim()
  const dueMs = deliverAt === null ? parseDelay(given, nowMs) : parseTime(given)
  if (typeof dueMs === 'number' && dueMs <= nowMs + TIMER_DELAY_MAX_MS) return dueMs
  const hint =
    deliverAt !== null && /^\d{15,}$/.test(given) ? '. A number counts milliseconds since 1970' : ''
  const problem =
    typeof dueMs === 'string'
      ? dueMs
      : `is beyond the longest delay of ${TIMER_DELAY_MAX_MS / DAY_MS} days${hint}`
  return `has ${deliverAt === null ? delayName : atName}=${quoted(given)}, which ${problem}`
}

function parseDelay(text: string, nowMs: number): number | string {
  const delayMs = text.length > 60 ? null : parseDurationMs(text)
  return delayMs === null ? 'is no duration with a unit, such as 500ms, 30s, 15m, 12h or 7d' : nowMs + delayMs
}

function parseTime(text: string): number | string {
  if (/^\d+(\.\d+)?$/.test(text)) {
    const timeMs = Math.ceil(Number(text))
    return timeMs >= EPOCH_MS_MIN
      ? timeMs
      : `is too small for milliseconds since 1970. Multiply seconds by 1000, or use ${TIMER_HEADERS.delay} for a delay`
  }
  const match = ISO_TIME.exec(text)
  if (match === null) return 'is neither milliseconds since 1970 nor a time such as 2030-01-31T09:00:00Z'
  const [fraction = '', zone] = match.slice(7)
  if (zone === undefined) return 'has no time zone. Append Z, or an offset such as +01:00'
  const timeMs = calendarTimeMs(
    match.slice(1, 7).map((part) => Number(part ?? 0)),
    zone,
  )
  if (timeMs === null || Number(match[1]) < 1970) return 'is no valid time since 1970'
  return Math.max(0, timeMs + Math.ceil(Number(fraction.padEnd(9, '0')) / 1e6))
}

const { cron: CRON, every: EVERY, timeZone: TIME_ZONE, skipIfLate: SKIP_IF_LATE } = TIMER_HEADERS
const DUE_HEADERS: readonly string[] = [CRON, EVERY, TIMER_HEADERS.deliverAt, TIMER_HEADERS.delay]
/** Leaves out two extensions of croner: a date, which runs once, and `+`, with which one search can take 300 ms. */
const CRON_SYNTAX = /^(?:@[a-z]+|[\w*,/#?-]+(?: [\w*,/#?-]+){4,5})$/i
/** Leaves out offsets, which only some versions of Node know, and abbreviations: to ICU, BST is Bangladesh. */
const TIME_ZONE_SYNTAX = /^(?:UTC|GMT|[a-z]+(?:\/[\w+-]+)+)$/i

export type HeaderText = (name: string) => string | null

/** @returns null for a timer that does not repeat; or the problem, worded to follow "Record 0 of the batch". */
export function readSchedule(text: HeaderText, principal: string): TimerSchedule | string | null {
  const pattern = text(CRON)
  const zone = text(TIME_ZONE)
  if (pattern === null && zone !== null) return `has ${TIME_ZONE}, which needs ${CRON}`
  if (pattern === null && text(EVERY) === null)
    return text(SKIP_IF_LATE) === null ? null : `has ${SKIP_IF_LATE}, which needs ${CRON} or ${EVERY}`
  const [first, second] = DUE_HEADERS.filter((name) => text(name) !== null)
  if (second !== undefined) return `has both ${first} and ${second}. Remove one`
  const everyMs = readDuration(text, EVERY)
  if (typeof everyMs === 'string') return everyMs
  const skipIfLateMs = readDuration(text, SKIP_IF_LATE)
  if (typeof skipIfLateMs === 'string') return skipIfLateMs
  if (pattern === null) return { cron: null, timeZone: null, everyMs, skipIfLateMs, principal }
  if (pattern.length > CRON_MAX_CHARACTERS)
    return invalidPattern(pattern, `it has more than ${CRON_MAX_CHARACTERS} characters`)
  const cron = pattern.trim().replace(/\s+/g, ' ')
  if (!CRON_SYNTAX.test(cron))
    return invalidPattern(cron, 'it needs five or six fields of numbers, names and the signs * , - / # ?')
  const mistake = findCronMistake(cron)
  if (mistake !== null) return invalidPattern(cron, mistake)
  const timeZone = zone?.trim() ?? DEFAULT_TIME_ZONE
  if (timeZone.length > TIME_ZONE_MAX_CHARACTERS || !TIME_ZONE_SYNTAX.test(timeZone))
    return `has the time zone ${quoted(timeZone)}. Use UTC, or an IANA name with a slash, such as Europe/Prague`
  return { cron, timeZone, everyMs, skipIfLateMs, principal }
}

export function invalidPattern(cron: string, reason: string): string {
  return `has the invalid cron pattern ${quoted(cron)}: ${reason}. The fields are second (optional), minute, hour, day, month and weekday, as in "0 9 * * 1-5"`
}

function readDuration(text: HeaderText, name: string): number | string | null {
  const given = text(name)?.trim()
  if (given === undefined) return null
  const ms = given.length > 60 ? null : parseDurationMs(given)
  if (ms !== null && Number.isInteger(ms) && ms >= SCHEDULE_DURATION_MIN_MS && ms <= TIMER_DELAY_MAX_MS)
    return ms
  return `has ${name}=${quoted(given)}, which is no duration from 1s to 366d with a unit, such as 30s, 15m or 12h`
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}...` : text)
}
