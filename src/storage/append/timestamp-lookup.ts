// Finds offsets by timestamp, for ListOffsets.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { baseOffsetOf, baseTimestampOf } from '../../record/batch-format.ts'
import { decompressStoredBatch } from '../../record/batch-validation.ts'
import { RecordCursor } from '../../record/record-cursor.ts'
import { readRange } from '../files/file-io.ts'
import { type ScannedBatch, scanBatches } from '../segment/batch-scan.ts'
import type { LogSegment, LogSegments, SegmentView } from '../segment/log-segment.ts'
import type { OffsetPosition } from '../segment/offset-index.ts'

export interface TimestampAndOffset {
  readonly offset: Offset
  readonly timestampMs: number
}

export interface TimestampSearch {
  readonly timestampMs: number
  /** The exclusive upper bound of the search; a batch that extends beyond it is ignored. */
  readonly endOffset: Offset
}

/** `startOffset` is the log start offset: records below it are ignored, even if their segment or batch still exists. */
type BoundedTimestampSearch = TimestampSearch & { readonly startOffset: Offset }

/**
 * For a batch that cannot be decompressed, returns its first offset and base timestamp, which may be earlier than requested.
 * @param onCorrupt called with a corrupt segment before the search fails.
 * @returns null if no record below the end offset matches.
 * @throws VltavaError CORRUPT_MESSAGE
 */
export async function findTimestamp(
  segments: LogSegments,
  search: BoundedTimestampSearch,
  onCorrupt: (segment: LogSegment) => Promise<unknown>,
): Promise<TimestampAndOffset | null> {
  for (const segment of [...segments.all]) {
    if (segment.baseOffset >= search.endOffset) return null
    try {
      const found = await segment.use((open) => findInSegment(open, search, segments.context.cpu))
      if (found !== null) return found
    } catch (error) {
      if (error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE') await onCorrupt(segment)
      throw error
    }
  }
  return null
}

async function findInSegment(
  open: SegmentView,
  search: BoundedTimestampSearch,
  cpu: ChecksumsAndCodecs,
): Promise<TimestampAndOffset | null> {
  if (open.maxTimestampMs < search.timestampMs) return null
  const start = open.offsetIndex.floor(open.timeIndex.searchStartOffset(search.timestampMs))
  let batch = await findBatch(open, { ...start, ...search, offset: start.offset })
  if (batch === 'index-wrong') {
    await open.dropOffsetIndex()
    batch = await findBatch(open, { position: 0, offset: open.baseOffset, ...search })
  }
  if (batch === null || batch === 'index-wrong') return null
  const { position, sizeBytes } = batch
  const bytes = await readRange(open.handle, { position, endPosition: position + sizeBytes })
  // The matching records of this batch may all be below the log start offset; then continue after it.
  return (
    firstMatchingRecord(bytes, search, cpu) ??
    findInSegment(open, { ...search, startOffset: batch.nextOffset }, cpu)
  )
}

async function findBatch(
  open: SegmentView,
  search: BoundedTimestampSearch & OffsetPosition,
): Promise<ScannedBatch | 'index-wrong' | null> {
  let found: ScannedBatch | null = null
  const { end, corruption } = await scanBatches({
    handle: open.handle,
    start: { position: search.position, offset: search.offset, leaderEpoch: -1 },
    endPosition: open.sizeBytes,
    readsWholeBatches: false,
    visit(batch) {
      if (batch.nextOffset > search.endOffset) return 'stop'
      if (batch.maxTimestampMs < search.timestampMs || batch.nextOffset <= search.startOffset)
        return undefined
      found = batch
      return 'stop'
    },
  })
  if (corruption === null) return found
  if (end.position === search.position && search.position > 0) return 'index-wrong'
  throw new VltavaError(
    'CORRUPT_MESSAGE',
    `${open.path} holds no batch of offset ${end.offset} at position ${end.position}: ${corruption}.`,
  )
}

export function firstMatchingRecord(
  bytes: Uint8Array,
  search: BoundedTimestampSearch,
  cpu: ChecksumsAndCodecs,
): TimestampAndOffset | null {
  const decompressed = decompressStoredBatch(bytes, cpu)
  if (!(decompressed instanceof VltavaError)) {
    const cursor = new RecordCursor(bytes, decompressed)
    while (cursor.next()) {
      if (cursor.timestampMs >= search.timestampMs && cursor.offset >= search.startOffset) {
        return { offset: cursor.offset, timestampMs: cursor.timestampMs }
      }
    }
    if (baseOffsetOf(bytes, 0) < search.startOffset) return null
  }
  const offset = Math.max(baseOffsetOf(bytes, 0), search.startOffset)
  return { offset, timestampMs: baseTimestampOf(bytes, 0) }
}
