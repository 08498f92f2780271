// An erasure marker is a record that asks every replica to remove all older records of its key. The key index knows the offsets of the
// markers in its log. This file reads the markers at those offsets.

import { batchSizeOf, maxTimestampOf } from '../../../formats/record/batch-format.ts'
import { isErasureMarker } from '../../../formats/record/erasure-marker.ts'
import { RecordCursor } from '../../../formats/record/record-cursor.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { KeyIndex } from './key-index.ts'

const PAGE_MARKERS = 1_024

export interface ErasureMarker {
  readonly offset: Offset
  /** null if compaction has removed the marker, which it does only after the key's older records. */
  readonly key: Uint8Array | null
  /** The leader's time; -1 if the marker was removed. */
  readonly timestampMs: number
}

/** Yields the markers below `belowOffset` whose erasure the log has not carried out yet, oldest first, as far as the index reaches. */
export function pendingMarkers(index: KeyIndex, belowOffset: Offset): AsyncGenerator<ErasureMarker> {
  return markersBetween(index, index.log.compaction.erasedBelow, belowOffset)
}

/** Yields the markers in the range, oldest first, as far as the index reaches. */
export async function* markersBetween(
  index: KeyIndex,
  fromOffset: Offset,
  belowOffset: Offset,
): AsyncGenerator<ErasureMarker> {
  const endOffset = Math.min(belowOffset, index.coveredBelow)
  for (let startOffset = Math.max(fromOffset, index.log.firstReadableOffset); startOffset < endOffset; ) {
    const offsets = await index.erasures({ startOffset, endOffset }, PAGE_MARKERS)
    for (const offset of offsets) yield await readErasureMarker(index, offset)
    startOffset = offsets.length < PAGE_MARKERS ? endOffset : offsets.at(-1)! + 1
  }
}

/** @throws VltavaError OFFSET_OUT_OF_RANGE or OFFSET_NOT_AVAILABLE if the log has shrunk meanwhile */
export async function readErasureMarker({ log }: KeyIndex, offset: Offset): Promise<ErasureMarker> {
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  const [first] = parts
  if (first === undefined) throw new VltavaError('OFFSET_NOT_AVAILABLE')
  const batch = isErasureMarker(first, 0) ? new Uint8Array(first.subarray(0, batchSizeOf(first, 0))) : null
  log.files.readBuffers.recycle(parts)
  if (batch === null) return { offset, key: null, timestampMs: -1 }
  const cursor = new RecordCursor(batch)
  cursor.next()
  return { offset, key: cursor.key(), timestampMs: maxTimestampOf(batch, 0) }
}
