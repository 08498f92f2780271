import {
  changeBackup,
  MARKER_LEASE_MAX_MS,
} from '../../../formats/protocol/object-storage/backup-peer-apis.ts'
import type { RequestOptions } from '../../../io/net/connection.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  BACKUP_PROBLEM_MAX_CHARACTERS,
  type BackupChange,
  backupIdOf,
} from '../../../model/object-storage/backup-state.ts'
import type { BrokerContext } from '../../feature/broker-feature.ts'
import type { DamageReporter } from '../damage/damage-reporter.ts'
import type { ObjectStores } from '../reads/object-stores.ts'
import type { StoreProbe } from '../tiering/store-probe.ts'

/** No request waits longer at its broker than an ordinary hold lasts. */
export const PEER_TIMEOUT: RequestOptions = { timeoutMs: MARKER_LEASE_MAX_MS + 1_000 }

export interface BackupContext extends BrokerContext {
  readonly stores: ObjectStores
  readonly probe: Pick<StoreProbe, 'requireReady' | 'hasFailed'>
  readonly damage: DamageReporter
}

/** @throws VltavaError as `StoreProbe.requireReady` */
export async function readyStore({ probe, stores }: BackupContext): Promise<ObjectStore> {
  await probe.requireReady()
  return stores.own!
}

export async function readyCatalog(context: BackupContext): Promise<BackupCatalog> {
  return new BackupCatalog(await readyStore(context), context.environment.cpu)
}

/** Resolves, to the id in the controller's response, once this broker's image has the outcome. */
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

export async function requireApplied(context: BackupContext, metadataOffset: number): Promise<void> {
  const isApplied = (): boolean => context.image().metadataOffset >= metadataOffset
  if (!isApplied()) await context.whenApplied(metadataOffset, context.settings.controllerRequestTimeoutMs)
  if (!isApplied())
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      `Broker ${context.nodeId} has not applied the latest metadata yet.`,
    )
}

/** Resolves to the id of the token's backup, or of another one that is running. */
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

export function problemText(text: string): string {
  return text.slice(0, BACKUP_PROBLEM_MAX_CHARACTERS)
}
