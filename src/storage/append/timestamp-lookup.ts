// Finds the first record with a timestamp or a later one (ListOffsets).

import type { Cpu } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { baseOffsetOf, baseTimestampOf } from '../../record/batch-format.ts'
import { expandStored } from '../../record/batch-validation.ts'
import { RecordCursor } from '../../record/record-cursor.ts'
import { readRange } from '../files/file-io.ts'
import { type ScannedBatch, scanBatches } from '../segment/batch-scan.ts'
import type { LogSegment, LogSegments, SegmentView } from '../segment/log-segment.ts'

export interface TimestampAndOffset {
  readonly offset: Offset
  readonly timestampMs: number
}

export interface TimestampSearch {
  /** Milliseconds since 1970. */
  readonly timestampMs: number
  /** Exclusive: a batch that reaches beyond it does not count. */
  readonly endOffset: Offset
}

/** `startOffset` is the log start: records before it are deleted, even if their segment or batch is still there. */
type KeptSearch = TimestampSearch & { readonly startOffset: Offset }

/**
 * The first record with this timestamp or a later one. The first record of a batch that does not expand stands for all of it,
 * with its own timestamp, which may be earlier.
 * @param noteDamage called with a segment that turns out to be damaged, before the search fails.
 * @returns null when no record below the end offset is that late.
 * @throws VltavaError CORRUPT_MESSAGE
 */
export async function findTimestamp(
  segments: LogSegments,
  search: KeptSearch,
  noteDamage: (segment: LogSegment) => Promise<unknown>,
): Promise<TimestampAndOffset | null> {
  for (const segment of [...segments.all]) {
    if (segment.baseOffset >= search.endOffset) return null
    try {
      const found = await segment.use((open) => findInSegment(open, search, segments.context.cpu))
      if (found !== null) return found
    } catch (error) {
      if (error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE') await noteDamage(segment)
      throw error
    }
  }
  return null
}

async function findInSegment(
  open: SegmentView,
  search: KeptSearch,
  cpu: Cpu,
): Promise<TimestampAndOffset | null> {
  if (open.maxTimestampMs < search.timestampMs) return null
  const start = open.offsetIndex.floor(open.timeIndex.searchStart(search.timestampMs))
  let batch = await findBatch(open, { ...start, ...search, offset: start.offset })
  if (batch === 'index-wrong') {
    await open.dropOffsetIndex()
    batch = await findBatch(open, { position: 0, offset: open.baseOffset, ...search })
  }
  if (batch === null || batch === 'index-wrong') return null
  const { position, sizeBytes } = batch
  const bytes = await readRange(open.handle, { position, endPosition: position + sizeBytes })
  // The latest record of the batch may be deleted.
  return (
    firstRecord(bytes, search, cpu) ?? findInSegment(open, { ...search, startOffset: batch.nextOffset }, cpu)
  )
}

/** The first batch from a position on that may hold such a record. */
async function findBatch(
  open: SegmentView,
  search: KeptSearch & { readonly position: number; readonly offset: Offset },
): Promise<ScannedBatch | 'index-wrong' | null> {
  let found: ScannedBatch | null = null
  const { end, damage } = await scanBatches({
    handle: open.handle,
    start: { position: search.position, offset: search.offset, leaderEpoch: -1 },
    endPosition: open.sizeBytes,
    wholeBatches: false,
    visit(batch) {
      if (batch.nextOffset > search.endOffset) return 'stop'
      if (batch.maxTimestampMs < search.timestampMs || batch.nextOffset <= search.startOffset)
        return undefined
      found = batch
      return 'stop'
    },
  })
  if (damage === null) return found
  if (end.position === search.position && search.position > 0) return 'index-wrong'
  throw new VltavaError(
    'CORRUPT_MESSAGE',
    `${open.path} holds no batch of offset ${end.offset} at position ${end.position}: ${damage}.`,
  )
}

function firstRecord(bytes: Uint8Array, search: KeptSearch, cpu: Cpu): TimestampAndOffset | null {
  const expanded = expandStored(bytes, cpu)
  if (!(expanded instanceof VltavaError)) {
    const cursor = new RecordCursor(bytes, expanded)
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
