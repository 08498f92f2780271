import type { ClusterId } from '../../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import {
  booleanOption,
  choiceOption,
  customOption,
  integerOption,
  type Option,
  type OptionsInput,
} from '../../common/options.ts'
import { optionalTextOption } from '../access-calls.ts'
import { CREATE_TOPIC_OPTIONS, TIMEOUT_OPTIONS } from '../admin-options.ts'
import { listenerOption, VERIFY_BACKUP_OPTIONS } from './backup-types.ts'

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

export const START_RESTORE_OPTIONS = {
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

export const WAIT_FOR_RESTORE_OPTIONS = {
  /** `usable`: until clients can use all topics. `complete` (default): until the backup is no longer needed. */
  until: choiceOption(['usable', 'complete'], 'complete'),
  /** How long to wait while the restore has a problem and makes no progress. Default 60,000 ms. */
  stallTimeoutMs: integerOption({ min: 0, max: Number.MAX_SAFE_INTEGER, fallback: 60_000 }),
  /** Called about once a second, and with the final state. */
  onProgress: listenerOption<RestoreDescription>(),
  ...TIMEOUT_OPTIONS,
} as const

export const WAIT_FOR_DOWNLOAD_OPTIONS = {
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
