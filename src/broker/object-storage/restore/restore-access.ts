// What all parts of a restore share: the requests that change its state in the metadata, and access to its backup. A pin is an object in
// the backup's store that keeps the backup from deletion while the restore reads it.
import type { TopicImage } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { changeInPlaceHistory, changeRestore } from '../../../formats/protocol/peer/restores.ts'
import { batchSizeOf, isControl } from '../../../formats/record/batch-format.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { isRefusal } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import type {
  InPlaceChange,
  RestoreChange,
  RestoreState,
} from '../../../model/object-storage/restore-state.ts'
import type { StoreContext } from '../common/store-context.ts'
import { restoredBatches } from '../reads/remote-history.ts'

const CHANGE_TIMEOUT_MS = 30_000

/** Has the controller commit the change, and waits until this broker has applied it. */
export async function commitRestoreChange(
  { controllerChannel, whenApplied }: StoreContext,
  restoreId: string,
  change: RestoreChange,
): Promise<void> {
  const timeoutMs = CHANGE_TIMEOUT_MS
  const { metadataOffset } = await controllerChannel.request(
    changeRestore,
    { restoreId, change },
    { timeoutMs },
  )
  await whenApplied(metadataOffset, timeoutMs)
}

/** Like `commitRestoreChange`, for restored records that are read in place: from the object store, without a copy on the replicas. */
export async function commitInPlaceChange(
  { controllerChannel, whenApplied }: StoreContext,
  change: InPlaceChange,
): Promise<void> {
  const timeoutMs = CHANGE_TIMEOUT_MS
  const { metadataOffset } = await controllerChannel.request(changeInPlaceHistory, { change }, { timeoutMs })
  await whenApplied(metadataOffset, timeoutMs)
}

/** The backups, and their pins, in the store at this URL. */
export function catalogAt({ stores, environment }: StoreContext, url: string): BackupCatalog {
  return new BackupCatalog(stores.open(url), environment.cpu)
}

/**
 * Removes the restore's pin, and the pins of its earlier attempts whose broker died. Resolves to false if a pin stays, because its bucket
 * forbids deletions.
 */
export async function removePins(context: StoreContext, restore: RestoreState): Promise<boolean> {
  if (restore.pin === null) return true
  const catalog = catalogAt(context, restore.url)
  const prefix = restore.pin.slice(0, restore.pin.lastIndexOf('.') + 1)
  try {
    for (const pin of await catalog.pins(restore))
      if (pin.startsWith(prefix)) await catalog.unpin(restore, pin)
    return true
  } catch (error) {
    if (!isRefusal(error)) throw error
    context.environment.log.warn('restore-pin-left', {
      backupId: restore.backupId,
      pin: restore.pin,
      reason: error.message,
    })
    return false
  }
}

/** The restore of a single topic, with the contents of its backup. */
export interface TopicRestore extends Pick<RestoreState, 'url' | 'clusterId' | 'backupId'> {
  readonly topic: NonNullable<RestoreState['topic']>
  readonly contents: BackupContents
}

/** The topic that is restored, as the backup has it. */
export function backedUpTopic({ topic, contents }: TopicRestore): {
  readonly topic: TopicImage
  readonly partitions: readonly BackupPartition[]
} {
  const topicId = contents.image.topicIds.get(topic.originalName)!
  const partitions = contents.partitions.filter((each) => each.topicId === topicId)
  return { topic: contents.image.topics.get(topicId)!, partitions }
}

/** Yields one batch at a time, without aborted records and the markers of transactions. */
export async function* readBackupBatches(
  { stores, reader, environment, tasks }: StoreContext,
  { url, clusterId }: TopicRestore,
  { topicId, partition, range }: BackupPartition,
  fromOffset?: Offset,
): AsyncGenerator<Uint8Array> {
  const directory = partitionDirectory(clusterId, topicId, partition)
  const objects = new PartitionObjects({ store: stores.open(url), directory })
  for await (const bytes of restoredBatches({ reader, objects, range, cpu: environment.cpu }, fromOffset)) {
    if (tasks.isStopped) throw new VltavaError('SHUTTING_DOWN')
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at))
      if (!isControl(bytes, at)) yield bytes.subarray(at, at + batchSizeOf(bytes, at))
  }
}
