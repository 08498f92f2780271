// What all parts of a backup share: access to the object store, and the requests that change a backup's state in the metadata.
import { changeBackup } from '../../../formats/protocol/object-storage/backup-peer-apis.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { type BackupChange, backupIdOf } from '../../../model/object-storage/backup-state.ts'
import { type FeatureContext, requireApplied } from '../../feature/broker-feature.ts'
import type { DamageReporter } from '../damage/damage-reporter.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import type { StoreProbe } from '../tiering/store-probe.ts'

export interface BackupContext extends FeatureContext {
  readonly stores: ObjectStores
  /** Checks whether this broker may rely on its object store. */
  readonly probe: Pick<StoreProbe, 'requireReady' | 'hasFailed'>
  /** Records missing or corrupt objects in the metadata. */
  readonly damage: DamageReporter
}

/** @throws VltavaError as `StoreProbe.requireReady` */
export async function readyStore({ probe, stores }: BackupContext): Promise<ObjectStore> {
  await probe.requireReady()
  return stores.own!
}

/** The catalog lists, reads and writes the backups in this cluster's store. */
export async function readyCatalog(context: BackupContext): Promise<BackupCatalog> {
  return new BackupCatalog(await readyStore(context), context.environment.cpu)
}

/** Asks the controller to change a backup's state. Resolves to the backup id in its response, once this broker's image has the outcome. */
export async function commitBackupChange(
  context: BackupContext,
  backupId: string,
  change: BackupChange,
): Promise<string> {
  const timeoutMs = context.settings.controllerRequestTimeoutMs
  const response = await context.controllerChannel.request(
    changeBackup,
    { backupId, change },
    { timeoutMs, isAdaptive: true },
  )
  await requireApplied(context, response.metadataOffset)
  return response.backupId
}

/** Begins a backup whose id contains the random `token`. Resolves to its id, or to that of another backup that is already running. */
export async function beginBackup(
  context: BackupContext,
  {
    token,
    isScheduled,
    isFull,
  }: { readonly token: string; readonly isScheduled: boolean; readonly isFull: boolean },
): Promise<string> {
  await context.probe.requireReady()
  const startedAtMs = Math.max(0, Math.floor(context.environment.clock.wallMs()))
  return await commitBackupChange(context, backupIdOf(startedAtMs, token), {
    type: 'begin',
    isScheduled,
    isFull,
    startedAtMs,
  })
}
