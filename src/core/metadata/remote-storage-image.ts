// Applies the metadata records about the object store to an image, and turns that state back into records for a snapshot. Besides the
// backups and restores, the state has:
// - `objectStoreId`: a random id that is also in the store, by which brokers recognize the right store;
// - `storeOwnership`: the cluster's claim on its prefix in the store;
// - `storeCheck`: when a check of all objects was requested, and how the last one ended;
// - `producerIdBase`: makes a restored cluster allocate producer ids above those of the original.
import { unreachable } from '../../base/assert.ts'
import { BACKUPS_MAX } from '../../model/object-storage/backup-state.ts'
import type { RemoteStorageImage } from './cluster-image.ts'
import type { MetadataRecordOf } from './metadata-records.ts'

type StateRecord = MetadataRecordOf<
  | 'backup-changed'
  | 'backup-removed'
  | 'restore-changed'
  | 'producer-id-base-raised'
  | 'object-store-changed'
  | 'store-ownership-changed'
  | 'store-check-changed'
>

export function remoteStorageOf(image: RemoteStorageImage): RemoteStorageImage {
  const { backups, removedBackups, restores, producerIdBase, objectStoreId, storeOwnership, storeCheck } =
    image
  return { backups, removedBackups, restores, producerIdBase, objectStoreId, storeOwnership, storeCheck }
}

export function applyRemoteStorageRecord(
  image: RemoteStorageImage,
  record: StateRecord | MetadataRecordOf<'restore-removed'>,
): RemoteStorageImage {
  switch (record.type) {
    case 'backup-changed':
      return { ...image, backups: new Map(image.backups).set(record.backup.backupId, record.backup) }
    case 'backup-removed':
      return {
        ...image,
        backups: without(image.backups, record.backupId),
        removedBackups: [...image.removedBackups, record.backupId].slice(-BACKUPS_MAX),
      }
    case 'store-check-changed':
      return { ...image, storeCheck: record.check }
    case 'restore-changed':
      return { ...image, restores: new Map(image.restores).set(record.restore.restoreId, record.restore) }
    case 'restore-removed':
      return { ...image, restores: without(image.restores, record.restoreId) }
    case 'producer-id-base-raised':
      return { ...image, producerIdBase: Math.max(image.producerIdBase, record.base) }
    case 'object-store-changed':
      return { ...image, objectStoreId: record.storeId }
    case 'store-ownership-changed':
      return { ...image, storeOwnership: record.ownership }
    default:
      return unreachable(record)
  }
}

/**
 * The state as records for a snapshot. Yields nothing for a cluster that never used a store.
 */
export function* remoteStorageRecordsOf(image: RemoteStorageImage): Generator<StateRecord> {
  for (const backupId of image.removedBackups) yield { type: 'backup-removed', backupId }
  for (const backup of image.backups.values()) yield { type: 'backup-changed', backup }
  const check = image.storeCheck
  if (check.requestedAt > 0 || check.lastPass !== null) yield { type: 'store-check-changed', check }
  for (const restore of image.restores.values()) yield { type: 'restore-changed', restore }
  if (image.producerIdBase > 0) yield { type: 'producer-id-base-raised', base: image.producerIdBase }
  if (image.objectStoreId !== null) yield { type: 'object-store-changed', storeId: image.objectStoreId }
  if (image.storeOwnership !== undefined)
    yield { type: 'store-ownership-changed', ownership: image.storeOwnership }
}

/**
 * Whether the image lists the backup, or remembers its removal. It is false for a backup that is newer than the image, as after the
 * controllers were started from old copies of their disks.
 */
export function hasKnownBackup({ backups, removedBackups }: RemoteStorageImage, backupId: string): boolean {
  return backups.has(backupId) || removedBackups.includes(backupId)
}

function without<Value>(map: ReadonlyMap<string, Value>, key: string): ReadonlyMap<string, Value> {
  const copy = new Map(map)
  copy.delete(key)
  return copy
}
