// When the next scheduled backup starts, and which backups expire. Retention counts backups instead of measuring their age, so
// neither a clock that jumps nor a long run of failures deletes the last good one.

import { wasUnavailable } from '../../model/object-storage/backup-damage.ts'
import { type BackupState, isIntact, isWhole } from '../../model/object-storage/backup-state.ts'

const RETRY_AFTER_FAILURE_MS = 5 * 60_000

export interface BackupSchedule {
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
