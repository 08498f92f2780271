// Where Kafka's compaction leaves a gap, ours leaves an empty batch, and a read can end with those: at the end of a segment, or
// before a batch that does not fit. kafkajs advances by records alone, so it would repeat that fetch for ever. Kafka's clients
// therefore get the batches after the empty ones, which looks like a gap to them.
import { andThen } from '../../base/async/maybe-async.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { batchSizeOf, HEADER_BYTES, leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import { neutralMarker } from '../../formats/record/transaction-marker.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import type { Offset } from '../../model/ids.ts'
import { HIDDEN_SCAN_MAX_BYTES } from '../partition/hidden-offsets.ts'
import { type ReadRequest, type ReadResult, type Replica, requireSameLog } from '../partition/replica-read.ts'
import { dataResult, type PartitionData } from './partition-data.ts'

type Request = Omit<ReadRequest, 'endOffset'>

/** Like `Replica.read`, but the result has nothing but empty batches only if no record follows within the scan limit. */
export function readSkippingEmptyBatches(
  replica: Replica,
  request: Request,
): ReadResult | Promise<ReadResult> {
  const skipIfEmpty = (read: ReadResult): ReadResult | Promise<ReadResult> => {
    const { endOffset, isWholeRead } = leadingEmptyBatches(read, request.offset)
    const lastOffset = read.bounds[request.isolation] - 1
    if (!isWholeRead || endOffset > lastOffset) return read
    return readAfterEmptyBatches(replica, { ...request, offset: endOffset }, lastOffset)
  }
  const first = replica.read(request)
  return andThen(first, skipIfEmpty)
}

/**
 * Scans past the empty batches, and reads from there. The client's limit may fit only one batch, so the scan reads `READ_MIN_BYTES` at a
 * time, which a fetch reserves for any file read.
 */
async function readAfterEmptyBatches(
  replica: Replica,
  request: Request,
  lastOffset: Offset,
): Promise<ReadResult> {
  const { truncations } = replica
  const { isolation } = request
  let { offset } = request
  for (let scannedBytes = 0; scannedBytes < HIDDEN_SCAN_MAX_BYTES; scannedBytes += READ_MIN_BYTES) {
    const read = await replica.read({ offset, isolation, maxBytes: READ_MIN_BYTES, atLeastOneBatch: false })
    requireSameLog(replica, { truncations })
    const { endOffset, isWholeRead } = leadingEmptyBatches(read, offset)
    offset = endOffset
    if (!isWholeRead) break
  }
  // If no record follows, the last empty batch takes the position of other clients to the end of the log (TX-21).
  return replica.read({ ...request, offset: Math.min(offset, lastOffset) })
}

/**
 * The response to a read of nothing but empty batches; null for any other read. A read_committed client gets a made-up transaction marker
 * at their last offset, which moves kafkajs on. Only such a client is known to hide markers: kafka-python 2.0 would deliver one as a
 * record. Other clients get the last empty batch. At the end of the log it does not count for `minBytes`, so that a repeated fetch waits.
 */
export function resultOfEmptyBatches(
  read: ReadResult,
  isolation: Request['isolation'],
  cpu: ChecksumsAndCodecs,
): PartitionData | null {
  const { endOffset, isWholeRead } = leadingEmptyBatches(read, 0)
  if (!isWholeRead) return null
  const last = read.batches.findLast(({ length }) => length > 0)!.subarray(-HEADER_BYTES)
  if (isolation === 'lastStableOffset') {
    const position = { baseOffset: endOffset - 1, leaderEpoch: leaderEpochOf(last, 0) }
    return dataResult({ ...read, batches: [neutralMarker(position, 0, cpu)] })
  }
  const result = dataResult({ ...read, batches: [last] })
  return endOffset < read.bounds[isolation] ? result : { ...result, storedBytes: 0, mustCompleteNow: false }
}

/** Where the empty batches at the start of a read end. `isWholeRead` is true if there are some, and the read has no other batch. */
function leadingEmptyBatches(
  { batches }: ReadResult,
  fromOffset: Offset,
): { readonly endOffset: Offset; readonly isWholeRead: boolean } {
  let endOffset = fromOffset
  for (const part of batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      if (!isEmptyBatch(part, at)) return { endOffset, isWholeRead: false }
      endOffset = nextOffsetOf(part, at)
    }
  return { endOffset, isWholeRead: endOffset > fromOffset }
}
