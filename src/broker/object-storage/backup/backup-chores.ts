// The background work of backups. One broker is on duty for it, the active broker with the lowest id. Each chore follows from the metadata
// and can be repeated, so another broker can take over at any point. A backup goes through these states:
//
// 1. `running` without a manifest (`isUploading`), after `beginBackup`. A `BackupRun` uploads it and commits its manifest, or fails it.
// 2. `running` with a manifest. `#publish` writes that to the store, and makes the backup `complete`.
// 3. `deleting`, after `#expire` or an operator's request. `#remove` takes the backup out of the metadata.
//
// Two further chores delete the files, and the notes of erasures, that no backup needs any more.
//
// A restore protects the backup that it reads with a pin, which is an object in the store. A deletion first writes a mark there, which
// keeps new restores away.

import { NEVER, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import { hasKnownBackup, isChoreBroker } from '../../../core/metadata/cluster-image.ts'
import { ownershipOf } from '../../../core/metadata/object-storage/decide-store-ownership.ts'
import {
  expiredBackups,
  isBackupOverdue,
  msUntilScheduledBackup,
} from '../../../core/object-storage/schedules.ts'
import {
  DELETION_MARK_NAME,
  isPublished,
  MANIFEST_NAME,
} from '../../../io/object-storage/backups/backup-catalog.ts'
import { MANIFEST_FILE } from '../../../io/object-storage/backups/backup-format.ts'
import { ErasureJournal, TopicOrigins } from '../../../io/object-storage/backups/erasure-journal.ts'
import { isRefusal } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { TopicId } from '../../../model/ids.ts'
import {
  type BackupManifest,
  type BackupState,
  backupIdOf,
  describeAffected,
  isUploading,
  newBackupToken,
} from '../../../model/object-storage/backup-state.ts'
import { isBeingCreated } from '../../../model/object-storage/restore-state.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import { readyCatalog, type StoreContext } from '../common/store-context.ts'
import { BackupRun, commitBackupChange } from './backup-run.ts'

const RETRY_MS = 2_000
/** How long a scheduled backup may fail to start before that is a problem. */
const START_GRACE_MS = 60_000
/** The store is checked again and again, at growing intervals: a failed write can land later, and a pin is removed without notice. */
const RECHECK: Backoff = { baseMs: 5_000, maxMs: 10 * 60_000 }

export class BackupChores {
  readonly #context: StoreContext
  readonly #loop: TaskLoop
  readonly #warnings: RateLimitedLog
  #run: BackupRun | null = null
  #roundsSinceChange = 0
  /** Why the scheduled backup that is due does not start. */
  #startFailure: { readonly sinceMs: number; readonly reason: string } | null = null
  /** The part of the metadata and the settings that the chores depend on. Progress reports do not change it. */
  #inputs = ''

  constructor(context: StoreContext) {
    this.#context = context
    this.#loop = context.tasks.whenWoken(
      { name: 'backup-chores', onError: { retry: VltavaError, backoff: RETRY_MS } },
      (run) => this.#doChores(run),
    )
    this.#warnings = new RateLimitedLog(context.environment)
  }

  /** Call after the settings have followed the image. */
  onImage(): void {
    const { settings, image } = this.#context
    const isOnDuty = this.#isOnDuty
    if (this.#run !== null && !(isOnDuty && isUploading(image().backups.get(this.#run.backupId)))) {
      this.#run.stop()
      this.#run = null
    }
    const inputs = isOnDuty
      ? JSON.stringify([
          settings.backup,
          image().topics.size > 0,
          this.#deletionsWait,
          this.#backups.map((each) => [
            each.backupId,
            each.status,
            isUploading(each),
            each.damage === undefined,
          ]),
        ])
      : ''
    if (inputs === this.#inputs) return
    this.#inputs = inputs
    this.#roundsSinceChange = 0
    this.#loop.runNow()
  }

  *problems(): Iterable<NodeFinding> {
    if (!this.#isOnDuty) return
    const { environment, settings } = this.#context
    const failure = this.#msUntilScheduled() === 0 ? this.#startFailure : null
    const running = this.#backups.find(({ status }) => status === 'running')
    const finding = { code: 'backup-overdue', command: 'backup list', mayNameAnything: true } as const
    if (failure !== null && environment.clock.monotonicMs() >= failure.sinceMs + START_GRACE_MS)
      yield {
        ...finding,
        message: `The scheduled backup cannot start: ${failure.reason.replace(/\.$/, '')}`,
        advice: 'Fix the cause. The backup then starts by itself.',
      }
    else if (running && isBackupOverdue(this.#backups, settings.backup, environment.clock.wallMs()))
      yield {
        ...finding,
        message: `Backup ${running.backupId} has been running for more than twice backup.interval.ms`,
        advice: 'See what it waits for. If it is only slow, raise the interval or the limit on uploads.',
      }
  }

  /**
   * Whether this broker does the chores. It does so even without a store while a backup is uploading: a backup that is running when the
   * store's URL is removed must still fail, or it would pause compaction for ever.
   */
  get #isOnDuty(): boolean {
    const { stores, settings, registry, image, nodeId } = this.#context
    const hasWork = stores.own !== null || settings.backup.intervalMs > 0 || this.#backups.some(isUploading)
    return (
      hasWork &&
      !this.#context.tasks.isStopped &&
      registry.areStartupLogsOpen &&
      isChoreBroker(image(), nodeId)
    )
  }

  /** Whether deletions in the store are suspended, as they are after this cluster has taken over the store from another. */
  get #deletionsWait(): boolean {
    return ownershipOf(this.#context.image()).waitingSince !== null
  }

  get #backups(): BackupState[] {
    return [...this.#context.image().backups.values()]
  }

  /** Runs each chore that is due once. Resolves to the milliseconds until the next round. */
  async #doChores(task: TaskRun): Promise<number> {
    if (!this.#isOnDuty) return NEVER
    const recheckMs = backoffDelayMs(RECHECK, ++this.#roundsSinceChange)
    const context = this.#context
    const backups = this.#backups
    const running = backups.find(({ status }) => status === 'running')
    const chores: (() => Promise<unknown>)[] = []
    if (running?.manifest) chores.push(() => this.#publish(running.manifest!))
    else if (running !== undefined && this.#run === null) this.#startRun(running)
    for (const { backupId } of expiredBackups(backups, context.settings.backup))
      chores.push(() => this.#expire(backupId))
    for (const { backupId, status } of backups)
      if (status === 'deleting' && !this.#deletionsWait) chores.push(() => this.#remove(backupId))
    if (this.#msUntilScheduled() === 0) chores.push(() => this.#beginScheduled())
    else this.#startFailure = null
    chores.push(() => this.#deleteUnusedFiles())
    chores.push(() => this.#deleteUnusedErasures())
    for (const chore of chores) {
      if (!this.#isOnDuty) break
      await chore().catch((error: unknown) => this.#onFailure(error, task))
    }
    return Math.ceil(Math.min(recheckMs, this.#msUntilScheduled()))
  }

  async #beginScheduled(): Promise<void> {
    const { clock, random } = this.#context.environment
    try {
      await beginBackup(this.#context, { token: newBackupToken(random), isScheduled: true, isFull: false })
      this.#startFailure = null
    } catch (error) {
      const sinceMs = this.#startFailure?.sinceMs ?? clock.monotonicMs()
      if (error instanceof VltavaError) this.#startFailure = { sinceMs, reason: error.message }
      throw error
    }
  }

  #msUntilScheduled(): number {
    const { settings, environment, image } = this.#context
    // A cluster without topics schedules no backup. It may be waiting for a restore, and its empty backup would be the latest in the store.
    if (image().topics.size === 0) return Number.POSITIVE_INFINITY
    return msUntilScheduledBackup(this.#backups, settings.backup, environment.clock.wallMs(), () =>
      [...image().topics.values()].every(({ partitions }) =>
        partitions.every(({ leader }) => leader !== null),
      ),
    )
  }

  #startRun(backup: BackupState): void {
    const { log } = this.#context.environment
    const run = new BackupRun(this.#context, backup)
    this.#run = run
    log.info('backup-running', { backupId: backup.backupId })
    this.#context.tasks.spawn({ name: 'backup', onError: 'fatal' }, (task) =>
      run.run(task).catch((error: unknown) => {
        this.#onFailure(error, task)
        if (this.#run === run) this.#run = null
        this.#loop.runNow()
      }),
    )
  }

  /**
   * Writes the manifest to the store, and then marks the backup as complete. The metadata has fixed the manifest, so every broker writes
   * the same bytes.
   */
  async #publish(manifest: BackupManifest): Promise<void> {
    const { backupId, sizeBytes } = manifest
    await (await readyCatalog(this.#context)).write(manifest, MANIFEST_NAME, MANIFEST_FILE, manifest)
    await commitBackupChange(this.#context, backupId, { type: 'complete' })
    const { log } = this.#context.environment
    if (manifest.omissions === undefined) log.info('backup-complete', { backupId, sizeBytes })
    else log.warn('backup-partial', { backupId, sizeBytes, lacks: describeAffected(manifest.omissions) })
  }

  /** Changes an expired backup's status to `deleting`. A pinned backup stays complete, so that its restore can be started again. */
  async #expire(backupId: string): Promise<void> {
    const context = this.#context
    const { clusterId } = context.image()
    if ((await (await readyCatalog(context)).pins({ clusterId: clusterId!, backupId })).length > 0) return
    const { backups } = await context.freshImage()
    if (
      expiredBackups([...backups.values()], context.settings.backup).some(
        (each) => each.backupId === backupId,
      )
    )
      await commitBackupChange(context, backupId, { type: 'delete' })
  }

  /**
   * Writes the deletion mark, and then removes the backup from the metadata unless it is pinned. `#deleteUnusedFiles` deletes its files.
   */
  async #remove(backupId: string): Promise<void> {
    const context = this.#context
    const pins = await (await readyCatalog(context)).markForDeletion({
      clusterId: context.image().clusterId!,
      backupId,
    })
    if (pins.length > 0) return
    await commitBackupChange(context, backupId, { type: 'remove' })
    context.environment.log.info('backup-deleted', { backupId })
  }

  /**
   * Deletes the files that no backup needs. It lists them first and reads the metadata afterwards, so the metadata has every backup that
   * this cluster has begun.
   */
  async #deleteUnusedFiles(): Promise<void> {
    const context = this.#context
    // `objectStoreId` is null until a broker has reached the store, and no backup can have begun before that.
    if (context.image().objectStoreId === null || this.#deletionsWait) return
    const catalog = await readyCatalog(context)
    const clusterId = context.image().clusterId!
    const files = await catalog.files(clusterId)
    if (files.size === 0) return
    const image = await context.freshImage()
    for (const [backupId, names] of files) {
      // Keep a restorable backup that the metadata neither lists nor remembers as removed. The backup may be newer than the metadata, as
      // after the controllers were started from old copies of their disks.
      if (isPublished(names) && !hasKnownBackup(image, backupId)) {
        this.#warnings.warn('backup-unknown', { backupId })
        continue
      }
      try {
        for (const name of unusedFiles(image.backups.get(backupId), names))
          await catalog.delete({ clusterId, backupId }, name)
      } catch (error) {
        // A store may refuse the deletion until its own retention period has ended.
        if (!isRefusal(error)) throw error
        this.#warnings.warn('remote-cleanup-failed', { backupId, error })
      }
    }
  }

  /**
   * The store has a journal of erased keys, and notes on where restored topics came from (their origins), so that a restore can repeat
   * erasures. This deletes the entries that concern no backup: none in the metadata, and none that only the store has.
   */
  async #deleteUnusedErasures(): Promise<void> {
    const { stores, environment, image, freshImage } = this.#context
    const { clusterId, removedBackups } = image()
    if (removedBackups.length === 0 || this.#deletionsWait) return
    const catalog = await readyCatalog(this.#context)
    const readBackupIds = async (): Promise<string[]> => {
      const published = [...(await catalog.files(clusterId!))].filter(([, names]) => isPublished(names))
      return [...(await freshImage()).backups.keys(), ...published.map(([backupId]) => backupId)]
    }
    await new ErasureJournal(stores.own!, clusterId!, environment.cpu).deleteUnused(readBackupIds)
    await new TopicOrigins(stores.own!, clusterId!, environment.cpu).deleteUnused(async () => {
      // The topics are read first, so that every backup of a deleted one is listed.
      const { topics, restores } = await freshImage()
      const hasTopic = (id: TopicId): boolean => topics.has(id) || isBeingCreated(restores, id)
      return { hasTopic, backupIds: await readBackupIds() }
    })
  }

  #onFailure(error: unknown, task: TaskRun): void {
    if (!(error instanceof VltavaError)) throw error
    task.recordFailure(error)
    if (this.#isOnDuty) this.#warnings.warn('backup-chore-failed', { reason: error.message })
  }
}

/**
 * The files of a backup that can be deleted, in that order:
 * - None while the backup is uploading.
 * - All but its manifest, its contents and the deletion mark while the metadata still has the backup.
 * - All once it has left the metadata (`backup` is undefined). The deletion mark goes last, because it keeps restores away.
 */
function unusedFiles(backup: BackupState | undefined, names: readonly string[]): readonly string[] {
  const unmarked = names.filter((name) => name !== DELETION_MARK_NAME)
  if (backup !== undefined)
    return isUploading(backup)
      ? []
      : unmarked.filter((name) => name !== MANIFEST_NAME && name !== backup.manifest?.contents)
  return unmarked.length < names.length ? [...unmarked, DELETION_MARK_NAME] : unmarked
}

/** Begins a backup whose id contains the random `token`. Resolves to its id, or to that of another backup that is already running. */
export async function beginBackup(
  context: StoreContext,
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
