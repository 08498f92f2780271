// Checks that each record of a partition is in the partition that the default partitioner chooses for its key. A key index looks for a key
// only in that partition, so an existing topic is checked before it gets one (ADR 102).
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { batchSizeOf, isControl, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import type { KeyPartition } from '../../formats/record/record-rules.ts'
import type { Offset } from '../../model/ids.ts'
import type { MisplacedKey } from '../../model/key-check.ts'

/** One call stops after this many uncompressed bytes, so that it blocks the event loop only briefly. */
const STEP_MAX_BYTES = 4 * 1024 * 1024

/**
 * Returns the first record from `startOffset` on whose key belongs in another partition, or else the offset at which to continue.
 * Records of transactions count whatever their outcome, which an open one does not have yet.
 * @throws VltavaError if a batch cannot be decoded
 */
export function findMisplacedKey(
  parts: readonly Uint8Array[],
  startOffset: Offset,
  { partition, partitionsCount }: KeyPartition,
  cpu: ChecksumsAndCodecs,
): MisplacedKey | Offset {
  let nextOffset = startOffset
  let stepBytes = 0
  for (const batches of parts)
    for (let at = 0; at < batches.length && stepBytes < STEP_MAX_BYTES; at += batchSizeOf(batches, at)) {
      nextOffset = nextOffsetOf(batches, at)
      if (isControl(batches, at) || recordsCountOf(batches, at) === 0) continue
      const batch = batches.subarray(at, at + batchSizeOf(batches, at))
      const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
      stepBytes += cursor.bytes.length
      while (cursor.next()) {
        const key = cursor.key()
        if (key === null || cursor.offset < startOffset) continue
        const expectedPartition = partitionForKey(key, partitionsCount)
        if (expectedPartition !== partition) return { partition, offset: cursor.offset, expectedPartition }
      }
    }
  return nextOffset
}
