// Parses absolute and relative times for all commands. Times without a zone use the process's time zone.

import { calendarTimeMs } from '../../base/calendar-time.ts'
import { unroundedDurationMs } from '../../base/units.ts'

export const ABSOLUTE_TIME_FORMATS_HELP =
  'a date or time (2026-12-10, 2026-12-10T09:30, 2026-12-10 09:30:00Z; local without a zone) or seconds or milliseconds since 1970'
export const TIME_FORMATS_HELP = `a time ago (90s, 15m, 2h, 3d), ${ABSOLUTE_TIME_FORMATS_HELP}`

const DATE_TIME_PATTERN =
  /^(\d{4})([-/])(\d\d?)\2(\d\d?)(?:(?:[Tt]|\s+)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*([Zz]|UTC|GMT|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)?)?$/

/** Returns Unix milliseconds, or null if the text is not a time. A relative time counts back from `nowMs`. */
export function parseTime(text: string, nowMs: number): number | null {
  const given = text.trim()
  if (/^\d+$/.test(given)) return parseUnixTime(given)
  const dateTime = DATE_TIME_PATTERN.exec(given)
  if (dateTime !== null) return dateTimeMs(dateTime)
  const agoMs = unroundedDurationMs(given)
  return agoMs === null ? null : Math.max(0, nowMs - Math.round(agoMs))
}

/** Parses a Unix timestamp, inferring seconds, milliseconds, microseconds or nanoseconds from its magnitude. */
function parseUnixTime(digits: string): number | null {
  const value = Number(digits)
  // Up to 8 digits are probably a duration without a unit or a date such as 20261210, so reject them, except for 0.
  if ((value > 0 && digits.length <= 8) || isCompactDate(digits)) return null
  if (value < 1e11) return value * 1_000
  if (value < 1e14) return value
  if (value < 1e17) return Math.floor(value / 1e3)
  return value < 1e20 ? Math.floor(value / 1e6) : null
}

/** Detects dates such as 202612100930 or 20261210093000, which as timestamps would mean 1976 and 2612. */
function isCompactDate(digits: string): boolean {
  const match = /^((?:19|20)\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:(\d\d)(?:\d{3})?)?$/.exec(digits)
  return match !== null && calendarTimeMs(match.slice(1).map((part) => Number(part ?? 0))) !== null
}

/** Runs for every row of a file with timestamps, so it makes few objects. */
function dateTimeMs(match: RegExpExecArray): number | null {
  const at = (group: number): number => Number(match[group] ?? 0)
  const parts = [at(1), at(3), at(4), at(5), at(6), at(7)] as const
  const zone = match[9]
  const zonedMs = calendarTimeMs(parts, zone)
  if (zonedMs === null) return null
  const [year, month, day, hour, minute, second] = parts
  const wholeMs =
    zone === undefined ? new Date(year, month - 1, day, hour, minute, second).getTime() : zonedMs
  const timeMs = wholeMs + Number((match[8] ?? '').padEnd(3, '0').slice(0, 3))
  return timeMs >= 0 ? timeMs : null
}
