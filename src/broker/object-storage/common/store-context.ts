// What the parts of a broker share that write to object stores or restore from them: tiering, backups, the check and restores.
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'
import type { GroupCoordinator } from '../../groups/group-coordinator.ts'
import type { TimerCoordinator } from '../../timers/timer-coordinator.ts'
import type { QueueRetentionLimit } from '../../upkeep/retention-check.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import type { DamageReporter, LocalCopyGuard } from './damage-reporter.ts'
import type { LogUploader } from './log-uploader.ts'
import type { StoreProbe } from './store-probe.ts'

export interface StoreContext extends FeatureContext {
  readonly stores: ObjectStores
  readonly reader: RemoteLogReader
  /** Decides whether this broker may rely on its own store. While it has a `problem`, no object is written or deleted. */
  readonly probe: StoreProbe
  readonly uploader: LogUploader
  /** Records missing or corrupt objects in the metadata, which starts their repair. */
  readonly damage: DamageReporter
  /** Confirms that the store has records before a replica deletes its own copy of them. */
  readonly copyGuard: LocalCopyGuard
  readonly groups: GroupCoordinator
  readonly timers: TimerCoordinator
  readonly queueRetention: QueueRetentionLimit
}

/** @throws VltavaError as `StoreProbe.requireReady` */
export async function readyStore({ probe, stores }: StoreContext): Promise<ObjectStore> {
  await probe.requireReady()
  return stores.own!
}

/** The catalog lists, reads and writes the backups in this cluster's store. */
export async function readyCatalog(context: StoreContext): Promise<BackupCatalog> {
  return new BackupCatalog(await readyStore(context), context.environment.cpu)
}
