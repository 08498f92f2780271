// Records in the metadata which objects in the store brokers have found missing or corrupt, for partitions and for backups (ADR 69). A
// report may be stale or repeated. That is harmless: the leader checks an object again before it repairs anything, and replicas check the
// store itself before they delete their records.
//
// The metadata has two lists of offsets for a partition. The `damaged` ones wait for the leader to examine them and upload them again. The
// `lost` ones are those that it could not replace. Deleting the records before `resumeOffset` ends the loss.
import { unreachable } from '../../../base/assert.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import { type BackupFindings, mergeFindings } from '../../../model/object-storage/backup-state.ts'
import { subtract, unionOf } from '../../../model/object-storage/offset-ranges.ts'
import { damageWithin, type LogDamage } from '../../../model/object-storage/remote-log.ts'
import type { DamageReport } from '../../../model/object-storage/store-check.ts'
import { partitionOf } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'

type Report<Type extends DamageReport['type']> = Extract<DamageReport, { readonly type: Type }>
type LogReport = Extract<DamageReport, TopicPartition>

/** `hasUnaskedReplica` says that a replica was down while the leader searched for copies of the lost records, and so may have one. */
const NO_DAMAGE: LogDamage = { damaged: [], lost: [], resumeOffset: 0, hasUnaskedReplica: false, problem: '' }

export function decideDamageReport(
  context: DecisionContext,
  report: DamageReport,
): Decision<MetadataChangeResponse> {
  return decisionOf(context, recordsOf(context, report))
}

/** The record that requests a check of all objects in the store. */
export function checkRequest({ image, nextOffset }: DecisionContext): MetadataRecord {
  return { type: 'store-check-changed', check: { ...image.storeCheck, requestedAt: nextOffset } }
}

function recordsOf(context: DecisionContext, report: DamageReport): MetadataRecord[] {
  const { storeCheck } = context.image
  switch (report.type) {
    case 'log-damaged':
    case 'log-retry':
    case 'log-examined':
      return logRecords(context, report)
    case 'backup-checked':
      return backupRecords(context, report)
    case 'check-requested':
      return [checkRequest(context)]
    case 'check-ended':
      if (report.pass.metadataOffset < (storeCheck.lastPass?.metadataOffset ?? 0)) return []
      return [{ type: 'store-check-changed', check: { ...storeCheck, lastPass: report.pass } }]
    default:
      return unreachable(report)
  }
}

/** Ignores a report about a partition that is still being restored (`source`). */
function logRecords(context: DecisionContext, report: LogReport): MetadataRecord[] {
  const { topicId, partition } = report
  const remoteLog = partitionOf(context.image, report)?.remoteLog
  if (remoteLog === undefined || remoteLog.source !== null) return []
  // `damageWithin` keeps only the offsets that the partition's objects still cover, and returns undefined if no damage is left.
  const damage = damageWithin(changedDamage(remoteLog.damage ?? NO_DAMAGE, report), remoteLog.range)
  if (JSON.stringify(damage) === JSON.stringify(remoteLog.damage)) return []
  const record: MetadataRecord = { type: 'remote-damage-changed', topicId, partition, damage: damage ?? null }
  // New damage requests a check of the whole store, because what has damaged one object has usually damaged more. So does the end of this
  // partition's damage (undefined) while a backup is damaged, because backups share these objects.
  const mayHealBackups =
    damage === undefined && [...context.image.backups.values()].some((each) => each.damage)
  return report.type === 'log-damaged' || mayHealBackups ? [record, checkRequest(context)] : [record]
}

/** `log-damaged` adds offsets, `log-retry` has the lost ones examined again, and `log-examined` is the leader's result for one range. */
function changedDamage(damage: LogDamage, report: LogReport): LogDamage {
  if (report.type === 'log-retry')
    return { ...damage, damaged: [...damage.damaged, ...damage.lost], hasUnaskedReplica: false }
  if (report.type === 'log-damaged') {
    const damaged = [...damage.damaged, ...subtract(report.ranges, damage.lost)]
    return { ...damage, damaged, problem: damage.problem || report.problem }
  }
  const lost = unionOf([...subtract(damage.lost, [report.examined]), ...report.lost])
  return {
    damaged: subtract(damage.damaged, [report.examined]),
    lost,
    resumeOffset: resumeOffsetOf(lost.at(-1)?.endOffset ?? 0, damage, report),
    hasUnaskedReplica: damage.hasUnaskedReplica || report.hasUnaskedReplica,
    problem: report.problem ?? damage.problem,
  }
}

/**
 * The offset from which the partition's records still have copies. A log has no holes, so only the last lost range matters, which ends at
 * `lostEnd`. The offset comes from this report if the report found that range, and from the earlier damage if the range was the last one
 * there too. Otherwise nothing is known about copies within the range, and the result is its end.
 */
function resumeOffsetOf(lostEnd: Offset, before: LogDamage, report: Report<'log-examined'>): Offset {
  if (lostEnd === report.lost.at(-1)?.endOffset) return report.resumeOffset
  return lostEnd === before.lost.at(-1)?.endOffset ? before.resumeOffset : lostEnd
}

/**
 * Merges a report into the backup's known damage. For a check of the whole backup, `wholeSince` is the metadata offset at which it began.
 * Its findings then replace the known damage, unless that was reported after this offset. `findings` is null if the check found nothing.
 */
function backupRecords(context: DecisionContext, report: Report<'backup-checked'>): MetadataRecord[] {
  const backup = context.image.backups.get(report.backupId)
  if (backup?.status !== 'complete') return []
  const { damage: known, ...intact } = backup
  const kept = known && known.reportedAt > (report.wholeSince ?? -1) ? known : undefined
  const findings = report.findings === null ? kept : mergeFindings(kept, report.findings)
  if (extentOf(findings) === extentOf(known)) return []
  if (findings === undefined) return [{ type: 'backup-changed', backup: intact }]
  const damage = { ...findings, reportedAt: context.nextOffset }
  const record: MetadataRecord = { type: 'backup-changed', backup: { ...backup, damage } }
  return known === undefined ? [record, checkRequest(context)] : [record]
}

/**
 * A key that is equal for findings of the same damage. Two checks may list the damaged partitions in different orders, or list different
 * ones if there are too many to name.
 */
function extentOf(findings: BackupFindings | undefined): string {
  if (findings === undefined) return 'none'
  if (findings.hasMore) return 'any'
  return findings.partitions
    .map(({ topicId, partition, startOffset, endOffset }) =>
      [topicId, partition, startOffset, endOffset].join(),
    )
    .sort()
    .join(' ')
}
