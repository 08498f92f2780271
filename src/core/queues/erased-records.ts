// Hides erased records from a queue while their bytes are still in the log (ADR 117). An erasure appends a marker for a key, and all
// records of that key before the marker count as erased at once, although they are removed only later.
//
// The caller collects the keys of a read with `erasableKeys`, looks up their markers, and filters the read with `withoutErasedRecords`.
import { toByteString } from '../../base/byte-string.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { withRecords } from '../../formats/record/batch-cut.ts'
import { isControl, updateCrc } from '../../formats/record/batch-format.ts'
import { forEachBatch } from '../../formats/record/batch-reader.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import type { Offset } from '../../model/ids.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'

/** The distinct keys in the batches, except those too long to be erased. @throws VltavaError if a batch cannot be decoded */
export function erasableKeys(parts: readonly Uint8Array[], cpu: ChecksumsAndCodecs): Uint8Array[] {
  const keys = new Map<string, Uint8Array>()
  for (const batch of splitBatches(parts))
    for (const cursor = openRecords(batch, cpu); cursor?.next(); )
      if (hasErasableKey(cursor)) keys.set(toByteString(cursor.key()!), cursor.key()!)
  return [...keys.values()]
}

/**
 * The batches as they will be once the erasures are applied. A batch that loses records keeps its range of offsets.
 * @param markerOffsets the latest marker of each erased key, by the `toByteString` of the key
 */
export function withoutErasedRecords(
  parts: readonly Uint8Array[],
  markerOffsets: ReadonlyMap<string, Offset>,
  cpu: ChecksumsAndCodecs,
): Uint8Array[] {
  return splitBatches(parts).map((batch) => {
    const cursor = openRecords(batch, cpu)
    if (cursor === null) return batch
    const kept: Uint8Array[] = []
    while (cursor.next())
      if (!hasErasableKey(cursor) || cursor.offset >= (markerOffsets.get(toByteString(cursor.key()!)) ?? 0))
        kept.push(cursor.bytes.subarray(cursor.recordPosition, cursor.recordEnd))
    return kept.length === cursor.recordsCount ? batch : updateCrc(withRecords(batch, kept, kept.length), cpu)
  })
}

function splitBatches(parts: readonly Uint8Array[]): Uint8Array[] {
  const batches: Uint8Array[] = []
  for (const part of parts)
    forEachBatch(part, (at, bytes) => void batches.push(part.subarray(at, at + bytes)))
  return batches
}

function openRecords(batch: Uint8Array, cpu: ChecksumsAndCodecs): RecordCursor | null {
  if (isControl(batch, 0) || isEmptyBatch(batch, 0)) return null
  return new RecordCursor(batch, decompressRecords(batch, cpu))
}

function hasErasableKey({ keyBytes }: RecordCursor): boolean {
  return keyBytes >= 0 && keyBytes <= LOOKUP_KEY_MAX_BYTES
}
