// Loads from the object store what a broker's replicas need to start or rebuild their logs: leader epochs, the state of producers, and the
// batches of a restore. A `range` is the offsets of a partition that are in the store. Its `manifest` lists their objects, and is null if
// there are none.

import { concatBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { AbortedBatches } from '../../../core/log/aborted-transactions.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import type { ClusterImage } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  isControl,
  leaderEpochOf,
  maxTimestampOf,
  nextOffsetOf,
  producerIdOf,
  withProducer,
} from '../../../formats/record/batch-format.ts'
import { emptyBatch, neutralMarker } from '../../../formats/record/special-batches.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { decodeProducerState } from '../../../io/object-storage/log/producer-tracker.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import type { LocalStart } from '../../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../../io/storage/partition-log/partition-log.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { isInternalTopicName } from '../../../model/topic-name.ts'
import { partitionObjectsOf, type RemoteReadContext } from './object-stores.ts'

/** Each download holds a few MiB outside the reader's cache, and a restore can start thousands at once. */
const CONCURRENT_DOWNLOADS_MAX = 4

/** What a replica takes from the objects of its partition. Calls fail with REMOTE_STORAGE_UNAVAILABLE or REMOTE_OBJECT_DAMAGED. */
export interface PartitionHistory {
  epochs(range: RemoteRange): Promise<readonly EpochEntry[]>
  /**
   * Where a replica can start its local log, with the leader epochs and the state of producers there. That is the first end of an object at
   * or after the offset, which must be above the start of the range and not above its end.
   */
  localStartFrom(range: RemoteRange, offset: Offset): Promise<LocalStart>
  /** Resolves once the log may be emptied, in order to start after the objects. */
  beforeDiscard(log: PartitionLog): Promise<void>
  /** Buffers of whole batches, from the one that contains the offset to the end of the range. The caller owns them. */
  download(range: RemoteRange, fromOffset: Offset): AsyncIterable<Uint8Array>
}

export class RemoteHistory {
  readonly #context: RemoteReadContext
  readonly #beforeDiscard: PartitionHistory['beforeDiscard']
  readonly #downloads = new DownloadSlots()
  /** Internal topics have download slots of their own, so that groups and timers do not wait for a large topic. */
  readonly #internalDownloads = new DownloadSlots()

  /** @param beforeDiscard rejects while a replica that has fallen behind the objects may not empty its log to start after them */
  constructor(context: RemoteReadContext, beforeDiscard: PartitionHistory['beforeDiscard']) {
    this.#context = context
    this.#beforeDiscard = beforeDiscard
  }

  /** The loaders for one partition. Each takes a `range` of its remote log. */
  of(image: ClusterImage, { topicId, partition }: TopicPartition): PartitionHistory {
    const { environment, stores, reader, onDamage } = this.#context
    const { cpu } = environment
    const objects = partitionObjectsOf(stores, image, topicId, partition)
    const directory = partitionDirectory(image.clusterId!, topicId, partition)
    const isInternal = isInternalTopicName(image.topics.get(topicId)?.name ?? '')
    const slots = isInternal ? this.#internalDownloads : this.#downloads
    // If a load meets a missing or corrupt object, `onDamage` has the objects at that offset checked, and the load still fails.
    const reporting = <Result>(offset: Offset, load: Promise<Result>): Promise<Result> =>
      load.catch((error: unknown) => {
        if (isDamage(error)) onDamage({ topicId, partition }, offset)
        throw error
      })
    return {
      beforeDiscard: this.#beforeDiscard,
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

/** The objects of one partition in a backup. */
interface StoredRange {
  readonly reader: RemoteLogReader
  readonly objects: PartitionObjects
  readonly range: RemoteRange
  readonly cpu: ChecksumsAndCodecs
  /**
   * Replaces transaction markers by empty batches, instead of by neutral markers, which end no transaction. Set it for batches that enter
   * the log without an append. The log does not note the markers of such batches, so it might not hide them from consumers.
   */
  readonly withoutMarkers?: boolean
}

/**
 * Turns the batches in a backup's objects into those with which a replica of a restored partition fills its log. Each replica downloads for
 * itself, so every batch depends only on the stored one, and not on where a download started.
 * Yields runs of whole batches without gaps, which the caller owns, from the batch that contains `fromOffset` to the range's end. Offsets
 * and leader epochs are kept. As after a compaction, aborted batches are empty, and committed ones are plain. Producer ids are removed,
 * because the cluster into which a topic is restored may have given them to others (OBJ-24).
 */
export async function* restoredBatches(
  { reader, objects, range, cpu, withoutMarkers = false }: StoredRange,
  fromOffset: Offset = range.startOffset,
): AsyncGenerator<Uint8Array> {
  if (range.manifest === null || fromOffset >= range.endOffset) return
  for await (const read of reader.scan(objects, range, Math.max(fromOffset, range.startOffset))) {
    const aborted = new AbortedBatches(read.aborted)
    const batches: Uint8Array[] = []
    for (const part of read.batches)
      for (let at = 0; at < part.length; at += batchSizeOf(part, at))
        batches.push(
          resolveBatch(part.subarray(at, at + batchSizeOf(part, at)), aborted, cpu, withoutMarkers),
        )
    // A single batch would otherwise stay a view of the reader's cache.
    yield batches.length === 1 ? new Uint8Array(batches[0]!) : concatBytes(batches)
  }
}

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1, isTransactional: false } as const

function resolveBatch(
  batch: Uint8Array,
  aborted: AbortedBatches,
  cpu: ChecksumsAndCodecs,
  withoutMarkers: boolean,
): Uint8Array {
  const position = { baseOffset: baseOffsetOf(batch, 0), leaderEpoch: leaderEpochOf(batch, 0) }
  // A transaction marker becomes a neutral one, which ends no transaction. An empty batch in its place would count as consumer lag.
  if (isControl(batch, 0) && !withoutMarkers) return neutralMarker(position, maxTimestampOf(batch, 0), cpu)
  if (aborted.isHidden(batch, 0)) return emptyBatch({ ...position, nextOffset: nextOffsetOf(batch, 0) }, cpu)
  return producerIdOf(batch, 0) < 0 ? batch : withProducer(batch, { ...NO_PRODUCER, cpu })
}
