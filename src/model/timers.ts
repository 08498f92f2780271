// A *timer* is a record that waits in an internal topic until it is due, and a *schedule* is a timer that repeats (ADR 85). This file has
// the headers with which a producer asks for either, those that the published record gets (docs/reference/timers.md), and the rules for
// their values.
import { TIMER_ID_MAX_BYTES } from './limits.ts'

/** The headers of a record in the timer topic. All values but the key are UTF-8 text. Other headers go to the target. */
export const TIMER_HEADERS = {
  /** The name of the target topic. A cancellation needs it too, because an id is unique only within its target. */
  topic: 'vltava-target-topic',
  /** The key of the published record, as bytes. Without it the record has no key. */
  key: 'vltava-target-key',
  partition: 'vltava-target-partition',
  /** `true` publishes a null value. Without it, a null value cancels the timer. */
  tombstone: 'vltava-target-tombstone',
  /** Milliseconds since 1970, or ISO 8601 with a zone. */
  deliverAt: 'vltava-deliver-at',
  /** A duration with a unit, such as `600000ms` or `10m`, from the moment at which the broker gets the record. */
  delay: 'vltava-delay',
  /** In place of a due time: a cron pattern, which makes the timer a schedule. */
  cron: 'vltava-cron',
  timeZone: 'vltava-time-zone',
  /** In place of a pattern: a duration with a unit. */
  every: 'vltava-every',
  skipIfLate: 'vltava-skip-if-late',
  /** `until-finished` skips a run while the last one is unfinished. */
  unique: 'vltava-target-unique',
} as const

/** The headers that the broker adds to a published record. */
export const PUBLISHED_TIMER_HEADERS = {
  id: 'vltava-timer-id',
  /** Milliseconds since 1970. */
  due: 'vltava-timer-due',
} as const

/** The transactional ids with which brokers publish timers start with this. */
export const TIMER_TRANSACTIONAL_ID_PREFIX = '__vltava_timers-'

/** Excludes U+FFFD too, which is what bytes that are not UTF-8 decode to. */
const TIMER_ID_PATTERN = /^[^\p{Cc}\p{Cs}\uFFFD]+$/u

/** @param sizeBytes the length of the id in UTF-8. */
export function timerIdValidationError(id: string, sizeBytes: number): string | null {
  if (sizeBytes <= TIMER_ID_MAX_BYTES && TIMER_ID_PATTERN.test(id)) return null
  const shown = JSON.stringify(id.length > 60 ? `${id.slice(0, 60)}...` : id)
  return `A timer id has 1 to ${TIMER_ID_MAX_BYTES} bytes of UTF-8 text without control characters, got ${shown}.`
}

/** When a schedule runs, and who wrote it. It has either `cron` or `everyMs`. */
export interface TimerSchedule {
  /** The cron pattern; null with an interval. */
  readonly cron: string | null
  /** The time zone of the pattern; null with an interval. */
  readonly timeZone: string | null
  /** The interval; null with a pattern. */
  readonly everyMs: number | null
  /** A run that is later than this is not published; null if a run is published however late. */
  readonly skipIfLateMs: number | null
  /** Who created or last replaced the schedule, such as `User:shop`. */
  readonly principal: string
  /** True if a run is left out while the last one is unfinished. */
  readonly skipIfUnfinished?: boolean | undefined
}

export const DEFAULT_TIME_ZONE = 'UTC'
/** The shortest interval, which is also the resolution of a pattern. A shorter `skipIfLate` would skip runs of a healthy cluster. */
export const SCHEDULE_DURATION_MIN_MS = 1_000
/** The length of a cron pattern: enough to list every minute and every hour. */
export const CRON_MAX_CHARACTERS = 256
/** The length of a time zone's name: twice the longest IANA name. */
export const TIME_ZONE_MAX_CHARACTERS = 64
/** The schedules in one produced batch. Later batches wait while their first runs are computed, which takes a few seconds for this many. */
export const SCHEDULES_PER_BATCH_MAX = 10_000
/** The runs that one transaction publishes. Each is encoded and indexed twice, in code that is cold if it runs once a night. */
export const SCHEDULES_PER_ROUND_MAX = 250

const UNITS_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 } as const

export function describeSchedule({
  cron,
  timeZone,
  everyMs,
  skipIfLateMs,
  skipIfUnfinished,
}: TimerSchedule): string {
  const times = everyMs === null ? `${cron} (${timeZone})` : `every ${exactDuration(everyMs)}`
  const text = skipIfLateMs === null ? times : `${times}, unless ${exactDuration(skipIfLateMs)} late`
  return skipIfUnfinished ? `${text}, one at a time` : text
}

function exactDuration(ms: number): string {
  const [unit, unitMs] = Object.entries(UNITS_MS).find(([, each]) => ms % each === 0)!
  return `${ms / unitMs}${unit}`
}

const SPLIT_STEP = /(?:^| )\* \/\d/

/**
 * Finds cron patterns that are valid in Vltava, but were probably written for another dialect, such as Quartz or AWS, and mean something
 * else here. They are refused. Schedules that are stored already are never checked again.
 * @returns why the pattern must be refused, as a clause; null if it need not be
 */
export function findCronMistake(pattern: string): string | null {
  const fields = pattern.trim().split(/\s+/)
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    return 'its "?" stands for the hour or the month, as in a pattern of AWS that ends with the year. Leave out the year, and write weekdays as names such as MON'
  if (SPLIT_STEP.test(fields.join(' '))) return 'the space in "* /" makes two fields. Write a step as "*/5"'
  if (fields.at(-3) === '?' && dependsOnNumbering(fields.at(-1)!))
    return 'its weekday numbers are ambiguous: 1 is Monday in Unix and Spring, but Sunday in Quartz and AWS. Write weekdays as names such as MON-FRI'
  return null
}

/** Quartz has no weekday 0, and 1-7 is every day in both numberings. */
function dependsOnNumbering(weekdays: string): boolean {
  const days = weekdays.replace(/[#/]\d+/g, '')
  return weekdays !== '1-7' && /[1-7]/.test(days) && !/\b0\b/.test(days)
}
