import { assert } from '../../../base/assert.ts'
import { type ClusterImage, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../../model/ids.ts'
import type { ObjectStores } from './object-stores.ts'

/**
 * Where a partition's objects are according to this image. They are normally in the cluster's `own` store. While a restore from a backup is
 * copying the partition, its remote log also has a `source`: the backup's directory, in the store that the restore names, where the older
 * objects still are.
 */
export function partitionObjectsOf(
  stores: Pick<ObjectStores, 'own' | 'open'>,
  image: ClusterImage,
  topicId: TopicId,
  partition: PartitionIndex,
): PartitionObjects {
  assert(image.clusterId !== null, 'a cluster with partitions has an id')
  const own = { store: stores.own, directory: partitionDirectory(image.clusterId, topicId, partition) }
  const source = partitionOf(image, { topicId, partition })?.remoteLog?.source
  if (!source) return new PartitionObjects(own)
  const restore = image.restores.get(source.restoreId)
  if (restore === undefined)
    throw new VltavaError(
      'REMOTE_STORAGE_UNAVAILABLE',
      `The restore ${source.restoreId} ended before it had copied this partition. Delete the topic and restore it again.`,
    )
  return new PartitionObjects({ ...own, source: { ...source, store: stores.open(restore.url) } })
}
