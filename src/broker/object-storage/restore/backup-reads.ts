// Reads the records of a backup for the restore of a single topic, before that topic exists.
import type { TopicImage } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { batchSizeOf, isControl } from '../../../formats/record/batch-format.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import type { RestoreState } from '../../../model/object-storage/restore-state.ts'
import { restoredBatches } from '../reads/restored-batches.ts'
import type { RestoreContext } from './restore-context.ts'

/** The restore of a single topic, with the contents of its backup. */
export interface TopicRestore extends Pick<RestoreState, 'url' | 'clusterId' | 'backupId'> {
  readonly topic: NonNullable<RestoreState['topic']>
  readonly contents: BackupContents
}

/** The topic that is restored, as the backup has it. */
export function backedUpTopic({ topic, contents }: TopicRestore): {
  readonly topic: TopicImage
  readonly partitions: readonly BackupPartition[]
} {
  const topicId = contents.image.topicIds.get(topic.originalName)!
  const partitions = contents.partitions.filter((each) => each.topicId === topicId)
  return { topic: contents.image.topics.get(topicId)!, partitions }
}

/** Yields one batch at a time, without aborted records and the markers of transactions. */
export async function* readBackupBatches(
  { stores, reader, environment, tasks }: RestoreContext,
  { url, clusterId }: TopicRestore,
  { topicId, partition, range }: BackupPartition,
  fromOffset?: Offset,
): AsyncGenerator<Uint8Array> {
  const directory = partitionDirectory(clusterId, topicId, partition)
  const objects = new PartitionObjects({ store: stores.open(url), directory })
  for await (const bytes of restoredBatches({ reader, objects, range, cpu: environment.cpu }, fromOffset)) {
    if (tasks.isStopped) throw new VltavaError('SHUTTING_DOWN')
    for (let at = 0; at < bytes.length; at += batchSizeOf(bytes, at))
      if (!isControl(bytes, at)) yield bytes.subarray(at, at + batchSizeOf(bytes, at))
  }
}
