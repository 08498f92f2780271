// Describes what a backup lacks. Omissions are records that could not be read when the backup was made, which makes it a partial backup.
// Damage is objects of the backup that went missing or corrupt later. Both are lists of affected partitions with a range of offsets.
import { boolean, type Infer, list, struct, text } from '../../base/schema.ts'
import { OFFSETS_TOPIC } from '../group-names.ts'
import { metadataOffsetSchema, offsetSchema, partitionIndexSchema, topicIdSchema } from '../id-schemas.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../topic-name.ts'
import { damageProblemSchema } from './log-damage.ts'
import { describeRanges, type OffsetRange } from './offset-ranges.ts'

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

export const affectedPartitionsSchema = struct(affected)

export type AffectedPartitions = Infer<typeof affectedPartitionsSchema>

export const backupFindingsSchema = struct({
  ...affected,
  /** Names one of the objects, and what is wrong with it. */
  problem: damageProblemSchema,
})

export type BackupFindings = Infer<typeof backupFindingsSchema>

export const backupDamageSchema = struct({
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
