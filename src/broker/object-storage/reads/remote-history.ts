import type { ClusterImage } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { decodeProducerState } from '../../../io/object-storage/log/producer-tracker.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import { isInternalTopicName } from '../../../model/topic-name.ts'
import type { BrokerEnvironment } from '../../common/broker-environment.ts'
import type { ObjectStores } from './object-stores.ts'
import type { PartitionHistory } from './partition-history.ts'
import { partitionObjectsOf } from './partition-objects-of.ts'
import { restoredBatches } from './restored-batches.ts'

/** Each download holds a few MiB outside the reader's cache, and a restore can start thousands at once. */
const CONCURRENT_DOWNLOADS_MAX = 4

export interface RemoteHistoryOptions {
  readonly environment: Pick<BrokerEnvironment, 'cpu'>
  readonly stores: Pick<ObjectStores, 'own' | 'open'>
  readonly reader: RemoteLogReader
  /** Rejects if a replica that has fallen behind the objects may not yet empty its log, in order to start after them. */
  readonly beforeDiscard: PartitionHistory['beforeDiscard']
  readonly onDamage: (target: TopicPartition, offset: Offset) => void
}

/**
 * Loads from the object store what a broker's replicas need to start or rebuild their logs: leader epochs, the state of producers, and the
 * batches of a restore.
 */
export class RemoteHistory {
  readonly #options: RemoteHistoryOptions
  readonly #downloads = new DownloadSlots()
  /** Internal topics have download slots of their own, so that groups and timers do not wait for a large topic. */
  readonly #internalDownloads = new DownloadSlots()

  constructor(options: RemoteHistoryOptions) {
    this.#options = options
  }

  /**
   * The loaders for one partition. Each takes a `range` of its remote log. `localStartFrom` finds the first end of an object at or after
   * the offset, and returns what a local log needs in order to start there.
   */
  of(image: ClusterImage, { topicId, partition }: TopicPartition): PartitionHistory {
    const { environment, stores, reader, beforeDiscard, onDamage } = this.#options
    const { cpu } = environment
    const objects = partitionObjectsOf(stores, image, topicId, partition)
    const directory = partitionDirectory(image.clusterId!, topicId, partition)
    const isInternal = isInternalTopicName(image.topics.get(topicId)?.name ?? '')
    const slots = isInternal ? this.#internalDownloads : this.#downloads
    const reporting = <Result>(offset: Offset, load: Promise<Result>): Promise<Result> =>
      load.catch((error: unknown) => {
        if (isDamage(error)) onDamage({ topicId, partition }, offset)
        throw error
      })
    return {
      beforeDiscard,
      epochs: (range) => reporting(range.startOffset, reader.epochs(objects, range)),
      async localStartFrom(range, offset) {
        const epochs = await reporting(offset - 1, reader.epochs(objects, range))
        const object = await reporting(offset - 1, reader.objectAt(objects, range, offset - 1))
        const state = decodeProducerState(
          await reporting(offset - 1, reader.producerState(objects, object)),
          { cpu, directory },
        )
        return { offset: object.endOffset, epochs, producerSnapshot: state?.snapshot ?? null }
      },
      download: (range, fromOffset) =>
        slots.run(restoredBatches({ reader, objects, range, cpu }, fromOffset)),
    }
  }
}

class DownloadSlots {
  #freeCount = CONCURRENT_DOWNLOADS_MAX
  readonly #waiting: (() => void)[] = []

  async *run(download: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    if (this.#freeCount > 0) this.#freeCount--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      yield* download
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#freeCount++
      else next()
    }
  }
}
