// Counts the offsets that carry no record for a consumer: transaction markers, aborted records, and what compaction left of them.
// No index has their number, so the batches are read, within a budget. Offsets that were not read count as records.

import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { type ConsumerBound, hasOnlyRemoteFrom, type ReadRequest, type Replica } from './replica-read.ts'

/** The most that one request reads of a partition to get past hidden offsets. */
export const HIDDEN_SCAN_MAX_BYTES = 16 * 1024 * 1024
/** Most scans need only a marker or one batch. Each read costs at least this much of the budget. */
export const FIRST_READ_BYTES = 4 * 1024
/** A scan's reads stay below the size at which a read takes a pooled buffer and starts a read-ahead. */
export const HIDDEN_READ_MAX_BYTES = 32 * 1024

export interface HiddenScan extends Pick<ReadRequest, 'waitsForStore'> {
  readonly isolation: ConsumerBound
  readonly fromOffset: Offset
  readonly endOffset: Offset
  readonly maxBytes: number
  /** A smaller budget that replaces `maxBytes` once the scan has met a record that a consumer gets. Default: `maxBytes`. */
  readonly maxBytesWithRecord?: number
  /** Whether the offsets of erased records count too. */
  readonly countsErased?: boolean
}

export interface HiddenOffsets {
  readonly count: number
  /** The end of the run of hidden offsets that begins at `fromOffset`, as far as it was read. */
  readonly runEndOffset: Offset
  readonly readBytes: number
}

/** Runs scans one after the other. No budget covers their memory, and a request can ask for one in thousands of partitions. */
export class ScanQueue {
  #last: Promise<unknown> = Promise.resolve()

  run<Result>(scan: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(scan)
    this.#last = result.catch(() => {})
    return result
  }
}

/**
 * False if no scan is needed: every aborted record precedes a marker, and the last marker lies before the offset. The markers of records
 * that are only in the object store are unknown, so those records are scanned.
 */
export function mayHideOffsetsFrom({ log }: Pick<Replica, 'log'>, offset: Offset): boolean {
  return offset <= log.transactions.lastMarkerOffset || hasOnlyRemoteFrom(log, offset)
}

/** Whether erased records may have left gaps from the offset on. Without compaction, only erasures and accepted losses leave gaps. */
export function mayHaveErasedFrom({ log }: Pick<Replica, 'log'>, offset: Offset): boolean {
  return offset < log.compaction.compactedBelow && !log.compaction.isEnabled
}

/**
 * Counts the hidden offsets from `fromOffset` to `endOffset`, as far as the budget lasts.
 * @throws VltavaError as `Replica.read` does
 */
export async function scanHiddenOffsets(replica: Replica, scan: HiddenScan): Promise<HiddenOffsets> {
  const { isolation, fromOffset, endOffset, waitsForStore, maxBytesWithRecord = scan.maxBytes } = scan
  const found = { count: 0, runEndOffset: fromOffset, readBytes: 0 }
  let offset = fromOffset
  const mayHaveErased = (): boolean => scan.countsErased === true && mayHaveErasedFrom(replica, offset)
  while (offset < endOffset && (mayHideOffsetsFrom(replica, offset) || mayHaveErased())) {
    if (found.readBytes >= (offset > found.runEndOffset ? maxBytesWithRecord : scan.maxBytes)) break
    // The next role may have truncated the log below this one's bounds.
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const maxBytes = offset === fromOffset ? FIRST_READ_BYTES : HIDDEN_READ_MAX_BYTES
    const read = await replica.read({ offset, isolation, maxBytes, atLeastOneBatch: true, waitsForStore })
    if (read.batches.length === 0) break
    found.readBytes += Math.max(
      FIRST_READ_BYTES,
      read.batches.reduce((sum, part) => sum + part.length, 0),
    )
    const aborted = new AbortedBatches(read.aborted)
    for (const part of read.batches)
      for (let at = 0; at < part.length && offset < endOffset; at += batchSizeOf(part, at)) {
        const nextOffset = Math.min(nextOffsetOf(part, at), endOffset)
        if (aborted.isHidden(part, at)) {
          found.count += nextOffset - offset
          if (offset === found.runEndOffset) found.runEndOffset = nextOffset
        } else if (mayHaveErased())
          found.count += countMissing(
            replica,
            part.subarray(at, at + batchSizeOf(part, at)),
            offset,
            nextOffset,
          )
        offset = nextOffset
      }
  }
  return found
}

/** The offsets in a range of the batch that have no record. */
function countMissing({ log }: Replica, batch: Uint8Array, fromOffset: Offset, endOffset: Offset): number {
  const [baseOffset, nextOffset] = [baseOffsetOf(batch, 0), nextOffsetOf(batch, 0)]
  const missing = nextOffset - baseOffset - recordsCountOf(batch, 0)
  if (missing === 0 || (fromOffset === baseOffset && endOffset === nextOffset)) return missing
  const cursor = new RecordCursor(batch, decompressRecords(batch, log.files.segments.context.cpu))
  let count = endOffset - fromOffset
  while (cursor.next()) if (fromOffset <= cursor.offset && cursor.offset < endOffset) count--
  return count
}
