// A restored topic is either *downloaded* to the disks of its replicas, or *left in place*: brokers then read its records from the object
// store. This file decides which topics fit on the disks. A restore creates its partitions in *steps*, each a batch of metadata records.
import { groupBy } from '../../../base/group-by.ts'
import { type NodeId, partitionKey, type TopicId } from '../../../model/ids.ts'
import type { DiskBudget } from '../../../model/object-storage/restore-change.ts'
import type { ClusterImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { isTiered } from '../settings/topic-configs.ts'

/**
 * The share of a disk's space above its reserve that downloads may fill. The rest is left to indexes and new records, because a disk at its
 * reserve refuses all producers.
 */
const SPARE_SPACE_SHARE = 0.8

interface Download {
  readonly topicId: TopicId
  readonly replicas: readonly NodeId[]
  readonly sizeBytes: number
}

export function downloadableBytes(spareBytes: number): number {
  return Math.floor(spareBytes * SPARE_SPACE_SHARE)
}

/**
 * Turns on the download of the candidates that fit, smallest first. A topic fits with all partitions of the step, or not at all. Unfinished
 * downloads count in full, since the metadata does not have their progress. Unknown free space is no limit.
 * @param records the records of one step. So far only the topics that must be downloaded are *marked*, with `source.download`.
 */
export function downloadWhatFits(
  image: ClusterImage,
  records: readonly MetadataRecord[],
  {
    candidates,
    disks,
  }: { readonly candidates: ReadonlySet<TopicId>; readonly disks: DiskBudget | undefined },
): { readonly records: MetadataRecord[]; readonly leftInPlace: readonly TopicId[] } {
  const freeBytes = new Map(
    disks?.brokers.map(({ brokerId, spareBytes }) => [
      brokerId,
      downloadableBytes(spareBytes) - disks.reservedBytes,
    ]),
  )
  const take = (needs: ReadonlyMap<NodeId, number>): void => {
    for (const [brokerId, bytes] of needs)
      freeBytes.set(brokerId, (freeBytes.get(brokerId) ?? Number.POSITIVE_INFINITY) - bytes)
  }
  const added = downloadsOf(records)
  take(bytesByBroker([...unfinishedDownloads(image), ...added.filter(({ isMarked }) => isMarked)]))
  const undecided = added.filter(({ isMarked, topicId }) => !isMarked && candidates.has(topicId))
  const topics = Array.from(
    groupBy(undecided, ({ topicId }) => topicId),
    ([topicId, partitions]) => ({
      topicId,
      needs: bytesByBroker(partitions),
      sizeBytes: partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
    }),
  )
  const chosen = new Set<TopicId>()
  for (const { topicId, needs } of topics.toSorted((a, b) => a.sizeBytes - b.sizeBytes)) {
    if ([...needs].some(([brokerId, bytes]) => bytes > (freeBytes.get(brokerId) ?? bytes))) continue
    take(needs)
    chosen.add(topicId)
  }
  return {
    records: records.map((record) =>
      record.type === 'partition-restored' && record.remoteLog.source !== null && chosen.has(record.topicId)
        ? {
            ...record,
            remoteLog: { ...record.remoteLog, source: { ...record.remoteLog.source, download: true } },
          }
        : record,
    ),
    leftInPlace: topics.map(({ topicId }) => topicId).filter((topicId) => !chosen.has(topicId)),
  }
}

function downloadsOf(records: readonly MetadataRecord[]): (Download & { readonly isMarked: boolean })[] {
  const placed = new Map(
    records.flatMap((record) =>
      record.type === 'partition-created'
        ? [[partitionKey(record.topicId, record.partition), record.replicas] as const]
        : [],
    ),
  )
  return records.flatMap((record) => {
    if (record.type !== 'partition-restored' || record.remoteLog.source === null) return []
    const { topicId, partition, remoteLog } = record
    const replicas = placed.get(partitionKey(topicId, partition))!
    return [
      { topicId, replicas, sizeBytes: remoteLog.range.sizeBytes, isMarked: record.remoteLog.source.download },
    ]
  })
}

/** The partitions that a running restore downloads, and those that were left in place and are being downloaded now. */
function* unfinishedDownloads({ topics }: ClusterImage): Iterable<Download> {
  for (const { topicId, partitions, configs } of topics.values())
    for (const { replicas, remoteLog } of partitions)
      if (
        remoteLog?.source?.download === true ||
        (remoteLog?.inPlace === 'downloading' && !isTiered(configs))
      )
        yield { topicId, replicas, sizeBytes: remoteLog.range.sizeBytes }
}

function bytesByBroker(downloads: readonly Download[]): Map<NodeId, number> {
  const bytes = new Map<NodeId, number>()
  for (const { replicas, sizeBytes } of downloads)
    for (const brokerId of replicas) bytes.set(brokerId, (bytes.get(brokerId) ?? 0) + sizeBytes)
  return bytes
}
