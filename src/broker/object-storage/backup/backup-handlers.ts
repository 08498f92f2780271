// Serves the requests about backups: those of clients, and those of the broker that runs a backup.
//
// Slow work runs in `PolledCalls`: the caller repeats its request, and gets a null result until the work is done. A *partial* backup has
// omissions, which are the records that it could not read.

import type { RequestOf, ResponseOf } from '../../../formats/protocol/api.ts'
import {
  createBackup,
  deleteBackup,
  listBackups,
  listStoredBackups,
  STORED_BACKUPS_MAX,
  type VerifyStep,
  verifyBackup,
} from '../../../formats/protocol/backups.ts'
import { backUpPartition, type UploadStep } from '../../../formats/protocol/peer/backups.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  BACKUPS_MAX,
  type BackupState,
  describeOmissions,
  problemText,
  tokenOfBackupId,
} from '../../../model/object-storage/backup-state.ts'
import { ACTIONS } from '../../../security/acl/actions.ts'
import {
  type AuthorizingRouter,
  type Policy,
  perRequest,
  policy,
  throwIfDenied,
} from '../../../security/acl/native-policy.ts'
import { PolledCalls } from '../../feature/polled-calls.ts'
import { readyCatalog, type StoreContext } from '../common/store-context.ts'
import { beginBackup } from './backup-chores.ts'
import { commitBackupChange, UPLOADS_PER_LEADER } from './backup-run.ts'
import { BackupVerifier } from './backup-verifier.ts'
import { takeUploadStep } from './partition-backup.ts'

/** The listings, and the verifications, that a broker works on at once. */
const CLIENT_CALLS_MAX = 4
/** Leaves room for the partitions that a broker takes over during a backup. */
const UPLOADS_MAX = 2 * UPLOADS_PER_LEADER

type StoredBackups = NonNullable<ResponseOf<typeof listStoredBackups>['result']>

export function addBackupHandlers(router: AuthorizingRouter, context: StoreContext): void {
  const listings = new PolledCalls<StoredBackups>(context, 'backup-listing', CLIENT_CALLS_MAX)
  const verifications = new PolledCalls<VerifyStep>(context, 'backup-verification', CLIENT_CALLS_MAX)
  const verifier = new BackupVerifier(context)
  // A backup contains every topic and every credential, and a URL in a request makes a broker use its own access to that store. So these
  // APIs need `alter` on the cluster, with which a user could grant itself any other permission anyway.
  router.handle(createBackup, perRequest(ACTIONS.alterCluster), async ({ body }) => {
    const backupId = await beginBackup(context, { ...body, isScheduled: false })
    return { body: { backupId, isStarted: tokenOfBackupId(backupId) === body.token } }
  })
  router.handle(listBackups, listBackupsPolicy, async ({ body }) => {
    const { clusterId, backups } = await context.freshImage()
    const listed = [...backups.values()].filter(
      ({ backupId }) => body.backupId === null || backupId === body.backupId,
    )
    return { body: { clusterId: clusterId!, backups: listed.map(asListed) } }
  })
  router.handle(listStoredBackups, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
    body: { result: await listings.poll(body, () => listStored(context, body)) },
  }))
  router.handle(verifyBackup, perRequest(ACTIONS.alterCluster), async ({ body }) => ({
    body: { result: await verifications.poll(body, () => verifier.step(body)) },
  }))
  router.handle(deleteBackup, perRequest(ACTIONS.alterCluster), async ({ body }) => {
    await markForDeletion(context, body)
    return { body: {} }
  })
  const uploads = new PolledCalls<UploadStep>(context, 'backup-upload', UPLOADS_MAX)
  router.handle(backUpPartition, async ({ body }) => ({
    body: { result: await uploads.poll(body, () => takeUploadStep(context, body)) },
  }))
}

/** Lists the backups in the store at a URL. */
async function listStored(
  { stores, environment }: StoreContext,
  { url }: RequestOf<typeof listStoredBackups>,
): Promise<StoredBackups> {
  const store = stores.open(url)
  const { backups, unreadable } = await new BackupCatalog(store, environment.cpu).list()
  if (backups.length > STORED_BACKUPS_MAX)
    throw new VltavaError(
      'INVALID_REQUEST',
      `${store.url} has ${backups.length} backups, and ${STORED_BACKUPS_MAX} can be listed. Give each cluster a URL of its own.`,
    )
  return {
    backups,
    unreadable: unreadable
      .slice(0, BACKUPS_MAX)
      .map(({ error, ...ref }) => ({ ...ref, problem: problemText(error.message) })),
  }
}

/**
 * Marks a backup for deletion in the metadata; `BackupChores` then removes it. A pin is an object with which a restore keeps its backup
 * from deletion, and `force` removes the pins. The check for pins here only gives an early refusal. What protects a restore is a second
 * check by `BackupChores`, after it has written a deletion mark to the store.
 */
async function markForDeletion(
  context: StoreContext,
  { backupId, force }: RequestOf<typeof deleteBackup>,
): Promise<void> {
  const backup = (await context.freshImage()).backups.get(backupId)
  if (backup === undefined)
    throw new VltavaError(
      'BACKUP_NOT_FOUND',
      `This cluster has no backup ${backupId}. \`vltava backup list\` shows its backups.`,
    )
  // With `force` and a failed store, only forget the backup. If the store is lost for good, its backups would otherwise keep the cluster
  // from ever using another one.
  const skipsStore = force && context.probe.hasFailed
  if (backup.manifest !== null && !skipsStore) {
    const catalog = await readyCatalog(context)
    const pins = await catalog.pins(backup.manifest)
    if (pins.length > 0 && !force)
      throw new VltavaError(
        'BACKUP_FAILED',
        `Backup ${backupId} is in use by restore ${pins.join(', ')}. Wait until its history is copied. If that cluster is gone, delete with --force.`,
      )
    for (const restoreId of pins) await catalog.unpin(backup.manifest, restoreId)
  }
  await commitBackupChange(context, backupId, { type: 'delete' })
  if (skipsStore) await commitBackupChange(context, backupId, { type: 'remove' })
}

/** Lists a partial backup as failed. A client of 0.6.0 recognizes it only by that status together with its omissions. */
function asListed(backup: BackupState): BackupState {
  const omissions = backup.status === 'complete' ? backup.manifest?.omissions : undefined
  if (omissions === undefined) return backup
  const progress = { ...backup.progress, problem: problemText(describeOmissions(omissions)) }
  return { ...backup, status: 'failed', progress }
}

export const listBackupsPolicy: Policy<typeof listBackups> = policy(
  ACTIONS.describeCluster,
  async ({ check, permissions, serve }) => {
    throwIfDenied(check())
    const { body } = await serve()
    const backups = permissions.may('alter', 'cluster') ? body.backups : body.backups.map(withoutNames)
    return { body: { ...body, backups } }
  },
)

const HIDDEN_PROBLEM = 'To see the reason, you need alter on the cluster.'

/** Hides the parts of a backup's state that may name a topic: its problem, its omissions and its damage. */
function withoutNames({ progress, manifest, damage, ...backup }: BackupState): BackupState {
  const hidden = { partitions: [], hasMore: true }
  return {
    ...backup,
    progress: { ...progress, problem: progress.problem && HIDDEN_PROBLEM },
    manifest: manifest?.omissions ? { ...manifest, omissions: hidden } : manifest,
    ...(damage && { damage: { ...damage, ...hidden, problem: HIDDEN_PROBLEM } }),
  }
}
