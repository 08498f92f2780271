// Reads a schedule from the headers of a timer. Whether its pattern and its zone exist shows when the first run is computed.
import { parseDurationMs } from '../../base/units.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { findCronMistake } from '../../model/timers/cron-dialects.ts'
import {
  CRON_MAX_CHARACTERS,
  DEFAULT_TIME_ZONE,
  SCHEDULE_DURATION_MIN_MS,
  TIME_ZONE_MAX_CHARACTERS,
  type TimerSchedule,
} from '../../model/timers/schedule.ts'
import { TIMER_HEADERS } from '../../model/timers/timer-headers.ts'
import { quoted } from './due-time.ts'

const { cron: CRON, every: EVERY, timeZone: TIME_ZONE, skipIfLate: SKIP_IF_LATE } = TIMER_HEADERS
const DUE_HEADERS: readonly string[] = [CRON, EVERY, TIMER_HEADERS.deliverAt, TIMER_HEADERS.delay]
/** Leaves out two extensions of croner: a date, which runs once, and `+`, with which one search can take 300 ms. */
const CRON_SYNTAX = /^(?:@[a-z]+|[\w*,/#?-]+(?: [\w*,/#?-]+){4,5})$/i
/** Leaves out offsets, which only some versions of Node know, and abbreviations: to ICU, BST is Bangladesh. */
const TIME_ZONE_SYNTAX = /^(?:UTC|GMT|[a-z]+(?:\/[\w+-]+)+)$/i

type HeaderText = (name: string) => string | null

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
