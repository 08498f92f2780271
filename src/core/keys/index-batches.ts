// Derives the entries of a key index from record batches, and adds them to the tail, the part of the index that is in memory (ADR 88).
//
// An entry maps a hash to a record's offset. Every record with a key gets an entry under the hash of that key. Some records get more:
//
// - Besides produce requests, a broker takes `append` requests, whose writes can have a condition. Each write is one batch, called an
//   *item*, and has an id in a header of its first record, by which the leader recognizes a repetition. That record gets an entry for the
//   id, and one for its *send id* if it has one. A send id tells the retry of a send from a later send that uses the same id again.
// - An *erasure marker* is a tombstone that makes every replica remove the earlier records of its key. It has a key and an id but no send
//   id, and gets two further entries, by which erasures are found.
//
// `findMisplacedKey` is the check that an existing topic must pass before it gets a key index.
import { fromByteString } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  isControl,
  isErasureMarker,
  isLogAppendTime,
  isTransactional,
  nextOffsetOf,
  producerIdOf,
  readVarint,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import type { KeyPartition } from '../../formats/record/batch-validation.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { Offset } from '../../model/ids.ts'
import type { MisplacedKey } from '../../model/key-check.ts'
import { ID_HEADER, JOB_HEADER } from '../../model/keys.ts'
import { SEND_ID_HEADER } from '../../model/queues/jobs.ts'
import { keySlice } from '../log/compaction.ts'
import {
  ANY_ERASURE,
  erasureHash,
  type KeyHasher,
  NO_EXTENT,
  packExtent,
  sliceOf,
  TOMBSTONE_FLAG,
  TRANSACTIONAL_FLAG,
} from './key-entry.ts'
import type { KeyTail } from './key-tail.ts'

const ID_HEADER_BYTES = fromByteString(ID_HEADER)
const JOB_HEADER_BYTES = fromByteString(JOB_HEADER)
const SEND_ID_HEADER_BYTES = fromByteString(SEND_ID_HEADER)

interface IndexTarget {
  readonly tail: KeyTail
  readonly hasher: KeyHasher
  readonly cpu: ChecksumsAndCodecs
  /** Indexing stops before the tail would exceed this, even within a batch. */
  readonly entriesMax: number
}

/**
 * Continues the tail with the batches, as far as it can. `tail.endOffset` tells how far that was.
 * @throws VltavaError if a batch cannot be decoded
 */
export function indexBatches(batches: Uint8Array, target: IndexTarget): void {
  const { tail, cpu } = target
  let stepBytes = 0
  for (let at = 0; at < batches.length && stepBytes < STEP_MAX_BYTES; at += batchSizeOf(batches, at)) {
    if (nextOffsetOf(batches, at) <= tail.endOffset) continue
    if (baseOffsetOf(batches, at) > tail.endOffset || !hasSpace(target)) return
    if (!isControl(batches, at) && recordsCountOf(batches, at) > 0) {
      const batch = batches.subarray(at, at + batchSizeOf(batches, at))
      const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
      stepBytes += cursor.bytes.length
      if (!indexRecords(batch, cursor, target)) return
    }
    tail.endOffset = nextOffsetOf(batches, at)
  }
}

/** @returns whether it reached the end of the batch */
function indexRecords(batch: Uint8Array, cursor: RecordCursor, target: IndexTarget): boolean {
  const { tail, hasher, cpu } = target
  const batchFlags = isTransactional(batch, 0) ? TRANSACTIONAL_FLAG : 0
  const isErasure = isErasureMarker(batch, 0)
  const headerChecksum = cpu.crc32c(batch.subarray(0, HEADER_BYTES))
  // A view of a plain Uint8Array is much cheaper than one of a Buffer.
  const { buffer, byteOffset } = batch
  while (cursor.next()) {
    const { offset, recordPosition, recordEnd } = cursor
    if (offset < tail.endOffset) continue
    if (!hasSpace(target)) return false
    tail.endOffset = offset + 1
    const key = cursor.keyBytes < 0 ? null : hasher.ofKey(keySlice(cursor))
    const id = itemIdOf(batch, cursor)
    if (key === null && id === null) continue
    const sizeBytes = recordEnd - recordPosition
    // The extent says where the record lies within its batch, so that a lookup can read just the batch header and this record. A record
    // of a compressed batch has none.
    const extent = cursor.bytes === batch ? packExtent(recordPosition, sizeBytes) : NO_EXTENT
    // The batch's own CRC cannot verify such a partial read, so the lookup compares it with this checksum (`verifyExtent`). Continuing from
    // `headerChecksum` makes it cover both parts that are read. If it differs, as after compaction, the lookup reads the whole batch.
    const checksum =
      extent === NO_EXTENT
        ? 0
        : cpu.crc32c(new Uint8Array(buffer, byteOffset + recordPosition, sizeBytes), headerChecksum) | 0
    const entry = {
      offset,
      flags: batchFlags | (cursor.valueBytes < 0 ? TOMBSTONE_FLAG : 0),
      extent,
      checksum,
    }
    if (key !== null) tail.add(key, entry)
    if (id !== null) {
      const idHash = hasher.ofId(key, sliceOf(id))
      const sendId = sendIdHeaderOf(cursor)
      tail.add(idHash, entry)
      if (sendId !== null) tail.add(hasher.ofId(idHash, sliceOf(sendId)), entry)
    }
    // `erasureHash(key)` finds the markers of one key without a walk through its other records. The fixed hash ANY_ERASURE lists the
    // markers of all keys, and so also tells whether the tombstone at some offset is a marker.
    if (isErasure && key !== null) for (const hash of [erasureHash(key), ANY_ERASURE]) tail.add(hash, entry)
  }
  return true
}

/** Whether the entries of one more record fit into the tail. A record has at most four, as an erasure marker does. */
export function hasSpace({ tail, entriesMax }: Pick<IndexTarget, 'tail' | 'entriesMax'>): boolean {
  return tail.count + 4 <= entriesMax
}

/**
 * The id of the cursor's record if that record begins an item; otherwise null. The id's header alone does not prove that: a mirror, or the
 * replay of a dead letter, produces copies with the same header, which must not count as repetitions. So the batch must also look like an
 * item, which never has a producer id, and which the leader always stamps with LogAppendTime. A producer may not set that attribute. A
 * produced batch gets it only on a topic with message.timestamp.type=LogAppendTime, and then differs only if it has a producer id.
 */
export function itemIdOf(batch: Uint8Array, cursor: RecordCursor): Uint8Array | null {
  const isItem =
    cursor.headersCount > 0 &&
    cursor.offset === baseOffsetOf(batch, 0) &&
    isLogAppendTime(batch, 0) &&
    producerIdOf(batch, 0) < 0
  return isItem ? idHeaderOf(cursor) : null
}

/** The send id of a record that has an id; null if it has none. */
export function sendIdHeaderOf(cursor: RecordCursor): Uint8Array | null {
  return cursor.headersCount > 1 ? lastHeaderValue(cursor, SEND_ID_HEADER_BYTES) : null
}

export function idHeaderOf(cursor: RecordCursor): Uint8Array | null {
  return lastHeaderValue(cursor, ID_HEADER_BYTES)
}

/** Whether a valid, uncompressed batch has the result or the progress of a job. */
export function isJobBatch(batch: Uint8Array): boolean {
  const cursor = new RecordCursor(batch)
  return cursor.next() && lastHeaderValue(cursor, JOB_HEADER_BYTES) !== null
}

/** The value of the record's last header with this name. Unlike `cursor.headers`, it decodes no names. */
function lastHeaderValue(cursor: RecordCursor, name: Uint8Array): Uint8Array | null {
  const { bytes, recordEnd } = cursor
  const field = { position: cursor.valuePosition + Math.max(0, cursor.valueBytes), value: 0 }
  let value: Uint8Array | null = null
  readVarint(bytes, field, recordEnd)
  for (let i = 0; i < cursor.headersCount; i++) {
    readVarint(bytes, field, recordEnd)
    let matches = field.value === name.length
    for (let at = 0; matches && at < name.length; at++) matches = bytes[field.position + at] === name[at]
    field.position += field.value
    readVarint(bytes, field, recordEnd)
    if (matches) value = field.value < 0 ? null : bytes.subarray(field.position, field.position + field.value)
    field.position += Math.max(0, field.value)
  }
  return value
}

/** One call stops after this many uncompressed bytes, so that it blocks the event loop only briefly. */
const STEP_MAX_BYTES = 4 * 1024 * 1024

/**
 * Checks that each record of a partition is in the partition that the default partitioner chooses for its key. A key index looks for a key
 * only in that partition, so an existing topic is checked before it gets one (ADR 102).
 *
 * Returns the first record from `startOffset` on whose key belongs in another partition, or else the offset at which to continue. Records
 * of transactions count whatever their outcome, which an open one does not have yet.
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
