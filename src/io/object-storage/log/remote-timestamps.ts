// Lookups by timestamp in the part of a partition's log that is in the object store. The manifests form a tree over the data objects, and
// each data object is divided into blocks. Manifests and blocks carry their max timestamps, so a lookup follows one path down the tree.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { ManifestEntry } from '../../../core/object-storage/manifest.ts'
import { blockOffset } from '../../../core/object-storage/object-index.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  maxTimestampOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { RecordCursor } from '../../../formats/record/record-cursor.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { firstMatchingRecord, type TimestampAndOffset } from '../../storage/partition-log/timestamp-lookup.ts'
import type { CachedObjects } from './cached-objects.ts'

export interface OffsetBounds {
  readonly startOffset?: Offset
  /** A batch that extends beyond it is ignored. */
  readonly endOffset?: Offset
}

type Summary = Pick<ManifestEntry, 'baseOffset' | 'endOffset' | 'maxTimestampMs'>

/** The first record within the bounds whose timestamp is at least `timestampMs`; null if there is none. */
export async function findRemoteTimestamp(
  objects: CachedObjects,
  range: RemoteRange,
  search: OffsetBounds & { readonly timestampMs: number },
): Promise<TimestampAndOffset | null> {
  const { timestampMs } = search
  const bounds = clampBounds(range, search)
  const mayMatch = (part: Summary): boolean => overlaps(part, bounds) && part.maxTimestampMs >= timestampMs
  for await (const bytes of blocksWhere(objects, range, mayMatch)) {
    for (const batch of batchesWithin(bytes, bounds)) {
      if (maxTimestampOf(batch, 0) < timestampMs) continue
      const found = firstMatchingRecord(batch, { ...bounds, timestampMs }, objects.context.cpu)
      if (found !== null) return found
    }
  }
  return null
}

/**
 * The largest timestamp within the bounds, or -1. It reads records only at the two bounds, where the max timestamp of a manifest or a block
 * may come from a record outside them.
 */
export async function findRemoteMaxTimestamp(
  objects: CachedObjects,
  range: RemoteRange,
  within: OffsetBounds,
): Promise<number> {
  const bounds = clampBounds(range, within)
  let maxMs = -1
  const needsDetail = (part: Summary): boolean => {
    if (part.baseOffset >= bounds.startOffset && part.endOffset <= bounds.endOffset)
      maxMs = Math.max(maxMs, part.maxTimestampMs)
    return overlaps(part, bounds) && part.maxTimestampMs > maxMs
  }
  for await (const bytes of blocksWhere(objects, range, needsDetail)) {
    for (const batch of batchesWithin(bytes, bounds))
      maxMs = Math.max(maxMs, maxTimestampFrom(batch, bounds.startOffset, objects.context.cpu))
  }
  return maxMs
}

function maxTimestampFrom(batch: Uint8Array, startOffset: Offset, cpu: ChecksumsAndCodecs): number {
  if (baseOffsetOf(batch, 0) >= startOffset) return maxTimestampOf(batch, 0)
  const decompressed = decompressStoredBatch(batch, cpu)
  if (decompressed instanceof VltavaError) return maxTimestampOf(batch, 0)
  let maxMs = -1
  for (const cursor = new RecordCursor(batch, decompressed); cursor.next(); )
    if (cursor.offset >= startOffset) maxMs = Math.max(maxMs, cursor.timestampMs)
  return maxMs
}

function clampBounds(
  range: RemoteRange,
  { startOffset = 0, endOffset = range.endOffset }: OffsetBounds,
): Required<OffsetBounds> {
  return { startOffset: Math.max(startOffset, range.startOffset), endOffset }
}

function overlaps(part: Summary, { startOffset, endOffset }: Required<OffsetBounds>): boolean {
  return part.endOffset > startOffset && part.baseOffset < endOffset
}

/** Yields the bytes of the wanted blocks in offset order. It opens only the manifests and data objects that `isWanted` accepts too. */
async function* blocksWhere(
  objects: CachedObjects,
  range: RemoteRange,
  isWanted: (part: Summary) => boolean,
): AsyncGenerator<Uint8Array> {
  for await (const entry of objects.dataObjects(range, isWanted)) {
    const object = await objects.open(entry)
    for (const [block, { endOffset, maxTimestampMs }] of object.index.blocks.entries()) {
      if (isWanted({ baseOffset: blockOffset(object.index, block), endOffset, maxTimestampMs }))
        yield await objects.withChunk(
          object,
          { block, sizeBytes: 1 },
          (chunk) => new Uint8Array(objects.requireBlock(object, chunk, block)),
        )
    }
  }
}

function* batchesWithin(
  bytes: Uint8Array,
  { startOffset, endOffset }: Required<OffsetBounds>,
): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length && nextOffsetOf(bytes, at) <= endOffset; at += batchSizeOf(bytes, at))
    if (nextOffsetOf(bytes, at) > startOffset) yield bytes.subarray(at, at + batchSizeOf(bytes, at))
}
