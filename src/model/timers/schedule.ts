// A schedule is a timer that repeats (ADR 85).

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
