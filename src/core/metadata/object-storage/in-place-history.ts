// A restore can leave the records of a topic in the object store although the topic is not tiered. Those records are read in place, without
// a copy on the replicas. An operator can later choose to keep them there, or to have the replicas download them. The objects are dropped
// only once every replica has the records, so no step removes a copy before it has made another.
//
// A partition's `remoteLog` names its objects. It has a `source` while the restore is still running, and `inPlace` has the operator's
// choice.
import { VltavaError } from '../../../model/errors.ts'
import { emptyRange, type RemoteLog } from '../../../model/object-storage/remote-log.ts'
import type { InPlaceChange } from '../../../model/object-storage/restore-state.ts'
import { type ClusterImage, type PartitionImage, type TopicImage, topicNamed } from '../cluster-image.ts'
import {
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from '../decisions/decision.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { isTiered } from '../settings/topic-configs.ts'

export type InPlacePartition = PartitionImage & { readonly remoteLog: RemoteLog }

export interface InPlaceTopic {
  readonly topic: TopicImage
  readonly partitions: readonly InPlacePartition[]
  readonly sizeBytes: number
  /** `left` if nobody has chosen: the records did not fit, or release 0.3.0 restored them. */
  readonly state: 'left' | 'kept' | 'downloading'
}

/** Only a restore gives objects to a topic that is not tiered, because turning tiering off drops them. */
function inPlaceHistoryOf(topic: TopicImage): InPlaceTopic | null {
  if (isTiered(topic.configs)) return null
  const partitions = topic.partitions.filter(isInPlace)
  if (partitions.length === 0) return null
  const choice = partitions[0]!.remoteLog.inPlace
  return {
    topic,
    partitions,
    sizeBytes: partitions.reduce((sum, { remoteLog }) => sum + remoteLog.range.sizeBytes, 0),
    state:
      choice !== undefined && partitions.every(({ remoteLog }) => remoteLog.inPlace === choice)
        ? choice
        : 'left',
  }
}

export function inPlaceTopics({ topics }: ClusterImage): InPlaceTopic[] {
  return [...topics.values()].flatMap((topic) => inPlaceHistoryOf(topic) ?? [])
}

export function decideInPlaceChange(
  context: DecisionContext,
  change: InPlaceChange,
): Decision<MetadataChangeResponse> {
  return decisionOf(
    context,
    change.type === 'choose' ? choose(context, change) : finish(context.image, change),
  )
}

/** Whether the partition has objects, and no running restore is downloading them. */
function isInPlace(partition: PartitionImage): partition is InPlacePartition {
  const { remoteLog } = partition
  return Boolean(remoteLog?.range.manifest) && remoteLog?.source?.download !== true
}

function choose(
  context: DecisionContext,
  { topic: name, download }: Extract<InPlaceChange, { readonly type: 'choose' }>,
): MetadataRecord[] {
  const topic = topicNamed(context.image, name)
  if (isTiered(topic.configs))
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} is tiered, so its older records belong in the object store. To have them on disk, restore it with --download.`,
    )
  const inPlace = download ? 'downloading' : 'kept'
  const changed = topic.partitions.filter(isInPlace).filter(({ remoteLog }) => remoteLog.inPlace !== inPlace)
  return changed.map(
    ({ partition, remoteLog }): MetadataRecord => ({
      type: 'remote-log-changed',
      topicId: topic.topicId,
      partition,
      remoteLog: { ...remoteLog, version: remoteLog.version + 1, inPlace },
    }),
  )
}

/**
 * Drops the objects of the partitions whose download has finished. Only the current leader's report counts, because only that leader knows
 * what its replicas have. A replica that joins later copies the whole log from it.
 */
function finish(
  image: ClusterImage,
  { partitions }: Extract<InPlaceChange, { readonly type: 'finish' }>,
): MetadataRecord[] {
  const seen = new Set<PartitionImage>()
  return partitions.flatMap(({ topicId, partition, leaderEpoch }): MetadataRecord[] => {
    const topic = image.topics.get(topicId)
    const current = topic?.partitions[partition]
    if (topic === undefined || isTiered(topic.configs) || current?.leaderEpoch !== leaderEpoch) return []
    if (!isInPlace(current) || seen.has(current)) return []
    seen.add(current)
    const { inPlace, ...remoteLog } = current.remoteLog
    if (inPlace !== 'downloading' || remoteLog.source !== null) return []
    const emptied = {
      ...remoteLog,
      version: remoteLog.version + 1,
      range: emptyRange(remoteLog.range.startOffset),
    }
    return [{ type: 'remote-log-changed', topicId, partition, remoteLog: emptied }]
  })
}
