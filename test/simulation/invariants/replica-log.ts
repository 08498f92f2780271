// The record batches in the files of one replica. It reads the files itself, because the server's own view would prove nothing.
// Only the bytes that wait in the write buffer come from the server; after a crash they must be in the files too.

import {
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  isEmptyBatch,
  leaderEpochOf,
  nextOffsetOf,
} from '../../../src/formats/record/batch-format.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../src/io/storage/partition-log/partition-log.ts'
import { baseOffsetOfLogFile, swapRangeOf } from '../../../src/io/storage/segment/segment-files.ts'
import type { TopicPartition } from '../../../src/model/ids.ts'

export interface StoredBatch {
  readonly baseOffset: number
  /** Exclusive. */
  readonly endOffset: number
  readonly leaderEpoch: number
  readonly crc: number
  /** Whether compaction has removed all records of the batch. */
  readonly isEmpty: boolean
}

export type BufferedTail = PartitionLog['bufferedTail']

/** The bytes of a segment from a batch boundary on, up to the end of the file or of the write buffer. */
export type SegmentBytes = (position: number) => Uint8Array

/** @returns null if there is no such file. */
export function segmentBytes(
  fileSystem: MemoryFileSystem,
  path: string,
  tail: BufferedTail,
): SegmentBytes | null {
  const file = fileSystem.peek(path)
  if (file === null) return null
  if (tail?.path !== path) return (position) => file.subarray(position)
  return (position) =>
    position < tail.position
      ? file.subarray(position, tail.position)
      : tail.bytes.subarray(position - tail.position)
}

interface ScannedSegment {
  readonly batches: StoredBatch[]
  /** The position of the first unread batch. */
  position: number
  lastPosition: number
}

export class ReplicaLog {
  readonly #fileSystem: MemoryFileSystem
  readonly #path: string
  readonly #segments = new Map<string, ScannedSegment>()
  #batches: readonly StoredBatch[] = []
  #generation = 0

  /** @param log the replica, with the data directory of its node */
  constructor(fileSystem: MemoryFileSystem, log: TopicPartition & { readonly dataDir: string }) {
    this.#fileSystem = fileSystem
    this.#path = `${log.dataDir}/topics/${log.topicId}/${log.partition}`
  }

  /** The number of times that batches disappeared that had been read before. */
  get generation(): number {
    return this.#generation
  }

  /**
   * The complete batches below the log end, in order. Bytes behind it are writes in flight, or the rest of failed ones.
   * @param logEndOffset the log end offset of the server
   */
  read(logEndOffset: number, tail: BufferedTail = null): readonly StoredBatch[] {
    const names = logFilesIn(this.#fileSystem.peekNames(this.#path))
    let changed = false
    for (const known of [...this.#segments.keys()]) {
      if (names.includes(known)) continue
      this.#segments.delete(known)
      this.#generation++
      changed = true
    }
    for (const name of names) changed = this.#scan(name, logEndOffset, tail) || changed
    if (changed) this.#batches = withoutOverlap(names.map((name) => this.#segments.get(name)?.batches ?? []))
    return this.#batches
  }

  /** @returns whether the batches changed */
  #scan(name: string, logEndOffset: number, tail: BufferedTail): boolean {
    const bytesAt = segmentBytes(this.#fileSystem, `${this.#path}/${name}`, tail)
    if (bytesAt === null) return false
    let segment = this.#segments.get(name)
    let changed = false
    if (segment === undefined || !isAsBefore(bytesAt, segment)) {
      if (segment !== undefined) this.#generation++
      segment = { batches: [], position: 0, lastPosition: 0 }
      this.#segments.set(name, segment)
      changed = true
    }
    for (
      let bytes = bytesAt(segment.position);
      bytes.length >= HEADER_BYTES;
      bytes = bytesAt(segment.position)
    ) {
      const sizeBytes = batchSizeOf(bytes, 0)
      if (sizeBytes < HEADER_BYTES || sizeBytes > bytes.length) break
      const batch = batchAt(bytes, 0)
      if (batch === null || batch.endOffset > logEndOffset) break
      segment.batches.push(batch)
      segment.lastPosition = segment.position
      segment.position += sizeBytes
      changed = true
    }
    return changed
  }
}

/** The files of the log in order. A compacted segment counts from the moment at which it must replace others. */
function logFilesIn(names: readonly string[]): readonly string[] {
  const swaps = names.flatMap((name) => {
    const range = swapRangeOf(name)
    return range === null ? [] : [{ name, ...range }]
  })
  const segments = names.flatMap((name) => {
    const base = baseOffsetOfLogFile(name)
    const isReplaced = swaps.some(({ baseOffset, endOffset }) => baseOffset <= base! && base! < endOffset)
    return base === null || isReplaced ? [] : [{ name, baseOffset: base }]
  })
  return [...segments, ...swaps].sort((a, b) => a.baseOffset - b.baseOffset).map(({ name }) => name)
}

/** A merged segment exists beside its originals until these are removed. They are skipped. */
function withoutOverlap(segments: readonly (readonly StoredBatch[])[]): readonly StoredBatch[] {
  const all: StoredBatch[] = []
  for (const batches of segments) {
    const endOffset = all.at(-1)?.endOffset ?? 0
    if (batches.length > 0 && batches.at(-1)!.endOffset > endOffset) all.push(...batches)
  }
  return all
}

/** Whether the last batch that was read is still at its position. After a truncation and new writes it differs. */
function isAsBefore(bytesAt: SegmentBytes, segment: ScannedSegment): boolean {
  const last = segment.batches.at(-1)
  if (last === undefined) return true
  const bytes = bytesAt(segment.lastPosition)
  if (bytes.length < segment.position - segment.lastPosition) return false
  const now = batchAt(bytes, 0)
  return (
    now !== null &&
    now.baseOffset === last.baseOffset &&
    now.leaderEpoch === last.leaderEpoch &&
    now.crc === last.crc
  )
}

/** null when the bytes cannot be the offset of a batch. */
function batchAt(bytes: Uint8Array, position: number): StoredBatch | null {
  if (bytes[position] !== 0 || bytes[position + 1] !== 0) return null
  return {
    baseOffset: baseOffsetOf(bytes, position),
    endOffset: nextOffsetOf(bytes, position),
    leaderEpoch: leaderEpochOf(bytes, position),
    crc: crcOf(bytes, position),
    isEmpty: isEmptyBatch(bytes, position),
  }
}
