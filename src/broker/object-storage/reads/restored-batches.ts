// Turns the batches in a backup's objects into those with which a replica of a restored partition fills its log. Each replica downloads for
// itself, so every batch depends only on the stored one, and not on where a download started.
import { concatBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { AbortedBatches } from '../../../core/log/aborted-transactions.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  isControl,
  leaderEpochOf,
  maxTimestampOf,
  nextOffsetOf,
  producerIdOf,
} from '../../../formats/record/batch-format.ts'
import { withProducer } from '../../../formats/record/batch-rewrite.ts'
import { emptyBatch } from '../../../formats/record/empty-batch.ts'
import { neutralMarker } from '../../../formats/record/transaction-marker.ts'
import type { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import type { RemoteLogReader } from '../../../io/object-storage/log/remote-log-reader.ts'
import type { Offset } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1, isTransactional: false } as const

export interface RestoredBatchesOptions {
  readonly reader: Pick<RemoteLogReader, 'scan'>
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
 * Yields runs of whole batches without gaps, which the caller owns, from the batch that contains `fromOffset` to the range's end.
 * Offsets and leader epochs are kept. As after a compaction, aborted batches are empty, and committed ones are plain.
 * Producer ids are removed, because the cluster into which a topic is restored may have given them to others (OBJ-24).
 */
export async function* restoredBatches(
  { reader, objects, range, cpu, withoutMarkers = false }: RestoredBatchesOptions,
  fromOffset: Offset = range.startOffset,
): AsyncGenerator<Uint8Array> {
  if (range.manifest === null || fromOffset >= range.endOffset) return
  for await (const read of reader.scan(objects, range, Math.max(fromOffset, range.startOffset))) {
    const aborted = new AbortedBatches(read.aborted)
    const batches: Uint8Array[] = []
    for (const part of read.batches)
      for (let at = 0; at < part.length; at += batchSizeOf(part, at))
        batches.push(
          resolveBatch(part.subarray(at, at + batchSizeOf(part, at)), aborted, { cpu, withoutMarkers }),
        )
    // A single batch would otherwise stay a view of the reader's cache.
    yield batches.length === 1 ? new Uint8Array(batches[0]!) : concatBytes(batches)
  }
}

function resolveBatch(
  batch: Uint8Array,
  aborted: AbortedBatches,
  { cpu, withoutMarkers }: Pick<RestoredBatchesOptions, 'cpu' | 'withoutMarkers'>,
): Uint8Array {
  const position = { baseOffset: baseOffsetOf(batch, 0), leaderEpoch: leaderEpochOf(batch, 0) }
  // A transaction marker becomes a neutral one, which ends no transaction. An empty batch in its place would count as consumer lag.
  if (isControl(batch, 0) && !withoutMarkers) return neutralMarker(position, maxTimestampOf(batch, 0), cpu)
  if (aborted.isHidden(batch, 0)) return emptyBatch({ ...position, nextOffset: nextOffsetOf(batch, 0) }, cpu)
  return producerIdOf(batch, 0) < 0 ? batch : withProducer(batch, { ...NO_PRODUCER, cpu })
}
