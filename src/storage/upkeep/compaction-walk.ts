// Reads the batches of sealed segments in small chunks, so that compaction never blocks the event loop or the disk for long.

import type { KeyMap } from '../../log/key-map.ts'
import { hasCompactableKey, keyPlaceOf } from '../../log/record-survival.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { isControl } from '../../record/batch-format.ts'
import { expandStored } from '../../record/batch-validation.ts'
import { RecordCursor } from '../../record/record-cursor.ts'
import {
  CorruptLogError,
  problemOf,
  type ScannedBatch,
  type ScanPoint,
  type Soundness,
  scanBatches,
} from '../segment/batch-scan.ts'
import type { LogSegment } from '../segment/log-segment.ts'

export interface SegmentWalk {
  readonly soundness: Soundness
  /** Awaited after each chunk, with its size, to throttle the compaction. */
  readonly pause: (bytes: number) => Promise<void>
  /** Throws if the segment has been removed from the log. */
  readonly check: (segment: LogSegment) => void
}

interface WalkedRecords {
  /** False for a control batch, which has no keys, and for a batch that cannot be decompressed. */
  readonly isReadable: boolean
  /** undefined unless the batch is compressed and readable. */
  readonly expanded: Uint8Array | undefined
}

/** Bytes read or decompressed between two pauses: a few milliseconds of work with small records. */
const PIECE_BYTES = 256 * 1024
/** The size of the first chunk; later ones double. Before the JIT and caches are warm, a chunk costs twenty times as much. */
const FIRST_PIECE_BYTES = 16 * 1024

/**
 * Visits the batches of a segment and verifies each one: a key changed by a flipped bit would delete a valid record.
 * @param options `visit` returns false to stop before this batch; the bytes are valid only during the call. `afterChunk` handles
 * the batches visited so far; the log may change meanwhile.
 * @throws CorruptLogError
 */
export async function walkSegment(
  segment: LogSegment,
  options: {
    readonly walk: SegmentWalk
    readonly visit: (batch: Uint8Array, at: ScannedBatch, records: WalkedRecords) => boolean
    readonly afterPiece: () => Promise<void>
  },
): Promise<void> {
  const { walk, visit, afterPiece } = options
  let start: ScanPoint = { position: 0, offset: segment.baseOffset, leaderEpoch: -1 }
  let maxBytes = FIRST_PIECE_BYTES
  for (let isOver = false; !isOver; maxBytes = Math.min(PIECE_BYTES, 2 * maxBytes)) {
    walk.check(segment)
    const piece = await segment.use(async (open) => {
      let pieceBytes = 0
      const result = await scanBatches({
        handle: open.handle,
        start,
        endPosition: open.sizeBytes,
        chunkBytes: maxBytes,
        wholeBatches: true,
        visit(scanned) {
          if (pieceBytes > 0 && pieceBytes + scanned.sizeBytes > maxBytes) return 'stop'
          pieceBytes += scanned.sizeBytes
          const batch = scanned.bytes.subarray(scanned.at, scanned.at + scanned.sizeBytes)
          const problem = problemOf(scanned, walk.soundness)
          if (problem !== null) return { damage: problem }
          const stored = expandStored(batch, walk.soundness.cpu)
          const isBroken = stored instanceof VltavaError
          const expanded = isBroken ? undefined : stored
          pieceBytes += isBroken ? maxBytes : (expanded?.length ?? 0)
          if (visit(batch, scanned, { isReadable: !isBroken && !isControl(batch, 0), expanded }))
            return undefined
          isOver = true
          return 'stop'
        },
      })
      return { ...result, sizeBytes: open.sizeBytes }
    })
    if (piece.damage !== null) throw new CorruptLogError(segment.path, piece.end, piece.damage)
    await afterPiece()
    await walk.pause(piece.end.position - start.position)
    start = piece.end
    isOver ||= start.position >= piece.sizeBytes
  }
}

/**
 * Fills the map with the latest offset of each key.
 * @param options `cleanedBelow`: batches that end at or below it are skipped.
 * @returns the exclusive offset up to which the map is complete: the end of the segments, or less if the map is full.
 */
export async function mapKeys(
  keys: KeyMap,
  options: {
    readonly segments: readonly { readonly segment: LogSegment; readonly endOffset: Offset }[]
    readonly cleanedBelow: Offset
    readonly walk: SegmentWalk
  },
): Promise<Offset> {
  let mappedBelow = options.cleanedBelow
  for (const { segment, endOffset } of options.segments) {
    let isFull = false
    await walkSegment(segment, {
      walk: options.walk,
      visit(batch, { nextOffset }, { isReadable, expanded }) {
        if (nextOffset <= options.cleanedBelow) return true
        const fullAt = isReadable ? putKeys(keys, new RecordCursor(batch, expanded)) : null
        isFull = fullAt !== null
        mappedBelow = fullAt ?? nextOffset
        return !isFull
      },
      afterPiece: async () => {},
    })
    if (isFull) return mappedBelow
    mappedBelow = endOffset
  }
  return mappedBelow
}

/** @returns the offset of the first record whose key did not fit; null when all did. */
function putKeys(keys: KeyMap, cursor: RecordCursor): Offset | null {
  while (cursor.next()) {
    if (hasCompactableKey(cursor) && !keys.put(keyPlaceOf(cursor), cursor.offset)) return cursor.offset
  }
  return null
}
