// The rules of a schedule, which is a timer that repeats by a cron pattern or at an interval: when it is due, and when it ends. Each
// publication of its record is a *run*. The due times only ever increase, whatever the clocks do, so no run is published twice.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { ClusterId, MetadataOffset } from '../../model/ids.ts'
import { userNameOf } from '../../model/login.ts'
import type { TimerSchedule } from '../../model/timers.ts'
import type { User } from '../../model/users.ts'
import {
  decodeSchedule,
  decodeUserStamp,
  encodeSchedule,
  type Timer,
  type UserStamp,
} from './stored-timer.ts'

/** The first time of a schedule that is later than `afterMs`. */
export type NextTime = (afterMs: number) => number

export interface ScheduleProgress {
  /** The next run. */
  readonly dueMs: number
  /** Every run up to this time was published or skipped; 0 before the first. */
  readonly doneUntilMs: number
}

interface RunPlan {
  /** The due time of the run to publish; null if all are too late. */
  readonly runMs: number | null
  /** The other runs that are due. */
  readonly skippedCount: number
  readonly next: ScheduleProgress
}

/** An interval counts from 1970, so neither a late run nor a replacement shifts it. */
export function intervalTimes(everyMs: number): NextTime {
  return (afterMs) => (Math.floor(afterMs / everyMs) + 1) * everyMs
}

/**
 * The first due time of a schedule that a client creates or replaces. If the replaced schedule has a run that is due and not published yet,
 * that run is kept, so that a redeployment does not lose it (JOB-08).
 */
export function planUpsert(
  nextTime: NextTime,
  replaced: ScheduleProgress | null,
  nowMs: number,
): ScheduleProgress {
  const doneUntilMs = replaced?.doneUntilMs ?? 0
  // Computed in any case, because that validates the pattern.
  const dueMs = nextTime(Math.max(nowMs, doneUntilMs))
  return replaced !== null && replaced.dueMs <= nowMs ? replaced : { dueMs, doneUntilMs }
}

interface DueRun {
  readonly dueMs: number
  /** Not before `dueMs`. */
  readonly nowMs: number
  /** A pattern's runs must be counted one by one, so the count stops here. At least 1. */
  readonly countMax: number
}

/** Of the runs that are due, only the oldest that is at most `skipIfLateMs` late is published, and the others are skipped (JOB-10). */
export function planRun(
  nextTime: NextTime,
  { everyMs, skipIfLateMs }: Pick<TimerSchedule, 'everyMs' | 'skipIfLateMs'>,
  { dueMs, nowMs, countMax }: DueRun,
): RunPlan {
  let nextMs = nextTime(dueMs)
  // The runs after `dueMs` that are due too. An interval (`everyMs`) allows computing their number, but a cron pattern does not.
  let laterCount = 0
  if (everyMs !== null) laterCount = Math.floor(nowMs / everyMs) - Math.floor(dueMs / everyMs)
  else while (nextMs <= nowMs && ++laterCount < countMax) nextMs = nextTime(nextMs)
  const next = { dueMs: nextMs > nowMs ? nextMs : nextTime(nowMs), doneUntilMs: nowMs }
  const isTooLate = skipIfLateMs !== null && nowMs - dueMs > skipIfLateMs
  // The first run that is at most `skipIfLateMs` late. It may lie in the future, and then no run is published.
  const runMs = isTooLate ? nextTime(nowMs - skipIfLateMs - 1) : dueMs
  return runMs <= nowMs
    ? { runMs, skippedCount: laterCount, next }
    : { runMs: null, skippedCount: laterCount + 1, next }
}

/** The part of a metadata image that tells who is a user. */
export interface UsersImage {
  readonly clusterId: ClusterId | null
  readonly metadataOffset: MetadataOffset
  readonly users: ReadonlyMap<string, User>
}

/**
 * A schedule ends with the user that wrote it. The rule needs only the schedule and the metadata, so it also holds for a schedule whose
 * broker was down during the deletion, or that comes back from a backup.
 *
 * The schedule stores a *user stamp*: a point in the metadata at which its principal was a user. If that user is gone later, or was created
 * after that point, the writer has been deleted. A principal from a certificate or a JWT has no user, and its schedules have no stamp.
 */
export function isOfDeletedUser({ schedule }: Timer, image: UsersImage, cpu: ChecksumsAndCodecs): boolean {
  const stamp = schedule && decodeUserStamp(schedule.definition, cpu)
  if (!stamp) return false
  const [clusterId, metadataOffset] = stamp
  const user = userOf(decodeSchedule(schedule.definition, cpu).principal, image)
  // The restore of a cluster brings the users before the timers, but the offsets of the original cluster mean nothing here.
  if (clusterId !== image.clusterId) return user === undefined
  if (image.metadataOffset < metadataOffset) return false
  return user === undefined || (user.createdAtOffset ?? 0) > metadataOffset
}

/** null if the principal is no user in this image. */
export function userStampOf(principal: string, image: UsersImage): UserStamp | null {
  return userOf(principal, image) === undefined ? null : [image.clusterId!, image.metadataOffset]
}

/** Stamps a schedule that has no stamp of this image's cluster. Returns the same object if there is nothing to change. */
export function withUserStamp(timer: Timer, image: UsersImage, cpu: ChecksumsAndCodecs): Timer {
  if (timer.schedule === undefined) return timer
  const stored = decodeUserStamp(timer.schedule.definition, cpu)
  if (stored?.[0] === image.clusterId) return timer
  const schedule = decodeSchedule(timer.schedule.definition, cpu)
  const stamp = userStampOf(schedule.principal, image)
  if (stamp === null && stored === null) return timer
  return { ...timer, schedule: { ...timer.schedule, definition: encodeSchedule(schedule, cpu, stamp) } }
}

function userOf(principal: string, { users }: UsersImage): User | undefined {
  return principal.startsWith('User:') ? users.get(userNameOf(principal)) : undefined
}
