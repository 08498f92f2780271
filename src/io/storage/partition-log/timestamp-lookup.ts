// Finds offsets by timestamp, for ListOffsets. Skipped batches are verified too, because a corrupt timestamp could hide the match.
//
// A sealed segment has a *bound* that none of its timestamps exceeds. A search skips the segments whose bound is too early, and scans the
// others from where their time index points. If a whole segment has no match, its bound is lowered for later searches.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { baseOffsetOf, baseTimestampOf, isControl } from '../../../formats/record/batch-format.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { hasValidCrc, type ScanResult, scanBatches } from '../segment/batch-scan.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { LogSegment } from '../segment/segment.ts'
import type { OffsetPosition } from '../segment/segment-indexes.ts'
import { chooseReadStart } from '../segment/segment-reader.ts'
import type { LogContext } from './log-context.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'

export interface TimestampAndOffset {
  readonly offset: Offset
  readonly timestampMs: number
}

export interface TimestampSearch {
  readonly timestampMs: number
  /** Records below it are ignored. Default: the log start offset. */
  readonly startOffset?: Offset
  /** The exclusive upper bound of the search; a batch that extends beyond it is ignored. */
  readonly endOffset: Offset
}

/** `startOffset` is at least the log start offset, because the segment or batch of a deleted record may still exist. */
type BoundedTimestampSearch = TimestampSearch & { readonly startOffset: Offset }

interface SegmentSearch extends BoundedTimestampSearch {
  readonly cpu: ChecksumsAndCodecs
}

interface Outcome {
  readonly found: TimestampAndOffset | null
  /** No record that the search has passed has a later timestamp. It becomes the bound of a segment without a match. */
  readonly passedMaxMs: number
}

type SearchResult = Outcome & ScanResult

/** The time index usually leads to within a few batches of the match. */
const SCAN_CHUNK_BYTES = 64 * 1024
const WRONG_CHECKSUM = 'its checksum is wrong'

/**
 * Finds the first record whose timestamp is at least the requested one. For a batch that cannot be decompressed, it returns the first
 * offset and the base timestamp, which may be earlier than requested.
 * @returns null if no record below the end offset matches.
 * @throws VltavaError CORRUPT_MESSAGE if the match may be in a corrupt batch.
 */
export async function findTimestamp(
  { segments, segmentTimes, cpu }: LogContext,
  corruptionTracker: LogCorruptionTracker,
  search: BoundedTimestampSearch,
): Promise<TimestampAndOffset | null> {
  const { timestampMs, startOffset } = search
  const { generation, all } = segments
  await segmentTimes.load()
  // `generation` rises when segments are deleted, replaced or truncated. `countBefore` gives the number of leading segments whose bounds
  // are too early, from a cache that it rebuilds whenever `revision` changes.
  const revision = segments.generation + corruptionTracker.corruptRangeChangeCount
  const first = Math.max(segmentTimes.countBefore(timestampMs, revision), segments.floorIndex(startOffset))
  for (let i = first; i < all.length && all[i]!.baseOffset < search.endOffset; i++) {
    const segment = all[i]!
    const endOffset = Math.min(search.endOffset, segment.endOffset)
    if (endOffset <= startOffset || segment.timestampBoundMs < timestampMs) continue
    const isWhole = !segment.isActive && startOffset <= segment.baseOffset && endOffset === segment.endOffset
    const segmentSearch = { ...search, endOffset, cpu }
    const { found, passedMaxMs } = await findInSegment(segment, segmentSearch, corruptionTracker)
    if (found !== null) return found
    // A time index counts transaction markers too, so it cannot rule out a segment of old records that were committed recently.
    if (isWhole && generation === segments.generation) segmentTimes.lowerBound(segment, passedMaxMs)
  }
  return null
}

/** Records the corruption that it meets and searches once more, because the corrupt batches may be before the searched range. */
async function findInSegment(
  segment: LogSegment,
  search: SegmentSearch,
  tracker: LogCorruptionTracker,
): Promise<Outcome> {
  for (let isVerified = false; ; isVerified = true) {
    const result = await segment.use(async (open): Promise<Outcome | SearchResult> => {
      if (open.maxTimestampMs < search.timestampMs) return { found: null, passedMaxMs: open.maxTimestampMs }
      // All records below `skipped.offset` have at most `skipped.timestampMs`, which is earlier than the wanted time.
      const skipped = open.timeIndex.lastBefore(search.timestampMs)
      const startOffset = Math.max(search.startOffset, skipped.offset)
      const resume = tracker.positionAfterCorruption(segment, startOffset)
      const scanned = await scanFromIndex(open, { ...search, startOffset }, resume)
      return { ...scanned, passedMaxMs: Math.max(scanned.passedMaxMs, skipped.timestampMs) }
    })
    if (!('corruption' in result) || result.corruption === null) return result
    const { end, corruption } = result
    tracker.throwIfCorrupt(end.offset)
    if (isVerified)
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `${segment.path} holds no batch of offset ${end.offset} at position ${end.position}: ${corruption}.`,
      )
    await tracker.verifySegment(segment)
  }
}

/** @param resume the first valid batch after the last corrupt range below the start offset, if any. */
async function scanFromIndex(
  open: SegmentView,
  search: SegmentSearch,
  resume: OffsetPosition | null,
): Promise<SearchResult> {
  const start = chooseReadStart(open.offsetIndex.floor(search.startOffset), resume)
  const result = await scanFrom(open, search, start)
  const hasInvalidHeader = result.corruption !== null && result.corruption !== WRONG_CHECKSUM
  if (start.isTrusted || !hasInvalidHeader || result.end.position !== start.position) return result
  // The index entry does not point at a batch, so drop the offset index, and scan without it.
  await open.dropOffsetIndex()
  return scanFrom(open, search, resume ?? { position: 0, offset: open.baseOffset })
}

async function scanFrom(
  open: SegmentView,
  search: SegmentSearch,
  start: OffsetPosition,
): Promise<SearchResult> {
  const { timestampMs, startOffset, endOffset, cpu } = search
  const endPosition = open.sizeBytes
  let found: TimestampAndOffset | null = null
  let passedMaxMs = -1
  const { end, corruption } = await scanBatches({
    handle: open.handle,
    start: { ...start, leaderEpoch: -1 },
    endPosition,
    chunkBytes: SCAN_CHUNK_BYTES,
    readsWholeBatches: true,
    visit(batch) {
      if (!hasValidCrc(batch, cpu)) return { corruption: WRONG_CHECKSUM }
      if (batch.nextOffset > endOffset) return 'stop'
      if (!isControl(batch.bytes, batch.at))
        passedMaxMs = Math.max(passedMaxMs, Math.min(batch.maxTimestampMs, timestampMs - 1))
      if (batch.maxTimestampMs < timestampMs || batch.nextOffset <= startOffset) return undefined
      // The matching records of this batch may all be below the log start offset, or removed by compaction.
      found = firstMatchingRecord(batch.bytes.subarray(batch.at, batch.at + batch.sizeBytes), search, cpu)
      return found === null ? undefined : 'stop'
    },
  })
  if (end.offset >= endOffset) return { found, passedMaxMs, end, corruption: null }
  return { found, passedMaxMs, end, corruption: end.position < endPosition ? corruption : 'the file ends' }
}

/** A transaction's marker is no record. It has the time of the commit, which says nothing about the records after it. */
export function firstMatchingRecord(
  bytes: Uint8Array,
  search: BoundedTimestampSearch,
  cpu: ChecksumsAndCodecs,
): TimestampAndOffset | null {
  if (isControl(bytes, 0)) return null
  const decompressed = decompressStoredBatch(bytes, cpu)
  if (!(decompressed instanceof VltavaError)) {
    const cursor = new RecordCursor(bytes, decompressed)
    while (cursor.next()) {
      if (cursor.timestampMs >= search.timestampMs && cursor.offset >= search.startOffset) {
        return { offset: cursor.offset, timestampMs: cursor.timestampMs }
      }
    }
    return null
  }
  const offset = Math.max(baseOffsetOf(bytes, 0), search.startOffset)
  return { offset, timestampMs: baseTimestampOf(bytes, 0) }
}
