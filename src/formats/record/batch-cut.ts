// Extracts some of the records of a batch, for readers that want only certain keys. In this file, a cut is the result: an uncompressed
// batch with only those records, which keep their offsets as in a compacted batch. (It has nothing to do with the cut of a backup.) A cut
// shares no memory with its source, names no producer, and has no valid checksum until it is sent.

import { toByteString } from '../../base/byte-string.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Offset } from '../../model/ids.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import { decompressRecords } from './batch-compression.ts'
import {
  attributesOf,
  HEADER_BYTES,
  withCompression,
  writeAttributes,
  writeBatchSize,
  writeProducerFields,
  writeRecordsCount,
} from './batch-format.ts'
import { RecordCursor } from './record-cursor.ts'

const NO_PRODUCER = { producerId: -1, producerEpoch: -1, baseSequence: -1, isTransactional: false } as const

export interface BatchCuts<Group> {
  readonly cuts: ReadonlyMap<Group, Uint8Array>
  /** The size of the batch after decompression. */
  readonly openedBytes: number
}

/**
 * Sorts the records of a batch into groups by their keys, and makes one cut for each group. The batch is decompressed only once.
 * @param groupOf gets a record's key as a `toByteString`, and returns its group; undefined leaves the record out
 * @throws VltavaError INVALID_RECORD, MESSAGE_TOO_LARGE
 */
export function cutByKey<Group>(
  batch: Uint8Array,
  groupOf: (key: string, offset: Offset) => Group | undefined,
  cpu: ChecksumsAndCodecs,
): BatchCuts<Group> {
  const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
  const recordsByGroup = new Map<Group, Uint8Array[]>()
  while (cursor.next()) {
    if (cursor.keyBytes < 0 || cursor.keyBytes > LOOKUP_KEY_MAX_BYTES) continue
    const group = groupOf(toByteString(cursor.key()!), cursor.offset)
    if (group === undefined) continue
    const records = recordsByGroup.get(group)
    if (records === undefined) recordsByGroup.set(group, [currentRecord(cursor)])
    else records.push(currentRecord(cursor))
  }
  const cuts = new Map<Group, Uint8Array>()
  for (const [group, records] of recordsByGroup) cuts.set(group, buildCut(batch, records))
  return { cuts, openedBytes: Math.max(batch.length, cursor.bytes.length) }
}

/** Joins disjoint cuts of one batch. Returns a single cut uncopied. */
export function mergeCuts(cuts: readonly Uint8Array[]): Uint8Array {
  if (cuts.length === 1) return cuts[0]!
  const records: { readonly offset: Offset; readonly bytes: Uint8Array }[] = []
  for (const cut of cuts) {
    const cursor = new RecordCursor(cut)
    while (cursor.next()) records.push({ offset: cursor.offset, bytes: currentRecord(cursor) })
  }
  records.sort((a, b) => a.offset - b.offset)
  return buildCut(
    cuts[0]!,
    records.map(({ bytes }) => bytes),
  )
}

function currentRecord({ bytes, recordPosition, recordEnd }: RecordCursor): Uint8Array {
  return bytes.subarray(recordPosition, recordEnd)
}

function buildCut(source: Uint8Array, records: readonly Uint8Array[]): Uint8Array {
  const cut = withRecords(source, records, records.length)
  writeProducerFields(cut, 0, NO_PRODUCER)
  return cut
}

/** A copy of the batch's header, followed by these uncompressed records. Each part may hold several. */
export function withRecords(
  batch: Uint8Array,
  parts: readonly Uint8Array[],
  recordsCount: number,
): Uint8Array {
  // Copied, because concatBytes returns a single part as it is.
  const header = new Uint8Array(batch.subarray(0, HEADER_BYTES))
  return fitHeaderToRecords(concatBytes([header, ...parts]), recordsCount)
}

/** Turns a batch header and uncompressed records into a batch, in place. It keeps its range of offsets, and its stale CRC. */
export function fitHeaderToRecords(bytes: Uint8Array, recordsCount: number): Uint8Array {
  writeAttributes(bytes, 0, withCompression(attributesOf(bytes, 0), 'none'))
  writeBatchSize(bytes, 0, bytes.length)
  writeRecordsCount(bytes, 0, recordsCount)
  return bytes
}
