// What all parts of a restore share: the requests that change its state in the metadata, and its pins. A pin is an object in the backup's
// store that keeps the backup from deletion while the restore reads it.
import { type ClusterImage, isBrokerActive, ordinaryBrokers } from '../../../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../../../formats/protocol/api.ts'
import {
  changeInPlaceHistory,
  changeRestore,
  type reportRestores,
} from '../../../formats/protocol/object-storage/restore-apis.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import { isRefusal } from '../../../io/object-storage/store/object-store.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { InPlaceChange, RestoreChange } from '../../../model/object-storage/restore-change.ts'
import type { RestoreState } from '../../../model/object-storage/restore-state.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { GroupCoordinator } from '../../groups/group-coordinator.ts'
import type { TimerCoordinator } from '../../timers/timer-coordinator.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import type { LogUploader } from '../tiering/log-uploader.ts'
import type { StoreProbe } from '../tiering/store-probe.ts'

const CHANGE_TIMEOUT_MS = 30_000

export interface RestoreContext extends FeatureContext {
  readonly stores: Pick<ObjectStores, 'own' | 'open'>
  /** Checks that this broker may rely on the cluster's own object store. */
  readonly probe: Pick<StoreProbe, 'requireReady'>
  readonly uploader: Pick<LogUploader, 'throttle'>
  readonly reader: RemoteLogReader
  readonly groups: Pick<GroupCoordinator, 'offsetsPartitionOf' | 'shareGroups'>
  readonly timers: Pick<TimerCoordinator, 'prepare' | 'restoreTimers'>
  /** This broker's free space above the disk reserve; null if it is unknown. */
  readonly spareBytes: () => number | null
  readonly isSidelined: () => boolean
}

/** What one broker reports about the restores in progress. */
export type BrokerReport = ResponseOf<typeof reportRestores>

/** Has the controller commit the change, and waits until this broker has applied it. */
export async function commitRestoreChange(
  { controllerChannel, whenApplied }: RestoreContext,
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
  { controllerChannel, whenApplied }: RestoreContext,
  change: InPlaceChange,
): Promise<void> {
  const timeoutMs = CHANGE_TIMEOUT_MS
  const { metadataOffset } = await controllerChannel.request(changeInPlaceHistory, { change }, { timeoutMs })
  await whenApplied(metadataOffset, timeoutMs)
}

/** The backups, and their pins, in the store at this URL. */
export function catalogAt({ stores, environment }: RestoreContext, url: string): BackupCatalog {
  return new BackupCatalog(stores.open(url), environment.cpu)
}

/** Each attempt to start a restore has a pin of its own, so that one that fails cannot remove the pin of one that succeeded. */
export function newPinName({ environment, image }: RestoreContext, restoreId: string): string {
  return `${restoreId}.${image().clusterId}.${environment.random.u32().toString(36)}`
}

/**
 * Removes the restore's pin, and the pins of its earlier attempts whose broker died. Resolves to false if a pin stays, because its bucket
 * forbids deletions.
 */
export async function removePins(context: RestoreContext, restore: RestoreState): Promise<boolean> {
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

export function activeBrokerIds(image: ClusterImage): NodeId[] {
  return ordinaryBrokers(image)
    .filter(isBrokerActive)
    .map(({ brokerId }) => brokerId)
}
