// When the periodic work on the object store is due: the scheduled backups, and the background check. Each *pass* of that check searches
// for missing objects, and reads a part of the data objects in full.
//
// The retention of backups counts them instead of measuring their age, so neither a clock that jumps nor a long run of failures deletes the
// last good one.
import {
  type BackupState,
  isIntact,
  isWhole,
  wasUnavailable,
} from '../../model/object-storage/backup-state.ts'
import type { StoreCheckState } from '../../model/object-storage/store-check.ts'

const RETRY_AFTER_FAILURE_MS = 5 * 60_000

const HOUR_MS = 3_600_000
/** However short the interval is, a pass may read for this long. */
const READ_TIME_MIN_MS = 10 * 60_000

interface BackupSchedule {
  /** 0 means no schedule. */
  readonly intervalMs: number
  readonly retentionCount: number
}

/**
 * The time until the next scheduled backup. One that failed, or that left out partitions without a leader, is repeated early.
 * @param backups oldest first
 * @param hasAllLeaders whether every partition has a leader now, so that a backup that left some out is worth repeating
 * @returns 0 if one is due; Infinity without a schedule, or while a backup is running
 */
export function msUntilScheduledBackup(
  backups: readonly BackupState[],
  { intervalMs }: BackupSchedule,
  wallMs: number,
  hasAllLeaders: () => boolean = () => false,
): number {
  if (intervalMs === 0 || backups.some(({ status }) => status === 'running')) return Number.POSITIVE_INFINITY
  const last = backups.findLast(({ isScheduled }) => isScheduled)
  if (last === undefined) return 0
  const isRepeated =
    last.status === 'failed' ||
    (last.manifest?.omissions?.partitions.some(wasUnavailable) === true && hasAllLeaders())
  const pauseMs = isRepeated ? Math.min(intervalMs, RETRY_AFTER_FAILURE_MS) : intervalMs
  // A start far in the future comes from a wrong clock, and must not suspend the schedule.
  return Math.abs(wallMs - last.startedAtMs) >= pauseMs ? 0 : last.startedAtMs + pauseMs - wallMs
}

/** Whether the latest backup began so long ago that two scheduled ones are missing. */
export function isBackupOverdue(
  backups: readonly BackupState[],
  { intervalMs }: BackupSchedule,
  wallMs: number,
): boolean {
  const last = backups.at(-1)
  return (
    intervalMs > 0 &&
    last !== undefined &&
    wallMs > last.startedAtMs + 2 * intervalMs + RETRY_AFTER_FAILURE_MS
  )
}

/**
 * The backups to delete: scheduled ones beyond the retention count, and failed ones after which another backup has ended.
 * A backup is *whole* if it lacked nothing when it was made, and *intact* if it is whole and has no known damage. Of the complete scheduled
 * backups, this keeps the newest `retentionCount`, the newest `retentionCount` intact ones, and the last whole one. So partial or damaged
 * backups never push out the intact ones.
 */
export function expiredBackups(backups: readonly BackupState[], schedule: BackupSchedule): BackupState[] {
  const ended = backups.filter(({ status }) => status === 'complete' || status === 'failed')
  const failed = ended.slice(0, -1).filter(({ status }) => status === 'failed')
  if (schedule.intervalMs === 0) return failed
  const scheduled = ended.filter(({ status, isScheduled }) => status === 'complete' && isScheduled)
  const kept = new Set([
    ...scheduled.filter(isIntact).slice(-schedule.retentionCount),
    scheduled.findLast(isWhole),
  ])
  return [...failed, ...scheduled.slice(0, -schedule.retentionCount).filter((backup) => !kept.has(backup))]
}

/**
 * @param uptimeMs the first pass of a cluster has no earlier one to count from
 * @returns 0 if a pass is due; Infinity without an interval
 */
export function msUntilCheck(
  { requestedAt, lastPass }: StoreCheckState,
  intervalMs: number,
  { wallMs, uptimeMs }: { readonly wallMs: number; readonly uptimeMs: number },
): number {
  // Both are metadata offsets: that at which an operator or new damage last called for a pass, and that at which the last pass began.
  if (requestedAt > (lastPass?.metadataOffset ?? 0)) return 0
  // A pass that could not check some objects is repeated within an hour, even if periodic checks are off (an interval of 0).
  if (lastPass?.problem)
    return msLeft(Math.min(intervalMs || HOUR_MS, HOUR_MS), wallMs - lastPass.finishedAtMs)
  if (intervalMs === 0) return Number.POSITIVE_INFINITY
  if (lastPass === null) return msLeft(Math.min(intervalMs, HOUR_MS), uptimeMs)
  return msLeft(intervalMs, wallMs - lastPass.finishedAtMs)
}

/**
 * The rest of a pause. `elapsedMs` is negative if the last pass seems to have ended in the future. If that is by a whole pause or more, a
 * clock was wrong, which must not suspend the checks.
 */
function msLeft(pauseMs: number, elapsedMs: number): number {
  return Math.abs(elapsedMs) >= pauseMs ? 0 : Math.ceil(pauseMs - elapsedMs)
}

/**
 * Over how many passes the reading of all records is spread, so that a large store does not delay the search for missing objects.
 * It is a power of two, and so rarely changes as the store grows.
 */
export function readingRounds(
  storedBytes: number,
  { intervalMs, bytesPerSecond }: { readonly intervalMs: number; readonly bytesPerSecond: number },
): number {
  const bytesPerPass = (Math.max(intervalMs / 4, READ_TIME_MIN_MS) / 1_000) * bytesPerSecond
  return 2 ** Math.max(0, Math.ceil(Math.log2(storedBytes / bytesPerPass)))
}

/** Whether the pass with this sequence number reads the object. The random digits at the end of its name assign it to one of the rounds. */
export function isReadInPass(name: string, sequence: number, rounds: number): boolean {
  return Number.parseInt(name.slice(-12, -4), 16) % rounds === sequence % rounds
}
