// Words the warnings for the restore of an incomplete backup. A *partial* backup left out some offsets or partitions when it was made. A
// *damaged* one has lost objects since. If a backup left out something that is to be restored, the operator must name that backup.
import type { ClusterImage } from '../../../core/metadata/cluster-image.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type AffectedPartitions,
  describeAffected,
  describeBackupDamage,
  omittedCoordinators,
  summarizeAffected,
} from '../../../model/object-storage/backup-damage.ts'
import { RESTORE_MESSAGE_MAX_CHARACTERS } from '../../../model/object-storage/restore-state.ts'
import { TIMERS_TOPIC } from '../../../model/topic-name.ts'
import { type PlanOptions, selectedTopics } from './restore-plan.ts'

interface GapOptions extends PlanOptions {
  /**
   * Whether the operator named this backup, instead of taking the latest by default. The default is refused if it left out something that
   * is to be restored, because an earlier backup may be whole, and a cluster can be restored only once.
   */
  readonly isNamed: boolean
  /** The partitions that the backup lacks, according to its manifest. */
  readonly omissions: AffectedPartitions | undefined
}

/** @throws VltavaError RESTORE_REFUSED if the latest backup lacks something that is to be restored */
export function gapWarnings(
  image: ClusterImage,
  contents: BackupContents,
  { isNamed, omissions, ...options }: GapOptions,
): string[] {
  const { backupId, clusterId } = options
  const names = new Map(selectedTopics(contents, options).map(({ topicId, name }) => [topicId, name]))
  // A topic that keeps its name gets its timers back.
  const timersTopicId = contents.image.topicIds.get(TIMERS_TOPIC)
  if (timersTopicId !== undefined && options.topic?.name === options.topic?.originalName)
    names.set(timersTopicId, TIMERS_TOPIC)
  const omitted = contents.partitions.flatMap(({ topicId, partition, omitted: offsets }) => {
    const topic = names.get(topicId)
    return offsets === undefined || topic === undefined ? [] : [{ topicId, topic, partition, ...offsets }]
  })
  // A missing partition of `__transaction_state` concerns every topic, because a transaction may be in the backup only in part.
  omitted.unshift(...omittedCoordinators(omissions))
  const warnings: string[] = []
  if (omitted.length > 0) {
    const lack = `Backup ${backupId} is partial: it lacks ${describeAffected(summarizeAffected(omitted))}.`
    if (!isNamed)
      throw new VltavaError(
        'RESTORE_REFUSED',
        `${lack} To restore it anyway, add --backup ${backupId}. Or choose an earlier one from \`vltava backup list\`.`,
      )
    warnings.push(lack)
  }
  // Damage is recorded in the metadata of the backup's own cluster. `hasMore` means that unlisted partitions may be affected too.
  const damage = clusterId === image.clusterId ? image.backups.get(backupId)?.damage : undefined
  if (damage?.hasMore || damage?.partitions.some(({ topicId }) => names.has(topicId)))
    warnings.push(`Backup ${backupId} is damaged, so the restore may stall. ${describeBackupDamage(damage)}`)
  return warnings.map((warning) => warning.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS))
}
