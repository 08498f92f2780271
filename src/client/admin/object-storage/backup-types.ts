import type { ClusterId, PartitionIndex } from '../../../model/ids.ts'
import { BACKUP_NAME_FORMAT } from '../../../model/object-storage/backup-state.ts'
import { booleanOption, customOption, type Option, type OptionsInput } from '../../common/options.ts'
import { TIMEOUT_OPTIONS } from '../admin-options.ts'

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

export const isBackupId = (value: unknown): boolean =>
  typeof value === 'string' && value.length <= 100 && BACKUP_NAME_FORMAT.regex.test(value)

export const listenerOption = <T>(): Option<((progress: T) => void) | null> =>
  customOption<((progress: T) => void) | null>({
    fallback: null,
    allowed: 'a function or null',
    check: (value) => value === null || typeof value === 'function',
  })

export const START_BACKUP_OPTIONS = {
  /** Whether to reuse nothing of earlier backups. The objects of tiered topics are shared even so, after they were read and repaired. Default false. */
  full: booleanOption(false),
  ...TIMEOUT_OPTIONS,
} as const

export const WAIT_FOR_BACKUP_OPTIONS = {
  /** Called about once a second while the backup is running. */
  onProgress: listenerOption<BackupDescription>(),
  ...TIMEOUT_OPTIONS,
} as const

export const CREATE_BACKUP_OPTIONS = { ...START_BACKUP_OPTIONS, ...WAIT_FOR_BACKUP_OPTIONS } as const

export const LIST_BACKUPS_OPTIONS = {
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

export const DELETE_BACKUP_OPTIONS = {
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
