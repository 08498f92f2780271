// Hides erased records from readers while their bytes are still in the log (ADR 100). An erasure appends a marker for a key, and all
// records of that key before the marker count as erased at once, although they are removed only later.
//
// The caller collects the keys of a read with `erasableKeys`, looks up their markers, and filters the read with `withoutErasedRecords`.
import { toByteString } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { filterRecords } from '../../formats/record/batch-filter.ts'
import {
  baseOffsetOf,
  isControl,
  isEmptyBatch,
  leaderEpochOf,
  nextOffsetOf,
} from '../../formats/record/batch-format.ts'
import { forEachBatch, RecordCursor } from '../../formats/record/batch-reader.ts'
import { emptyBatch } from '../../formats/record/special-batches.ts'
import type { Offset } from '../../model/ids.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'

/** A read ends with the batch that reaches this size after decompression, so that filtering it blocks the event loop only briefly. */
const OPENED_MAX_BYTES = 1024 * 1024

export interface ErasableKeys {
  /** The first batches of the read, one by one. Only these were opened, so the rest must not be passed on. */
  readonly batches: readonly Uint8Array[]
  /** Their distinct keys, except those too long to be erased. */
  readonly keys: readonly Uint8Array[]
}

/** @throws VltavaError if a batch cannot be decoded */
export function erasableKeys(parts: readonly Uint8Array[], cpu: ChecksumsAndCodecs): ErasableKeys {
  const keys = new Map<string, Uint8Array>()
  const batches: Uint8Array[] = []
  let openedBytes = 0
  for (const part of parts)
    forEachBatch(part, (at, sizeBytes) => {
      if (openedBytes >= OPENED_MAX_BYTES) return
      const batch = part.subarray(at, at + sizeBytes)
      batches.push(batch)
      if (!hasRecords(batch)) return
      const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
      openedBytes += cursor.bytes.length
      while (cursor.next()) if (hasErasableKey(cursor)) keys.set(toByteString(cursor.key()!), cursor.key()!)
    })
  return { batches, keys: [...keys.values()] }
}

/**
 * The batches as they will be once the erasures are applied. A batch that loses records keeps its range of offsets.
 * @param markerOffsets the latest marker of each erased key, by the `toByteString` of the key
 */
export function withoutErasedRecords(
  batches: readonly Uint8Array[],
  markerOffsets: ReadonlyMap<string, Offset>,
  cpu: ChecksumsAndCodecs,
): Uint8Array[] {
  const keeps = (record: RecordCursor): boolean =>
    !hasErasableKey(record) || record.offset >= (markerOffsets.get(toByteString(record.key()!)) ?? 0)
  return batches.map((batch) => {
    if (markerOffsets.size === 0 || !hasRecords(batch)) return batch
    const range = {
      baseOffset: baseOffsetOf(batch, 0),
      nextOffset: nextOffsetOf(batch, 0),
      leaderEpoch: leaderEpochOf(batch, 0),
    }
    return (
      filterRecords(batch, { cpu, decompressed: decompressRecords(batch, cpu), keeps }) ??
      emptyBatch(range, cpu)
    )
  })
}

function hasRecords(batch: Uint8Array): boolean {
  return !isControl(batch, 0) && !isEmptyBatch(batch, 0)
}

function hasErasableKey({ keyBytes }: RecordCursor): boolean {
  return keyBytes >= 0 && keyBytes <= LOOKUP_KEY_MAX_BYTES
}
