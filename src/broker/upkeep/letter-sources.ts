// A letter (a dead letter or its replay) is a copy of a record in another partition, its source. This file asks the leaders of the sources
// whether those records have been erased. An instance serves one round of the cleaner, or one status check: it asks for each partition's
// latest erasure marker once, and gives up on a broker after one request without a response.
import { type ClusterImage, partitionOf, type TopicImage } from '../../core/metadata/cluster-image.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { findErasures } from '../../formats/protocol/keys/erasure-apis.ts'
import {
  type CopyGroup,
  type ErasureQuery,
  type RecordCopy,
  searchErased,
  sourceName,
} from '../../formats/protocol/keys/erasure-queries.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, PartitionIndex, TopicId, TopicPartition } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import type { Peers } from '../cluster/peers.ts'

export type Source = Pick<RecordCopy['source'], 'topic' | 'partition'>

interface LetterSourcesOptions {
  readonly peers: Pick<Peers, 'toBroker'>
  readonly image: ClusterImage
  readonly timeoutMs: number
}

export class LetterSources {
  readonly #options: LetterSourcesOptions
  readonly #latestMarkers = new Map<string, Promise<string | null>>()
  readonly #silentBrokers = new Set<NodeId>()
  readonly #failedTopics = new Set<TopicId>()

  constructor(options: LetterSourcesOptions) {
    this.#options = options
  }

  /** A text that changes with every erasure in the source; null if it has no marker, or its leader did not respond. */
  latestMarker(source: Source): Promise<string | null> {
    const target = this.#indexedPartition(source)
    if (target === null) return Promise.resolve(null)
    const name = sourceName(source)
    const latest =
      this.#latestMarkers.get(name) ??
      this.#request(target, { keys: [], records: [] }).then((response) =>
        // An unclean election can give the offset of a lost marker to another one.
        response === null || response.latestMarker === null
          ? null
          : `${target.topicId}/${partitionOf(this.#options.image, target)!.leaderEpoch}/${response.latestMarker}`,
      )
    this.#latestMarkers.set(name, latest)
    return latest
  }

  /** Resolves to the copies whose source records are erased, or to null if the leader did not respond. */
  async findErased<Copy extends RecordCopy>(group: CopyGroup<Copy>): Promise<Copy[] | null> {
    const target = this.#indexedPartition(group)
    if (target === null) return []
    // The search is a generator without I/O. It yields each request for the source's leader, and is resumed with the response.
    const copies = group.copies.filter(({ source }) => (source.topicId ?? target.topicId) === target.topicId)
    const search = searchErased({ ...group, copies })
    let step = search.next()
    while (!step.done) {
      const response = await this.#request(target, step.value)
      if (response === null) return null
      step = search.next(response)
    }
    return step.value
  }

  /** Whether a partition of the topic has left a request without a result, also for lack of a leader. */
  hasFailed(topicId: TopicId): boolean {
    return this.#failedTopics.has(topicId)
  }

  /** null for a topic without a key index. */
  partitionOfKey(name: string, key: Uint8Array): PartitionIndex | null {
    const count = this.partitionsCountOf(name)
    return count === 0 ? null : partitionForKey(key, count)
  }

  /** 0 for a topic without a key index. */
  partitionsCountOf(name: string): number {
    return this.#indexedTopic(name)?.partitions.length ?? 0
  }

  #indexedTopic(name: string): TopicImage | null {
    const { topics, topicIds } = this.#options.image
    const topic = topics.get(topicIds.get(name) ?? '')
    return topic !== undefined && hasKeyIndex(topic.configs) ? topic : null
  }

  #indexedPartition({ topic: name, partition }: Source): TopicPartition | null {
    const topic = this.#indexedTopic(name)
    return topic !== null && partition < topic.partitions.length
      ? { topicId: topic.topicId, partition }
      : null
  }

  async #request(
    target: TopicPartition,
    query: ErasureQuery,
  ): Promise<ResponseOf<typeof findErasures> | null> {
    const { peers, image, timeoutMs } = this.#options
    const { leader } = partitionOf(image, target)!
    if (leader === null || this.#silentBrokers.has(leader)) {
      this.#failedTopics.add(target.topicId)
      return null
    }
    try {
      const request = { ...target, currentLeaderEpoch: -1, ...query }
      return (await peers.toBroker(leader, findErasures, request, { timeoutMs })).body
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      this.#failedTopics.add(target.topicId)
      if (thrown.code === 'REQUEST_TIMED_OUT' || thrown.code === 'CONNECTION_FAILED')
        this.#silentBrokers.add(leader)
      return null
    }
  }
}
