import { changedKeys } from '../../base/layered-map.ts'
import type { TopicCatalog, TopicInfo } from '../../core/groups/context.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { queueDeadLettersRefusal } from '../../core/metadata/settings/topic-rules.ts'
import { partitionKey, type TopicId, type TopicName } from '../../model/ids.ts'
import { generationOf } from '../../model/recovery.ts'

/** Looks up topics in one metadata image for the group coordinator, and caches the results. */
export class ImageCatalog implements TopicCatalog {
  /**
   * The topics that a restore of a single topic from a backup is about to create. A group gets its offsets in such a topic before the topic
   * exists, and must not take them for offsets in a deleted topic.
   */
  readonly restoring = new Map<TopicId, TopicName>()
  /** The number of forced recoveries in the history of the cluster. */
  readonly recoveryCount: number
  readonly #image: ClusterImage
  readonly #cache = new Map<TopicId, TopicInfo>()

  constructor(image: ClusterImage) {
    this.#image = image
    this.recoveryCount = generationOf(image.recovery?.recoveryId ?? null)
    // `topic` is null in the restore of a whole cluster. `stepCount` is the number of the restore's metadata batches that are committed.
    for (const { topic, status, stepCount } of image.restores.values())
      if (topic !== null && status === 'creating' && stepCount === 0)
        this.restoring.set(topic.topicId, topic.name)
  }

  byName(name: TopicName): TopicInfo | null {
    return this.byId(this.#image.topicIds.get(name) ?? '')
  }

  byId(topicId: TopicId): TopicInfo | null {
    const cached = this.#cache.get(topicId)
    if (cached !== undefined) return cached
    const { topics, brokers } = this.#image
    const topic = topics.get(topicId)
    if (topic === undefined) return null
    const partitions = topic.partitions.map(({ partition, replicas }) => ({
      key: partitionKey(topicId, partition),
      racks: replicas.flatMap((brokerId) => brokers.get(brokerId)?.rack ?? []),
    }))
    // `deadLettersRefusal` is why a queue may not write its dead letters to this topic; null if it may.
    const info = { topicId, name: topic.name, deadLettersRefusal: queueDeadLettersRefusal(topic), partitions }
    this.#cache.set(topicId, info)
    return info
  }

  /**
   * Whether a topic was created, deleted or given more partitions since `other`, or a topic is no longer among those that are `restoring`.
   */
  differsFrom(other: ImageCatalog): boolean {
    if ([...other.restoring.keys()].some((topicId) => !this.restoring.has(topicId))) return true
    const { topics } = other.#image
    return changedKeys(topics, this.#image.topics).some(
      (topicId) =>
        topics.get(topicId)?.partitions.length !== this.#image.topics.get(topicId)?.partitions.length,
    )
  }
}
