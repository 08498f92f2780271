// Where Kafka's compaction leaves a gap, ours leaves an empty batch, and a read can end with those: at the end of a segment, or
// before a batch that does not fit. kafkajs advances by records alone, so it would repeat that fetch for ever. Kafka's clients
// therefore get the batches after the empty ones, which looks like a gap to them.
import type { Offset } from '../../model/ids.ts'
import { batchSizeOf, nextOffsetOf } from '../../record/batch-format.ts'
import { isEmptyBatch } from '../../record/empty-batch.ts'
import { READ_MIN_BYTES } from '../../storage/segment/segment-reader.ts'
import { HIDDEN_SCAN_MAX_BYTES } from '../partition/hidden-offsets.ts'
import { type ReadRequest, type ReadResult, type Replica, requireSameLog } from '../partition/replica-read.ts'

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
  return first instanceof Promise ? first.then(skipIfEmpty) : skipIfEmpty(first)
}

/** The scan has its own read size, which a fetch reserves for any file read. The client's limit may fit only one batch. */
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
