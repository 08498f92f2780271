// Reads the due time of a timer from its headers. Anything that could mean two different times is refused.

import { calendarTimeMs } from '../../base/calendar-time.ts'
import { parseDurationMs } from '../../base/units.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { TIMER_HEADERS } from '../../model/timers/timer-headers.ts'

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

export function quoted(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}...` : text)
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
