// `client.admin.restores`. The brokers do the work, and these calls start it and poll its progress. Restored records are *in place* if they
// are read from the object store, without a copy on the replicas. A *pin* is an object that keeps a backup from deletion while a restore
// reads it.
import { operand } from '../../../base/display.ts'
import type { RequestOf } from '../../../formats/protocol/api.ts'
import {
  cancelRestore,
  downloadHistory,
  listRestores,
  type RestoreReport,
  startRestore,
} from '../../../formats/protocol/restores.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { ClusterId, MetadataOffset } from '../../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { newBackupToken } from '../../../model/object-storage/backup-state.ts'
import { ANY_BROKER, type Call, indefinite } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
  resolveOptions,
  showValue,
} from '../../common/options.ts'
import {
  listenerOption,
  optionalTextOption,
  startCall,
  TIMEOUT_OPTIONS,
  type TimeoutOptions,
} from '../admin-call.ts'
import { CREATE_TOPIC_OPTIONS } from '../create-topic.ts'
import { awaitPropagation } from '../metadata-freshness.ts'
import { POLL_MAX_MS, POLL_MIN_MS, VERIFY_BACKUP_OPTIONS } from './backup-admin.ts'

/** A restore of a cluster or of one topic. */
export interface RestoreDescription {
  /** Identifies the restore in this cluster. */
  readonly restoreId: string
  /**
   * `creating` the topics, `downloading` them to the brokers' disks, `copying` the rest, and then `complete`. From `copying` on,
   * clients can use all topics. It ends `incomplete` if it is cancelled, or if an unfinished topic is deleted.
   */
  readonly status: 'creating' | 'downloading' | 'copying' | 'complete' | 'incomplete'
  /** The URL of the backup's store. */
  readonly from: string
  /** The backup. */
  readonly backupId: string
  /** The cluster that was backed up. */
  readonly clusterId: ClusterId
  /** The moment that the restore returns to, in milliseconds since 1970. */
  readonly cutAtMs: number
  /** When the restore started, in milliseconds since 1970. */
  readonly startedAtMs: number
  /** The topic's name in the backup; null for a whole cluster. */
  readonly topic: string | null
  /** The topic's name in this cluster; null for a whole cluster. */
  readonly as: string | null
  /** The number of partitions, with those of internal topics. */
  readonly partitionCount: number
  /** How many of them no longer need the backup. */
  readonly finishedPartitionCount: number
  /** The size of all records. */
  readonly sizeBytes: number
  /** An estimate of how much of that is copied or downloaded; 0 if the restore is `incomplete`. */
  readonly finishedBytes: number
  /**
   * The consumer groups and queues that got back their progress in `topic`, with the first ten names. null for a whole cluster, if
   * the progress is not restored, and until it is.
   */
  readonly groups: { readonly count: number; readonly names: readonly string[] } | null
  /** How the result differs from the original, such as by fewer replicas. */
  readonly warnings: readonly string[]
  /** What the restore is waiting for. The brokers keep trying. */
  readonly problem: string | null
}

/** A topic that is not tiered, and whose restored records are only in the object store. */
export interface InPlaceHistory {
  /** The name of the topic. */
  readonly topic: string
  /** The records were `left` there by a restore, are `kept` there on request, or are `downloading`. */
  readonly state: 'left' | 'kept' | 'downloading'
  /** The partitions that still need the object store. */
  readonly partitionCount: number
  /** The size of their records in it. */
  readonly sizeBytes: number
  /** While `downloading`, an estimate of what the replicas together have yet to download. */
  readonly remainingBytes: number
  /** What the download is waiting for. The brokers keep trying. */
  readonly problem: string | null
}

function optionalBooleanOption(): Option<boolean | null> {
  return customOption<boolean | null>({
    fallback: null,
    allowed: 'true or false',
    check: (value) => value === null || typeof value === 'boolean',
  })
}

const START_RESTORE_OPTIONS = {
  /** The URL of the backup's store. The brokers open it with their own credentials. Default (null): their `remote.storage.url`. */
  from: VERIFY_BACKUP_OPTIONS.from,
  /** Default (null): the latest complete backup. */
  backupId: VERIFY_BACKUP_OPTIONS.backupId,
  /** The one topic to restore. Default (null): everything, which needs a cluster without topics. */
  topic: optionalTextOption(TOPIC_NAME_MAX_CHARACTERS),
  /** The name for the restored `topic`, which must not exist. Default (null): its name in the backup. */
  as: optionalTextOption(TOPIC_NAME_MAX_CHARACTERS),
  /** Topic configs that replace those of the backup, such as `{ 'retention.ms': '-1' }`. Default: none. */
  configs: CREATE_TOPIC_OPTIONS.configs,
  /**
   * true downloads all topics to the brokers' disks, and false reads them from the object store where possible. Default (null):
   * downloads the topics that are not tiered, if they fit.
   */
  download: optionalBooleanOption(),
  /** Restores the progress of the consumer groups and queues of `topic`. Default (null): if it keeps its name, and ACLs allow it. */
  groups: optionalBooleanOption(),
  /** Protects the backup from deletion until the restore ends. Turn it off for a read-only store. Default true. */
  pin: booleanOption(true),
  ...TIMEOUT_OPTIONS,
} as const

const WAIT_FOR_RESTORE_OPTIONS = {
  /** `usable`: until clients can use all topics. `complete` (default): until the backup is no longer needed. */
  until: choiceOption(['usable', 'complete'], 'complete'),
  /** How long to wait while the restore has a problem and makes no progress. Default 60,000 ms. */
  stallTimeoutMs: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 60_000 }),
  /** Called about once a second, and with the final state. */
  onProgress: listenerOption<RestoreDescription>(),
  ...TIMEOUT_OPTIONS,
} as const

const WAIT_FOR_DOWNLOAD_OPTIONS = {
  /** How long to wait while the download has a problem and makes no progress. Default 60,000 ms. */
  stallTimeoutMs: WAIT_FOR_RESTORE_OPTIONS.stallTimeoutMs,
  /** Called about once a second. */
  onProgress: listenerOption<InPlaceHistory>(),
  ...TIMEOUT_OPTIONS,
} as const

/** The options of `restores.waitForDownload`. All are optional. */
export type WaitForDownloadOptions = OptionsInput<typeof WAIT_FOR_DOWNLOAD_OPTIONS>
/** The options of `restores.start`. All are optional. */
export type StartRestoreOptions = OptionsInput<typeof START_RESTORE_OPTIONS>
/** The options of `restores.wait`. All are optional. */
export type WaitForRestoreOptions = OptionsInput<typeof WAIT_FOR_RESTORE_OPTIONS>

/**
 * How long a start is retried while the object store fails. A wrong URL or key looks like an outage, and should not take the whole timeout
 * to be reported.
 */
const STORE_RETRY_MS = 5_000
/**
 * These errors mean that the restore was not started. After the first poll, any other error may concern only that one request, while the
 * broker goes on starting the restore. Such an error is reported as not `definite`, which means that the outcome is unknown.
 */
const START_REFUSALS: readonly ErrorName[] = [
  'RESTORE_REFUSED',
  'TOPIC_ALREADY_EXISTS',
  'BACKUP_NOT_FOUND',
  'INVALID_CONFIG',
  'GROUP_AUTHORIZATION_FAILED',
  'TOPIC_AUTHORIZATION_FAILED',
]

/**
 * Restores a whole cluster or one topic from a backup: `client.admin.restores`. Every call needs `alter` on the cluster.
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const restoreId = await client.admin.restores.start({ topic: 'orders', as: 'orders-restored' })
 * await client.admin.restores.wait(restoreId, { until: 'usable' })
 * ```
 */
export class RestoreAdmin {
  readonly #context: ClientContext

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Starts a restore, which goes on without the client, and resolves to its id. If the same restore is running, it resolves to the
   * id of that one.
   * @throws VltavaError RESTORE_REFUSED, also if a store keeps failing; TOPIC_ALREADY_EXISTS; BACKUP_NOT_FOUND; INVALID_CONFIG
   */
  async start(options: StartRestoreOptions = {}): Promise<string> {
    const { from, backupId, topic, as, configs, download, groups, pin, ...rest } = resolveOptions(
      START_RESTORE_OPTIONS,
      options,
      'restores.start',
    )
    if (as !== null && topic === null)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'restores.start: `as` renames one topic, so it needs `topic`.',
      )
    if (groups === false && topic === null)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'restores.start: a whole cluster always gets its groups back, so `groups: false` needs `topic`.',
      )
    const request = {
      restoreId: newBackupToken(this.#context.environment.random),
      url: from,
      backupId,
      topic: topic === null ? null : { originalName: topic, name: as ?? topic },
      configs: Object.entries(configs).map(([name, value]) => ({ name, value })),
      // The option has three values: true downloads all topics, false reads them in place where possible, and null lets the brokers decide.
      download: download === true,
      pin,
      ...(download === false && { inPlace: true }),
      ...(groups !== null && topic !== null && { groups }),
    }
    return await startCall(this.#context, rest, 'restores.start').run((call) => requestRestore(call, request))
  }

  /**
   * Waits until a restore is complete, or until its topics are usable. `timeoutMs` applies to each request.
   * @throws VltavaError RESTORE_REFUSED if it ends incomplete; REQUEST_TIMED_OUT after `stallTimeoutMs`; RESOURCE_NOT_FOUND
   */
  async wait(restoreId: string, options: WaitForRestoreOptions = {}): Promise<RestoreDescription> {
    requireRestoreId(restoreId, 'restores.wait')
    const { until, stallTimeoutMs, onProgress, ...rest } = resolveOptions(
      WAIT_FOR_RESTORE_OPTIONS,
      options,
      'restores.wait',
    )
    const { clock } = this.#context.environment
    let mostDone = -1
    let healthyAtMs = 0
    for (let pauseMs = POLL_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
      const call = startCall(this.#context, rest, 'restores.wait')
      const { restores, metadataOffset } = await fetchRestores(call)
      const restore = restores.find((each) => each.restoreId === restoreId)
      if (restore === undefined)
        throw new VltavaError('RESOURCE_NOT_FOUND', `There is no restore ${restoreId}.`)
      onProgress?.(restore)
      const { status, problem, finishedBytes } = restore
      // Clients can use all topics from `copying` on, although some of their records are still read from the backup.
      if (status === 'complete' || (status === 'copying' && until === 'usable')) {
        await awaitPropagation(call, metadataOffset)
        return restore
      }
      if (status === 'incomplete') throw incompleteRestoreError(restore)
      // A restore is stalled only if it has had a problem, and has made no progress, for the whole of `stallTimeoutMs`.
      if (problem === null || finishedBytes > mostDone) healthyAtMs = clock.monotonicMs()
      else if (clock.monotonicMs() - healthyAtMs >= stallTimeoutMs)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `Restore ${restoreId} is stalled, and the brokers keep trying. ${problem}`,
        )
      mostDone = Math.max(mostDone, finishedBytes)
      await call.pause(pauseMs)
    }
  }

  /** Lists the running and the latest restores, at most 50, oldest first. */
  async list(options: TimeoutOptions = {}): Promise<readonly RestoreDescription[]> {
    return (await fetchRestores(startCall(this.#context, options, 'restores.list'))).restores
  }

  /**
   * Ends a restore that cannot finish. Delete the topics that still need the backup first. Unfinished partitions of internal topics
   * start empty, without their committed offsets, queue state and timers. If `isPinned` is true, the backup's store did not
   * confirm the removal of the pin: repeat the call.
   * @throws VltavaError RESTORE_REFUSED while a topic needs the backup; RESOURCE_NOT_FOUND
   */
  async cancel(restoreId: string, options: TimeoutOptions = {}): Promise<{ readonly isPinned: boolean }> {
    requireRestoreId(restoreId, 'restores.cancel')
    return await startCall(this.#context, options, 'restores.cancel').run((call) =>
      call.send(cancelRestore, { restoreId }, ANY_BROKER),
    )
  }

  /** Lists the topics that are not tiered, and whose restored records are only in the object store; at most 1,000. */
  async listInPlace(options: TimeoutOptions = {}): Promise<readonly InPlaceHistory[]> {
    return await fetchInPlace(startCall(this.#context, options, 'restores.listInPlace'), {})
  }

  /**
   * Starts to download such a topic's restored records to all of its replicas. The topic stays available, and the download goes on
   * without the client. It does nothing if the replicas have the records.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; INVALID_CONFIG for a tiered topic
   */
  async download(topic: string, options: TimeoutOptions = {}): Promise<void> {
    await this.#choose({ topic, download: true }, options, 'restores.download')
  }

  /** Stops the download of a topic, or accepts that its restored records stay in the object store. Health then only notes them. */
  async keepInPlace(topic: string, options: TimeoutOptions = {}): Promise<void> {
    await this.#choose({ topic, download: false }, options, 'restores.keepInPlace')
  }

  /**
   * Waits until a topic no longer reads restored records in place. `timeoutMs` applies to each request.
   * @throws VltavaError RESTORE_REFUSED if its download is not running; REQUEST_TIMED_OUT after `stallTimeoutMs`
   */
  async waitForDownload(topic: string, options: WaitForDownloadOptions = {}): Promise<void> {
    const method = 'restores.waitForDownload'
    requireTopicName(topic, method)
    const { stallTimeoutMs, onProgress, ...rest } = resolveOptions(WAIT_FOR_DOWNLOAD_OPTIONS, options, method)
    const { clock } = this.#context.environment
    let leastBytes = Number.POSITIVE_INFINITY
    let healthyAtMs = 0
    for (let pauseMs = POLL_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
      const call = startCall(this.#context, rest, method)
      const [history] = await fetchInPlace(call, { topic })
      if (history === undefined) return
      const { state, problem, remainingBytes } = history
      if (state !== 'downloading')
        throw new VltavaError(
          'RESTORE_REFUSED',
          `Topic ${topic} is not being downloaded. Start that with: vltava topic download ${operand(topic)}`,
        )
      onProgress?.(history)
      if (problem === null || remainingBytes < leastBytes) healthyAtMs = clock.monotonicMs()
      else if (clock.monotonicMs() - healthyAtMs >= stallTimeoutMs)
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The download of ${topic} is stalled, and the brokers keep trying. ${problem}`,
        )
      leastBytes = Math.min(leastBytes, remainingBytes)
      await call.pause(pauseMs)
    }
  }

  async #choose(
    request: RequestOf<typeof downloadHistory>,
    options: TimeoutOptions,
    method: string,
  ): Promise<void> {
    requireTopicName(request.topic, method)
    await startCall(this.#context, options, method).run((call) =>
      call.send(downloadHistory, request, ANY_BROKER),
    )
  }
}

export function incompleteRestoreError({
  restoreId,
  finishedPartitionCount,
  partitionCount,
}: RestoreDescription): VltavaError {
  return new VltavaError(
    'RESTORE_REFUSED',
    `Restore ${restoreId} ended after ${finishedPartitionCount} of ${partitionCount} partitions: it was cancelled, or a topic was deleted.`,
  )
}

/**
 * Repeats the request to start a restore until the broker returns the restore's id. A null result means that it is still starting.
 * `call.exchange` runs the callback again after a retriable error, such as an unavailable store. `storeWait` is a deadline that begins with
 * the first failure of the store. Once it has passed, that failure becomes RESTORE_REFUSED, which is not retried.
 */
function requestRestore(call: Call, request: RequestOf<typeof startRestore>): Promise<string> {
  let storeWait: Call | undefined
  // The polls stay with one broker, which has the checks in progress, and waits before it responds without a result.
  return call.exchange(ANY_BROKER, async ({ send }) => {
    for (let polls = 0; !call.isExpired; polls++) {
      try {
        const { result } = await send(startRestore, request)
        if (result !== null) return result
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (error.code !== 'REMOTE_STORAGE_UNAVAILABLE')
          throw polls > 0 && !START_REFUSALS.includes(error.code) ? indefinite(error) : error
        storeWait ??= call.renewed(STORE_RETRY_MS)
        throw storeWait.isExpired
          ? new VltavaError('RESTORE_REFUSED', error.message, { cause: error })
          : error
      }
    }
    throw new VltavaError(
      'REQUEST_TIMED_OUT',
      'The broker is still waiting for the store or the controller. The restore may yet start; repeat the call to find it.',
    )
  })
}

async function fetchInPlace(
  call: Call,
  request: RequestOf<typeof listRestores>,
): Promise<readonly InPlaceHistory[]> {
  const { inPlace } = await call.send(listRestores, request, ANY_BROKER)
  return inPlace ?? []
}

async function fetchRestores(
  call: Call,
): Promise<{ restores: RestoreDescription[]; metadataOffset: MetadataOffset }> {
  const { restores, metadataOffset } = await call.send(listRestores, {}, ANY_BROKER)
  call.view.observeMetadataOffset(metadataOffset)
  return { restores: restores.map(describeRestore), metadataOffset }
}

function describeRestore({
  restore,
  downloadingPartitionCount,
  finishedBytes,
  problem,
}: RestoreReport): RestoreDescription {
  return {
    restoreId: restore.restoreId,
    // The metadata has no status `downloading`. It is the part of `copying` in which some partitions wait for their download to be usable.
    status: restore.status === 'copying' && downloadingPartitionCount > 0 ? 'downloading' : restore.status,
    from: restore.url,
    backupId: restore.backupId,
    clusterId: restore.clusterId,
    cutAtMs: restore.cutAtMs,
    startedAtMs: restore.startedAtMs,
    topic: restore.topic?.originalName ?? null,
    as: restore.topic?.name ?? null,
    partitionCount: restore.partitionCount,
    finishedPartitionCount: restore.finishedPartitionCount,
    sizeBytes: restore.sizeBytes,
    finishedBytes,
    // `groups` is an empty placeholder until the first step, a batch of metadata, records the result of restoring their progress.
    groups: restore.stepCount > 0 ? (restore.groups ?? null) : null,
    warnings: restore.warnings,
    problem,
  }
}

function requireRestoreId(restoreId: string, call: string): void {
  if (typeof restoreId !== 'string' || !/^[\w-]{1,32}$/.test(restoreId))
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${call}: needs the id of a restore, got ${showValue(restoreId)}.`,
    )
}

function requireTopicName(topic: string, call: string): void {
  if (typeof topic !== 'string' || topic === '' || topic.length > TOPIC_NAME_MAX_CHARACTERS)
    throw new VltavaError('INVALID_ARGUMENT', `${call}: needs the name of a topic, got ${showValue(topic)}.`)
}
