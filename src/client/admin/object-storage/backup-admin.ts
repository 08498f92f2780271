// `client.admin.backups`. The brokers do the work, and these calls start it and poll its progress. A backup ends at its *cut*, which
// is one end offset for each partition.
import type { Api, RequestOf, ResponseOf } from '../../../formats/protocol/api.ts'
import {
  createBackup,
  deleteBackup,
  listBackups,
  listStoredBackups,
  verifyBackup,
} from '../../../formats/protocol/backups.ts'
import { checkStore } from '../../../formats/protocol/object-store.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { ClusterId, PartitionIndex } from '../../../model/ids.ts'
import {
  BACKUP_NAME_FORMAT,
  type BackupManifest,
  type BackupState,
  describeBackupDamage,
  describeOmissions,
  newBackupToken,
} from '../../../model/object-storage/backup-state.ts'
import { ANY_BROKER, type Attempt, type Call } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import {
  booleanOption,
  customOption,
  type OptionsInput,
  resolveOptions,
  showValue,
} from '../../common/options.ts'
import { listenerOption, startCall, TIMEOUT_OPTIONS, type TimeoutOptions } from '../admin-call.ts'

/** A backup of a cluster. */
export interface BackupDescription {
  /** Begins with the start time, in UTC. */
  readonly backupId: string
  /** The cluster that was backed up. */
  readonly clusterId: ClusterId
  /** A `partial` backup lacks what `problem` says, and the rest can be restored. `unreadable` occurs only in a listing with `from`. */
  readonly status: 'running' | 'complete' | 'partial' | 'failed' | 'deleting' | 'unreadable'
  /** Whether the schedule created it, and will delete it; null in a listing with `from`. */
  readonly isScheduled: boolean | null
  /** The moment that a restore returns to, in milliseconds since 1970; null until everything is uploaded. */
  readonly cutAtMs: number | null
  /** The number of topics, without internal ones; null until everything is uploaded. */
  readonly topicCount: number | null
  /** The number of partitions, with those of internal topics; 0 before the cut. */
  readonly partitionCount: number
  /** How many of them are uploaded. It starts again at 0 if the backup needs a new cut. */
  readonly finishedPartitionCount: number
  /** The size of all records, including those shared with other backups and tiered topics; null until everything is uploaded. */
  readonly sizeBytes: number | null
  /** The size of the records that were uploaded for this backup; null in a listing with `from`. */
  readonly uploadedBytes: number | null
  /** Set if objects were found missing or corrupt after the backup had ended. A listing with `from` cannot know that. */
  readonly isDamaged?: true
  /** What the backup is waiting for, why it failed, what it lacks, or why it is damaged or unreadable. */
  readonly problem: string | null
}

/** An object of a backup that is missing or damaged, or offsets that a partial backup lacks. */
export interface BackupProblem {
  /** The topic that cannot be restored in full. */
  readonly topic: string
  /** The index of the partition. */
  readonly partition: PartitionIndex
  /** Names the object and what is wrong with it. */
  readonly problem: string
}

/** The progress and the result of `backups.verify`. */
export interface BackupVerification {
  /** The backup that is verified. */
  readonly backup: BackupDescription
  /** The data objects that were read. */
  readonly objectCount: number
  /** The size of their records. */
  readonly verifiedBytes: number
  /** Empty if the backup is intact. The verification stops once it has found 1,000. */
  readonly problems: readonly BackupProblem[]
}

/** The result of `backups.checkStore`. */
export interface StoreCheck {
  /** The data objects and manifests that were checked. */
  readonly objectCount: number
  /** Those of them that were missing or corrupt. The brokers may have repaired them since. */
  readonly damagedCount: number
}

const isBackupId = (value: unknown): boolean =>
  typeof value === 'string' && value.length <= 100 && BACKUP_NAME_FORMAT.regex.test(value)

const START_BACKUP_OPTIONS = {
  /** Whether to reuse nothing of earlier backups. The objects of tiered topics are shared even so, after they were read and repaired. Default false. */
  full: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

const WAIT_FOR_BACKUP_OPTIONS = {
  /** Called about once a second while the backup is running. */
  onProgress: listenerOption<BackupDescription>(),
  ...TIMEOUT_OPTIONS,
} as const

const CREATE_BACKUP_OPTIONS = { ...START_BACKUP_OPTIONS, ...WAIT_FOR_BACKUP_OPTIONS } as const

const LIST_BACKUPS_OPTIONS = {
  /** The URL of a store with backups of any cluster. A broker opens it. Default (null): the backups of this cluster. */
  from: customOption<string | null>({
    fallback: null,
    allowed: 'a URL as text, or null',
    check: (value) => value === null || typeof value === 'string',
  }),
  ...TIMEOUT_OPTIONS,
} as const

export const VERIFY_BACKUP_OPTIONS = {
  /** Default (null): the latest complete backup. */
  backupId: customOption<string | null>({
    fallback: null,
    allowed: 'the id of a backup, or null',
    check: (value) => value === null || isBackupId(value),
  }),
  /** Called after each group of objects. */
  onProgress: listenerOption<BackupVerification>(),
  ...LIST_BACKUPS_OPTIONS,
} as const

const DELETE_BACKUP_OPTIONS = {
  /** Deletes the backup even if the store is lost, or a restore still reads from it and then loses history. Default false. */
  force: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `backups.start`. All are optional. */
export type StartBackupOptions = OptionsInput<typeof START_BACKUP_OPTIONS>
/** The options of `backups.wait`. All are optional. */
export type WaitForBackupOptions = OptionsInput<typeof WAIT_FOR_BACKUP_OPTIONS>
/** The options of `backups.create`. All are optional. */
export type CreateBackupOptions = OptionsInput<typeof CREATE_BACKUP_OPTIONS>
/** The options of `backups.list`. All are optional. */
export type ListBackupsOptions = OptionsInput<typeof LIST_BACKUPS_OPTIONS>
/** The options of `backups.verify`. All are optional. */
export type VerifyBackupOptions = OptionsInput<typeof VERIFY_BACKUP_OPTIONS>
/** The options of `backups.delete`. All are optional. */
export type DeleteBackupOptions = OptionsInput<typeof DELETE_BACKUP_OPTIONS>

export const POLL_MIN_MS = 50
export const POLL_MAX_MS = 1_000
const REMOVAL_WAIT_MS = 5_000
/** How long the start of a backup retries an unavailable store. It outlasts a brief outage, yet reports a wrong access key early. */
const STORE_WAIT_MS = 5_000
const STORE_ERRORS_MAX = 5
const PROBLEMS_MAX = 1_000

type ProgressListener = ((backup: BackupDescription) => void) | null

/**
 * Creates, lists, verifies and deletes backups: `client.admin.backups`. The brokers need `remote.storage.url`. Listing the
 * cluster's backups needs `describe` on the cluster, and everything else `alter`. `timeoutMs` applies to each request of a call.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const { backupId } = await client.admin.backups.create()
 * const { problems } = await client.admin.backups.verify({ backupId })
 * console.log(backupId, problems)
 * ```
 */
export class BackupAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Creates a backup of everything that was committed before the call, and waits until it is complete. If another backup is
   * running, it waits for that one first. Aborting the call does not cancel the backup; `delete` does.
   * @throws VltavaError BACKUP_FAILED, also if damage has made the backup partial; INVALID_CONFIG without a store; REMOTE_STORAGE_UNAVAILABLE
   */
  async create(options: CreateBackupOptions = {}): Promise<BackupDescription> {
    const { full, onProgress, ...rest } = resolveOptions(CREATE_BACKUP_OPTIONS, options, 'backups.create')
    return await startCall(this.#context, rest, 'backups.create').run(async (call) => {
      for (;;) {
        const { backupId, isStarted } = await call.renewed().exchange(ANY_BROKER, backupRequest(call, full))
        const ended = await waitWhileRunning(call, backupId, onProgress)
        // Without `isStarted`, the id was that of another backup, which has now ended. So try again to start this one.
        if (isStarted) return requireComplete(backupId, ended)
      }
    })
  }

  /**
   * Starts a backup, and resolves to its id without waiting for it.
   * @throws VltavaError as `create`; BACKUP_FAILED also if another backup is running
   */
  async start(options: StartBackupOptions = {}): Promise<string> {
    const { full, ...rest } = resolveOptions(START_BACKUP_OPTIONS, options, 'backups.start')
    return await startCall(this.#context, rest, 'backups.start').run((call) => {
      const request = backupRequest(call, full)
      return call.exchange(ANY_BROKER, async (attempt) => {
        const { backupId, isStarted } = await request(attempt)
        if (isStarted) return backupId
        throw new VltavaError(
          'BACKUP_FAILED',
          `Backup ${backupId} is still running. Wait for it, or delete it.`,
        )
      })
    })
  }

  /**
   * Waits until a backup is complete.
   * @throws VltavaError BACKUP_FAILED if it fails, is partial, is deleted or does not exist
   */
  async wait(backupId: string, options: WaitForBackupOptions = {}): Promise<BackupDescription> {
    requireBackupId(backupId, 'backups.wait')
    const { onProgress, ...rest } = resolveOptions(WAIT_FOR_BACKUP_OPTIONS, options, 'backups.wait')
    const call = startCall(this.#context, rest, 'backups.wait')
    return requireComplete(backupId, await waitWhileRunning(call, backupId, onProgress))
  }

  /** Lists the cluster's backups, oldest first. With `from`, it lists the backups of all clusters in that store. */
  async list(options: ListBackupsOptions = {}): Promise<readonly BackupDescription[]> {
    const { from: url, ...rest } = resolveOptions(LIST_BACKUPS_OPTIONS, options, 'backups.list')
    const call = startCall(this.#context, rest, 'backups.list')
    if (url === null) return await fetchBackups(call, null)
    const token = newBackupToken(this.#context.environment.random)
    const { backups, unreadable } = await pollResult(call, listStoredBackups, {
      token,
      url,
      knowsPartial: true,
    })
    return [
      ...backups.map(describeManifest),
      ...unreadable.map((each) => ({ ...NO_DETAILS, ...each, status: 'unreadable' as const })),
    ]
  }

  /**
   * Has a broker download every object of a backup and check it. Missing and damaged ones are returned as `problems`.
   * @throws VltavaError BACKUP_NOT_FOUND; REMOTE_OBJECT_DAMAGED if the backup's manifest or its list of partitions is lost
   */
  async verify(options: VerifyBackupOptions = {}): Promise<BackupVerification> {
    const {
      from: url,
      backupId,
      onProgress,
      ...rest
    } = resolveOptions(VERIFY_BACKUP_OPTIONS, options, 'backups.verify')
    const call = startCall(this.#context, rest, 'backups.verify')
    const token = newBackupToken(this.#context.environment.random)
    let request: RequestOf<typeof verifyBackup> = {
      token,
      url,
      backupId,
      cursor: { partitionCount: 0, offset: 0 },
    }
    let totals = { objectCount: 0, verifiedBytes: 0, problems: [] as readonly BackupProblem[] }
    for (;;) {
      const step = await pollResult(call, verifyBackup, request)
      totals = {
        objectCount: totals.objectCount + step.objectCount,
        verifiedBytes: totals.verifiedBytes + step.sizeBytes,
        problems: [...totals.problems, ...step.problems],
      }
      const verification = { backup: describeManifest(step.manifest), ...totals }
      onProgress?.(verification)
      if (step.next === null || totals.problems.length >= PROBLEMS_MAX) return verification
      request = { ...request, backupId: step.manifest.backupId, cursor: step.next }
    }
  }

  /**
   * Starts the background check of the objects of all tiered topics and backups now, and waits for its end. It keeps to its rate
   * limits, so it can take hours. The damage that it has found is then among the problems of `cluster.health`.
   * @throws VltavaError INVALID_CONFIG without a store; REMOTE_STORAGE_UNAVAILABLE if some objects could not be checked
   */
  async checkStore(options: TimeoutOptions = {}): Promise<StoreCheck> {
    const rest = resolveOptions(TIMEOUT_OPTIONS, options, 'backups.checkStore')
    return await startCall(this.#context, rest, 'backups.checkStore').run(async (call) => {
      const { requestedAt } = (await call.send(checkStore, { start: true }, ANY_BROKER)).check
      for (let pauseMs = POLL_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
        await call.pause(pauseMs)
        const { lastPass } = (await call.renewed().send(checkStore, { start: false }, ANY_BROKER)).check
        // `requestedAt` is a metadata offset. A pass with a lower one is from before this request.
        if (lastPass === null || lastPass.metadataOffset < requestedAt) continue
        const { objectCount, damagedCount, problem } = lastPass
        if (problem === null) return { objectCount, damagedCount }
        throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', `Some objects could not be checked. ${problem}`)
      }
    })
  }

  /**
   * Deletes a backup, or cancels a running one, and waits up to 5 s until it is no longer listed. The objects that no other
   * backup or topic needs are deleted later.
   * @throws VltavaError BACKUP_NOT_FOUND; BACKUP_FAILED while a restore reads from it
   */
  async delete(backupId: string, options: DeleteBackupOptions = {}): Promise<void> {
    requireBackupId(backupId, 'backups.delete')
    const { force, ...rest } = resolveOptions(DELETE_BACKUP_OPTIONS, options, 'backups.delete')
    await startCall(this.#context, rest, 'backups.delete').run(async (call) => {
      await call.send(deleteBackup, { backupId, force }, ANY_BROKER).catch((thrown: unknown) => {
        // If an earlier attempt got no response, "not found" may mean that it has deleted the backup.
        if (!(call.hasUnconfirmedChange && toVltavaError(thrown).code === 'BACKUP_NOT_FOUND')) throw thrown
      })
      await call
        .within(REMOVAL_WAIT_MS)
        .pollUntilTrue(async (wait) => (await fetchBackups(wait, backupId)).length === 0)
    })
  }
}

/** Returns the function that makes one attempt to start a backup. All attempts send the same random token, so they start only one. */
function backupRequest(
  call: Call,
  isFull: boolean,
): (attempt: Attempt) => Promise<ResponseOf<typeof createBackup>> {
  const token = newBackupToken(call.context.environment.random)
  const storeWait = call.renewed(STORE_WAIT_MS)
  return ({ send }) =>
    send(createBackup, { token, isFull }).catch((thrown: unknown) => {
      const error = toVltavaError(thrown)
      if (error.code !== 'REMOTE_STORAGE_UNAVAILABLE' || !storeWait.isExpired) throw error
      throw new VltavaError('BACKUP_FAILED', error.message, { cause: error })
    })
}

async function fetchBackups(call: Call, backupId: string | null): Promise<BackupDescription[]> {
  const { clusterId, backups } = await call.send(listBackups, { backupId }, ANY_BROKER)
  return backups.map((backup) => describeState(clusterId, backup))
}

async function waitWhileRunning(
  call: Call,
  backupId: string,
  onProgress: ProgressListener,
): Promise<BackupDescription | undefined> {
  for (let pauseMs = POLL_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
    const [backup] = await fetchBackups(call.renewed(), backupId)
    if (backup?.status !== 'running') return backup
    onProgress?.(backup)
    await call.pause(pauseMs)
  }
}

/** Repeats a request until its response has a result. That needs no pause, because the broker waits before it responds without one. */
export async function pollResult<Request, Result>(
  call: Call,
  api: Api<Request, { readonly result: Result | null }>,
  request: NoInfer<Request>,
): Promise<Result> {
  const storeErrors: VltavaError[] = []
  for (;;) {
    const { result } = await call.renewed().exchange(ANY_BROKER, ({ send }) =>
      send(api, request).catch((thrown: unknown) => {
        const error = toVltavaError(thrown)
        if (error.code === 'REMOTE_STORAGE_UNAVAILABLE') storeErrors.push(error)
        throw error
      }),
    )
    if (result !== null) return result
    // A store that fails slowly would never reach the timeout, since each retry first gets a response without a result.
    if (storeErrors.length >= STORE_ERRORS_MAX) throw storeErrors.at(-1)
  }
}

function requireComplete(backupId: string, backup: BackupDescription | undefined): BackupDescription {
  if (backup?.status === 'complete') return backup
  if (backup?.status === 'partial')
    throw new VltavaError(
      'BACKUP_FAILED',
      `Backup ${backupId} is partial. ${backup.problem} Everything else can be restored from it. \`vltava cluster health\` names the remedy.`,
    )
  const outcome = backup?.status === 'failed' ? `failed. ${backup.problem}` : 'was deleted, or never existed.'
  throw new VltavaError('BACKUP_FAILED', `Backup ${backupId} ${outcome}`)
}

function requireBackupId(backupId: string, call: string): void {
  if (!isBackupId(backupId))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${call}: needs the id of a backup, got ${showValue(backupId)}.`,
    )
}

const NO_DETAILS = {
  isScheduled: null,
  cutAtMs: null,
  topicCount: null,
  partitionCount: 0,
  finishedPartitionCount: 0,
  sizeBytes: null,
  uploadedBytes: null,
  problem: null,
} as const

function describeManifest(manifest: BackupManifest): BackupDescription {
  const { backupId, clusterId, cutAtMs, topicCount, partitionCount, sizeBytes, omissions } = manifest
  const details = { cutAtMs, topicCount, partitionCount, finishedPartitionCount: partitionCount, sizeBytes }
  const whole = { backupId, clusterId, status: 'complete', ...NO_DETAILS, ...details } as const
  return omissions === undefined
    ? whole
    : { ...whole, status: 'partial', problem: describeOmissions(omissions) }
}

function describeState(
  clusterId: ClusterId,
  { backupId, status, isScheduled, progress, manifest, damage }: BackupState,
): BackupDescription {
  const { partitionCount, finishedPartitionCount, uploadedBytes, problem } = progress
  const stored = manifest === null ? { backupId, clusterId, ...NO_DETAILS } : describeManifest(manifest)
  const state = { ...stored, isScheduled, partitionCount, finishedPartitionCount, uploadedBytes, problem }
  // The wire has no status for a partial backup. It is listed as failed, with a manifest that has omissions.
  const listed = {
    ...state,
    status: status === 'failed' && manifest?.omissions ? ('partial' as const) : status,
  }
  if (damage === undefined || status === 'deleting') return listed
  return { ...listed, isDamaged: true, problem: `${problem ?? ''} ${describeBackupDamage(damage)}`.trim() }
}
