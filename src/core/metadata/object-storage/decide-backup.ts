// Records the progress of a backup in the metadata. The changes that a broker requests lead through these states:
// - `begin` creates a `running` backup. It is *uploading* until it has a manifest (the summary of its contents), and reports `progress`.
// - An uploading backup either gets its manifest with `seal`, or becomes `failed` with `fail`.
// - A sealed backup is still `running`, until `complete` makes it `complete`.
// - `delete` makes any backup `deleting`, and `remove` then takes it out of the metadata.
//
// Two brokers may run the same backup, and either may repeat a request. So a change that does not apply does nothing, and the first
// manifest wins.

import { unreachable } from '../../../base/assert.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  BACKUPS_MAX,
  type BackupChange,
  type BackupState,
  isUploading,
  tokenOfBackupId,
} from '../../../model/object-storage/backup-state.ts'
import type { ClusterImage } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { checkRequest } from './decide-damage.ts'

type Begin = Extract<BackupChange, { readonly type: 'begin' }>

/**
 * A `begin` starts no second backup if one is running, or if one has the same token, the random part of its id, because the request was
 * repeated. The response then names that backup.
 */
export function decideBackupChange(
  context: DecisionContext,
  { backupId, change }: { readonly backupId: string; readonly change: BackupChange },
): Decision<MetadataChangeResponse & { readonly backupId: string }> {
  const { image } = context
  const decide = (id: string, records: readonly MetadataRecord[]): ReturnType<typeof decideBackupChange> => ({
    records,
    response: { ...decisionOf(context, records).response, backupId: id },
  })
  if (change.type === 'begin') {
    const all = [...image.backups.values()]
    const existing =
      all.find((backup) => tokenOfBackupId(backup.backupId) === tokenOfBackupId(backupId)) ??
      all.find(({ status }) => status === 'running')
    if (existing !== undefined) return decide(existing.backupId, [])
    return decide(backupId, [{ type: 'backup-changed', backup: newBackup(image, backupId, change) }])
  }
  const current = image.backups.get(backupId)
  if (change.type === 'remove')
    return decide(backupId, current?.status === 'deleting' ? [{ type: 'backup-removed', backupId }] : [])
  const backup = current === undefined ? null : changedBackup(current, change)
  if (backup === null) return decide(backupId, [])
  const record: MetadataRecord = { type: 'backup-changed', backup }
  return decide(backupId, needsCheck(image, backup, change) ? [record, checkRequest(context)] : [record])
}

/**
 * Whether the change must also request a check of all objects in the store. It must if the backup completes, and a check was requested
 * after the backup had fixed its end offsets, as after damage. That check has not seen this backup.
 */
function needsCheck({ storeCheck }: ClusterImage, { manifest }: BackupState, change: BackupChange): boolean {
  return change.type === 'complete' && storeCheck.requestedAt > manifest!.metadataOffset
}

/** Throws while a restore still uses the objects of its source, because a backup may name only objects under its own cluster's prefix. */
export function requireNoRestoreInProgress({ topics, restores }: ClusterImage): void {
  for (const { restoreId, status } of restores.values())
    if (status === 'creating')
      throw new VltavaError(
        'BACKUP_FAILED',
        `Restore ${restoreId} is still creating topics. Wait until it has finished.`,
      )
  for (const { name, partitions } of topics.values())
    if (partitions.some(({ remoteLog }) => remoteLog?.source))
      throw new VltavaError(
        'BACKUP_FAILED',
        `Topic ${name} is still being restored. A backup is possible once its history has been copied.`,
      )
}

function newBackup(
  image: ClusterImage,
  backupId: string,
  { isScheduled, isFull, startedAtMs }: Begin,
): BackupState {
  requireNoRestoreInProgress(image)
  if (image.backups.size >= BACKUPS_MAX)
    throw new VltavaError(
      'BACKUP_FAILED',
      `A cluster can have ${BACKUPS_MAX} backups. Delete some with \`vltava backup delete\`.`,
    )
  const progress = {
    partitionCount: 0,
    finishedPartitionCount: 0,
    uploadedBytes: 0,
    problem: null,
    pausesCompaction: false,
    checkpoint: null,
  }
  return { backupId, status: 'running', isScheduled, isFull, startedAtMs, progress, manifest: null }
}

/** Returns null if the change does not apply in the backup's present state. */
function changedBackup(
  backup: BackupState,
  change: Exclude<BackupChange, { readonly type: 'begin' | 'remove' }>,
): BackupState | null {
  const idle = { pausesCompaction: false, checkpoint: null }
  switch (change.type) {
    case 'progress':
      return isUploading(backup) ? { ...backup, progress: change.progress } : null
    case 'seal':
      if (!isUploading(backup)) return null
      return {
        ...backup,
        manifest: change.manifest,
        progress: { ...change.progress, ...idle, problem: null },
      }
    case 'complete':
      return backup.status === 'running' && backup.manifest !== null
        ? { ...backup, status: 'complete' }
        : null
    case 'fail':
      // A sealed backup cannot fail, because its manifest may land in the store at any time.
      return isUploading(backup)
        ? { ...backup, status: 'failed', progress: { ...change.progress, ...idle } }
        : null
    case 'delete':
      if (backup.status === 'deleting') return null
      return { ...backup, status: 'deleting', progress: { ...backup.progress, ...idle } }
    default:
      return unreachable(change)
  }
}
