import type { ClusterId } from '../../../model/ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import { booleanOption, choiceOption, integerOption, type OptionsInput } from '../../common/options.ts'
import { optionalTextOption } from '../access-calls.ts'
import { CREATE_TOPIC_OPTIONS, TIMEOUT_OPTIONS } from '../admin-options.ts'
import { listenerOption, VERIFY_BACKUP_OPTIONS } from './backup-types.ts'

/** A restore of a cluster or of one topic. */
export interface RestoreDescription {
  /** Identifies the restore in this cluster. */
  readonly restoreId: string
  /**
   * `creating` the topics, `downloading` the compacted and internal ones, `copying` the other history, and then `complete`. From
   * `copying` on, clients can use all topics. It ends `incomplete` if it is cancelled, or if an unfinished topic is deleted.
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
  /** How the result differs from the original, such as by fewer replicas. */
  readonly warnings: readonly string[]
  /** What the restore is waiting for. The brokers keep trying. */
  readonly problem: string | null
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
  /** Downloads all history to the brokers' disks, instead of leaving it in the object store. Default false. */
  download: booleanOption(false),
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

/** The options of `restores.start`. All are optional. */
export type StartRestoreOptions = OptionsInput<typeof START_RESTORE_OPTIONS>
/** The options of `restores.wait`. All are optional. */
export type WaitForRestoreOptions = OptionsInput<typeof WAIT_FOR_RESTORE_OPTIONS>
