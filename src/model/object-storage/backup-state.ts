// What the cluster metadata holds about one backup, and the changes to it that brokers send to the controller. The backup's topics and
// their objects are listed in the object store, not here. Its manifest is a summary, and the last object that is written for it. The
// collector, which deletes unused objects from the store, spares those of every backup in the metadata. A backup ends at its *cut*: one end
// offset for each partition, chosen so that no transaction is split.
//
// A backup can lack records. *Omissions* could not be read when it was made, which makes it a partial backup. *Damage* is objects of the
// backup that went missing or corrupt later. Both are lists of affected partitions with a range of offsets.
//
// `begin` makes a backup `running`. While it uploads, `fail` can make it `failed`. `seal` fixes its manifest, and `complete` follows.
// `delete` makes it `deleting` from any status, and `remove` then drops it from the metadata.

import { utcText } from '../../base/display.ts'
import type { Random } from '../../base/random.ts'
import {
  boolean,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  union,
} from '../../base/schema.ts'
import { OFFSETS_TOPIC } from '../group-names.ts'
import {
  clusterIdSchema,
  metadataOffsetSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../topic-name.ts'
import { describeRanges, type OffsetRange } from './offset-ranges.ts'
import { damageProblemSchema } from './remote-log.ts'

/** The most affected partitions that the metadata names for one backup. `backup verify` lists all of them. */
export const AFFECTED_PARTITIONS_MAX = 10

/** What a backup lacks of a partition that had no leader, and so no known end. */
export const ALL_OFFSETS: OffsetRange = { startOffset: 0, endOffset: Number.MAX_SAFE_INTEGER }

export function wasUnavailable({ endOffset }: OffsetRange): boolean {
  return endOffset === ALL_OFFSETS.endOffset
}

const CONSEQUENCES: ReadonlyMap<string, string> = new Map([
  [OFFSETS_TOPIC, ' (the progress of some groups and queues)'],
  [TIMERS_TOPIC, ' (some delayed records and schedules)'],
  [TRANSACTIONS_TOPIC, ' (a transaction that was being committed may be restored only in part)'],
])

const affectedPartitionSchema = struct({
  topicId: topicIdSchema,
  /** Its name in the backup. */
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  partition: partitionIndexSchema,
  /** The first affected offset. */
  startOffset: offsetSchema,
  /** The offset after the last affected one. */
  endOffset: offsetSchema,
})

export type AffectedPartition = Infer<typeof affectedPartitionSchema>

const affected = {
  /** The first few of the affected partitions. */
  partitions: list(affectedPartitionSchema, AFFECTED_PARTITIONS_MAX),
  /** Whether any other partition may be affected too. */
  hasMore: boolean(),
} as const

const affectedPartitionsSchema = struct(affected)

export type AffectedPartitions = Infer<typeof affectedPartitionsSchema>

export const backupFindingsSchema = struct({
  ...affected,
  /** Names one of the objects, and what is wrong with it. */
  problem: damageProblemSchema,
})

export type BackupFindings = Infer<typeof backupFindingsSchema>

const backupDamageSchema = struct({
  ...affected,
  /** Names one of the objects, and what is wrong with it. */
  problem: damageProblemSchema,
  /** The metadata offset of the last change. Backups with an earlier cut may share the damaged objects. */
  reportedAt: metadataOffsetSchema,
})

/** Joins the entries of each partition, and keeps the first few. */
export function summarizeAffected(all: readonly AffectedPartition[], hasMore = false): AffectedPartitions {
  const byPartition = new Map<string, AffectedPartition>()
  for (const each of all) {
    const key = `${each.topicId}/${each.partition}`
    const known = byPartition.get(key) ?? each
    const startOffset = Math.min(known.startOffset, each.startOffset)
    byPartition.set(key, { ...known, startOffset, endOffset: Math.max(known.endOffset, each.endOffset) })
  }
  const partitions = [...byPartition.values()].slice(0, AFFECTED_PARTITIONS_MAX)
  return { partitions, hasMore: hasMore || byPartition.size > partitions.length }
}

export function mergeFindings(known: BackupFindings | undefined, found: BackupFindings): BackupFindings {
  const all = [...(known?.partitions ?? []), ...found.partitions]
  return { ...summarizeAffected(all, known?.hasMore || found.hasMore), problem: (known ?? found).problem }
}

/** Such as `offsets 0 to 99 of partition 0 of orders`. */
export function describeAffected({ partitions, hasMore }: AffectedPartitions): string {
  if (partitions.length === 0) return 'records of any topic'
  const named = partitions.map((each) =>
    wasUnavailable(each)
      ? `all of partition ${each.partition} of ${each.topic}${CONSEQUENCES.get(each.topic) ?? ''}`
      : `offsets ${describeRanges([each])} of partition ${each.partition} of ${each.topic}`,
  )
  return named.join(', ') + (hasMore ? ', and more' : '')
}

export function describeOmissions(omissions: AffectedPartitions): string {
  const { partitions, hasMore } = omissions
  const causes = [
    ...(hasMore || !partitions.every(wasUnavailable) ? ['damage'] : []),
    ...(hasMore || partitions.some(wasUnavailable) ? ['a missing leader'] : []),
  ]
  return `It lacks ${describeAffected(omissions)}, because of ${causes.join(' or ')} at the time of the backup.`
}

/**
 * The partitions of `__transaction_state` that a backup left out. During a cut, the transaction coordinators hold back their commit and
 * abort markers. The coordinators of these partitions did not, so the backup may have only some markers of a committed transaction.
 */
export function omittedCoordinators(omissions: AffectedPartitions | undefined): AffectedPartition[] {
  return omissions?.partitions.filter(({ topic }) => topic === TRANSACTIONS_TOPIC) ?? []
}

export function describeBackupDamage(damage: BackupFindings): string {
  return `Damage affects ${describeAffected(damage)}. ${damage.problem}`
}

/** Backups per cluster. Each takes about 300 bytes of metadata, and the collector reads the contents of all. */
export const BACKUPS_MAX = 1_000
export const BACKUP_PROBLEM_MAX_CHARACTERS = 1_000

const count = integer(0, Number.MAX_SAFE_INTEGER)

/** Ids and file names become parts of keys. */
export const BACKUP_NAME_FORMAT = { regex: /^[\w-]+$/, meaning: 'letters, digits, - and _' } as const

export const backupIdSchema = text(100, BACKUP_NAME_FORMAT)
const fileNameSchema = text(100, BACKUP_NAME_FORMAT)

/** The last object that is written for a backup. */
export const backupManifestSchema = struct({
  /** The cluster that was backed up. */
  clusterId: clusterIdSchema,
  /** Unique in that cluster. */
  backupId: backupIdSchema,
  /** The wall time of the cut. */
  cutAtMs: count,
  /** The metadata offset at the cut. It orders the backups of one cluster. */
  metadataOffset: metadataOffsetSchema,
  /** The number of topics, without the internal ones. */
  topicCount: count,
  /** The number of partitions, including those of internal topics. */
  partitionCount: count,
  /** The size of all record batches, including those shared with other backups and with tiered topics. */
  sizeBytes: count,
  /** The file in the backup's directory that has the metadata and the partitions. */
  contents: fileNameSchema,
  /** Makes it a partial backup: the offsets that it lacks because they could not be read. */
  omissions: optional(affectedPartitionsSchema),
  // Releases up to 0.6.0 stored manifests without this field.
  /** Whether the cluster notes its later erasures in the store, so that a restore can repeat them. */
  hasErasureJournal: optional(boolean()),
})

export type BackupManifest = Infer<typeof backupManifestSchema>

const backupProgressSchema = struct({
  /** The number of partitions to back up; 0 before the cut. */
  partitionCount: count,
  /** The partitions that are in the store up to the cut. */
  finishedPartitionCount: count,
  /** The size of the record batches that were uploaded for this backup. */
  uploadedBytes: count,
  /** What the backup is waiting for, or why it failed. */
  problem: nullable(text(BACKUP_PROBLEM_MAX_CHARACTERS)),
  /** Whether no broker starts a compaction, because compacted logs have yet to be uploaded. */
  pausesCompaction: boolean(),
  /** The file in the backup's directory from which another broker can resume the uploads. */
  checkpoint: nullable(fileNameSchema),
})

export type BackupProgress = Infer<typeof backupProgressSchema>

export const backupStateSchema = struct({
  /** Unique in its cluster. */
  backupId: backupIdSchema,
  /** No object is collected while a backup is running. A backup keeps its objects until it is removed from the metadata. A partial one is `complete` here. */
  status: oneOf(['running', 'complete', 'failed', 'deleting']),
  /** Only scheduled backups are deleted automatically. */
  isScheduled: boolean(),
  /** Whether it reuses nothing of earlier backups. */
  isFull: boolean(),
  /** The start time, by the clock of the broker that requested the backup. */
  startedAtMs: count,
  /** The last report of the broker that runs it. */
  progress: backupProgressSchema,
  /** Set once, when everything else is in the store. Without it, the backup names no objects. */
  manifest: nullable(backupManifestSchema),
  /** Its objects that were found missing or corrupt after it had ended. */
  damage: optional(backupDamageSchema),
})

export type BackupState = Infer<typeof backupStateSchema>

export const backupChangeSchema = union({
  /** Adds the backup, unless one is running. */
  begin: struct({
    /** Whether the schedule requests it. */
    isScheduled: boolean(),
    /** Whether it reuses nothing of earlier backups. */
    isFull: boolean(),
    /** The start time, by the clock of the broker that requests the backup. */
    startedAtMs: count,
  }),
  /** A report of the broker that runs it. */
  progress: struct({
    /** Replaces the last report. */
    progress: backupProgressSchema,
  }),
  /** Fixes the manifest, which is then written to the store. */
  seal: struct({
    /** The final report. */
    progress: backupProgressSchema,
    manifest: backupManifestSchema,
  }),
  /** The manifest is in the store. */
  complete: struct({}),
  /** Gives up the backup. */
  fail: struct({
    /** The final report, with the reason. */
    progress: backupProgressSchema,
  }),
  /** Starts its deletion. */
  delete: struct({}),
  /** The deletion mark is in the store, and no restore has pinned the backup; or the deletion is forced. */
  remove: struct({}),
})

export type BackupChange = Infer<typeof backupChangeSchema>

export function isUploading(backup: BackupState | undefined): boolean {
  return backup?.status === 'running' && backup.manifest === null
}

/** Whether it can be restored, and lacked nothing when it was made. `isIntact` also requires that no damage was found since. */
export function isWhole({ status, manifest }: BackupState): boolean {
  return status === 'complete' && manifest?.omissions === undefined
}

export function isIntact(backup: BackupState): boolean {
  return isWhole(backup) && backup.damage === undefined
}

/**
 * A random text for a unique name, such as that of a backup, a restore or a cut. A backup's id ends with the token of its request, which a
 * client repeats in each attempt, so a retry finds the same backup.
 */
export function newBackupToken(random: Random): string {
  const half = (): string =>
    random
      .below(36 ** 5)
      .toString(36)
      .padStart(5, '0')
  return half() + half()
}

/** Such as `20260131T235900Z-0k3j9x1b7q`. */
export function backupIdOf(startedAtMs: number, token: string): string {
  return `${utcText(startedAtMs).replace(/[-:]|\.\d+/g, '')}-${token}`
}

export function tokenOfBackupId(backupId: string): string {
  return backupId.slice(backupId.indexOf('-') + 1)
}

export function problemText(text: string): string {
  return text.slice(0, BACKUP_PROBLEM_MAX_CHARACTERS)
}
