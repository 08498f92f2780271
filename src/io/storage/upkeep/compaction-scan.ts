// Reads the batches of sealed segments in small chunks, so that compaction never blocks the event loop or the disk for long.

import { AbortedBatches } from '../../../core/log/aborted-transactions.ts'
import { hasCompactableKey, keySlice } from '../../../core/log/compaction.ts'
import type { KeyMap } from '../../../core/log/key-map.ts'
import { isControl, isTransactional, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { RecordCursor } from '../../../formats/record/record-cursor.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  type BatchScanPosition,
  CorruptLogError,
  type ScannedBatch,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from '../segment/batch-scan.ts'
import type { LogSegment } from '../segment/log-segment.ts'

export interface AbortedRange {
  /** The index of aborted transactions starts with the log, so the outcome of batches that end before this offset is unknown. */
  readonly fromOffset: Offset
  readonly endOffset: Offset
  readonly batches: AbortedBatches
}

export interface CompactionScanContext {
  readonly validation: ValidationContext
  /** Awaited after each chunk, with its size, to throttle the compaction. */
  readonly pause: (bytes: number) => Promise<void>
  /** Throws if the segment has been removed from the log. */
  readonly throwIfAborted: (segment: LogSegment) => void
  /** Loads the aborted transactions of a range of offsets, or of its first part. */
  readonly loadAborted: (fromOffset: Offset, endOffset: Offset) => Promise<AbortedRange>
}

export interface ScannedRecords {
  /** Only `records` have keys that count. An `unreadable` batch cannot be decompressed. */
  readonly kind: 'records' | 'unreadable' | 'aborted' | 'marker'
  /** The batch's decompressed records; undefined unless the batch is compressed and readable. */
  readonly decompressed: Uint8Array | undefined
}

/** Bytes read or decompressed between two pauses: a few milliseconds of work with small records. */
const CHUNK_BYTES = 256 * 1024
/** The size of the first chunk; later ones double. Before the JIT and caches are warm, a chunk costs twenty times as much. */
const FIRST_CHUNK_BYTES = 16 * 1024

/**
 * Visits the batches of a segment, verifying checksums: a corrupted key could make compaction delete a valid record.
 * @param options `visit` returns false to stop before this batch; its bytes are valid only during the call. The log may change
 * during `afterChunk`.
 * @throws CorruptLogError
 */
export async function scanSegment(
  segment: LogSegment,
  options: {
    readonly scan: CompactionScanContext
    readonly visit: (batch: Uint8Array, at: ScannedBatch, records: ScannedRecords) => boolean
    readonly afterChunk: () => Promise<void>
  },
): Promise<void> {
  const { scan, visit, afterChunk } = options
  let start: BatchScanPosition = { position: 0, offset: segment.baseOffset, leaderEpoch: -1 }
  let maxBytes = FIRST_CHUNK_BYTES
  let aborted: AbortedRange = { fromOffset: 0, endOffset: 0, batches: new AbortedBatches() }
  for (let isDone = false; !isDone; maxBytes = Math.min(CHUNK_BYTES, 2 * maxBytes)) {
    scan.throwIfAborted(segment)
    let needsAborted = false
    const chunk = await segment.use(async (open) => {
      let processedBytes = 0
      const result = await scanBatches({
        handle: open.handle,
        start,
        endPosition: open.sizeBytes,
        chunkBytes: maxBytes,
        readsWholeBatches: true,
        visit(scanned) {
          if (processedBytes > 0 && processedBytes + scanned.sizeBytes > maxBytes) return 'stop'
          processedBytes += scanned.sizeBytes
          const batch = scanned.bytes.subarray(scanned.at, scanned.at + scanned.sizeBytes)
          const problem = validateStoredBatch(scanned, scan.validation)
          if (problem !== null) return { corruption: problem }
          needsAborted = isTransactional(batch, 0) && scanned.baseOffset >= aborted.endOffset
          if (needsAborted) return 'stop'
          const records = classify(batch, aborted, scan.validation)
          processedBytes += records.kind === 'unreadable' ? maxBytes : (records.decompressed?.length ?? 0)
          if (visit(batch, scanned, records)) return undefined
          isDone = true
          return 'stop'
        },
      })
      return { ...result, sizeBytes: open.sizeBytes }
    })
    if (chunk.corruption !== null) throw new CorruptLogError(segment.path, chunk.end, chunk.corruption)
    await afterChunk()
    await scan.pause(chunk.end.position - start.position)
    start = chunk.end
    if (needsAborted) aborted = await scan.loadAborted(start.offset, segment.endOffset)
    isDone ||= start.position >= chunk.sizeBytes
  }
}

function classify(batch: Uint8Array, aborted: AbortedRange, { cpu }: ValidationContext): ScannedRecords {
  if (isControl(batch, 0)) return { kind: 'marker', decompressed: undefined }
  // A transactional batch below the log start is deleted already, and its outcome is unknown. So its keys do not count.
  const isDeleted = isTransactional(batch, 0) && nextOffsetOf(batch, 0) <= aborted.fromOffset
  if (isDeleted || aborted.batches.transactionOf(batch, 0) !== undefined)
    return { kind: 'aborted', decompressed: undefined }
  const stored = decompressStoredBatch(batch, cpu)
  return stored instanceof VltavaError
    ? { kind: 'unreadable', decompressed: undefined }
    : { kind: 'records', decompressed: stored }
}

/**
 * Fills the map with the latest offset of each key.
 * @param options `cleanedBelow`: batches that end at or below it are skipped. `endOffset`: so are those from it on.
 * @returns the exclusive offset up to which the map is complete: the end of the segments, or less if the map is full.
 */
export async function buildKeyOffsetMap(
  keys: KeyMap,
  options: {
    readonly segments: readonly { readonly segment: LogSegment; readonly endOffset: Offset }[]
    readonly cleanedBelow: Offset
    readonly endOffset: Offset
    readonly scan: CompactionScanContext
  },
): Promise<Offset> {
  let mapEndOffset = options.cleanedBelow
  for (const { segment, endOffset } of options.segments) {
    if (mapEndOffset >= options.endOffset) break
    let isDone = false
    await scanSegment(segment, {
      scan: options.scan,
      visit(batch, { nextOffset }, { kind, decompressed }) {
        if (nextOffset <= options.cleanedBelow) return true
        const fullAt = kind === 'records' ? addKeysToMap(keys, new RecordCursor(batch, decompressed)) : null
        isDone = fullAt !== null || nextOffset >= options.endOffset
        mapEndOffset = Math.max(mapEndOffset, fullAt ?? nextOffset)
        return !isDone
      },
      afterChunk: async () => {},
    })
    if (isDone) return mapEndOffset
    mapEndOffset = endOffset
  }
  return mapEndOffset
}

/** @returns the offset of the first record whose key did not fit; null when all did. */
function addKeysToMap(keys: KeyMap, cursor: RecordCursor): Offset | null {
  while (cursor.next()) {
    if (hasCompactableKey(cursor) && !keys.put(keySlice(cursor), cursor.offset)) return cursor.offset
  }
  return null
}
