// Remembers which of this broker's replicas have held letters (dead letters or their replays), which may be copies of erased records. The
// files of a deleted or moved replica stay for a while, and nothing on the disk tells them from those of other topics. The status of an
// erasure uses this list to look for such files.
import { changedKeys } from '../../base/layered-map.ts'
import {
  type ClusterImage,
  EMPTY_IMAGE,
  hostsPartition,
  partitionOf,
} from '../../core/metadata/cluster-image.ts'
import { type NodeId, partitionKey, type TopicPartition } from '../../model/ids.ts'
import { hasWorkerTopicPrefix } from '../../model/topic-name.ts'

/** Beyond this number the oldest former replicas are forgotten, since their files are the first to be deleted. */
const FORMER_REPLICAS_MAX = 10_000

export interface LetterPartition extends TopicPartition {
  readonly topic: string
}

export class LetterReplicas {
  readonly #current = new Map<string, LetterPartition>()
  readonly #former = new Map<string, LetterPartition>()
  #image = EMPTY_IMAGE

  /** The replicas with letters that this broker no longer hosts. */
  get former(): readonly LetterPartition[] {
    return [...this.#former.values()]
  }

  add(replica: LetterPartition): void {
    this.#current.set(keyOf(replica), replica)
  }

  /** Call when a former replica has no files left. */
  forget(replica: LetterPartition): void {
    this.#former.delete(keyOf(replica))
  }

  /**
   * Notes which replicas have left. It also adds those of topics with a default name for letters, because such a topic may be deleted
   * before the cleaner has seen it.
   */
  onImage(image: ClusterImage, nodeId: NodeId): void {
    const isHosted = (replica: TopicPartition): boolean => {
      const partition = partitionOf(image, replica)
      return !!partition && hostsPartition(image, partition, nodeId)
    }
    const before = this.#image
    this.#image = image
    const topicIds =
      before.standbys === image.standbys ? changedKeys(before.topics, image.topics) : image.topics.keys()
    for (const topicId of topicIds) {
      const { name = '', partitions = [] } = image.topics.get(topicId) ?? {}
      for (const partition of hasWorkerTopicPrefix(name) ? partitions : [])
        if (hostsPartition(image, partition, nodeId))
          this.add({ topicId, partition: partition.partition, topic: name })
    }
    for (const [key, replica] of this.#current) {
      if (isHosted(replica)) continue
      this.#current.delete(key)
      this.#former.set(key, replica)
    }
    for (const [key, replica] of this.#former) {
      if (isHosted(replica)) this.add(replica)
      if (this.#current.has(key) || this.#former.size > FORMER_REPLICAS_MAX) this.#former.delete(key)
    }
  }
}

function keyOf({ topicId, partition }: TopicPartition): string {
  return partitionKey(topicId, partition)
}
