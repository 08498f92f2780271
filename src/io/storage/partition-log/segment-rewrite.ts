// Reads the sealed segments for compaction and erasure, and copies the records that a filter retains into a new segment, which LocalLog
// then swaps in. It works in small chunks, so that it never blocks the event loop or the disk for long.
//
// Two kinds of marker occur. The kind `marker` is the commit or abort marker of a transaction. An erasure marker is a record that asks for
// the removal of all older records of its key.

import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { AbortedBatches } from '../../../core/log/aborted-transactions.ts'
import { type CompactionRecordFilter, hasCompactableKey, keySlice } from '../../../core/log/compaction.ts'
import type { KeyMap } from '../../../core/log/key-map.ts'
import type { ProducerState } from '../../../core/log/producer-state.ts'
import { asNonTransactional, filterRecords } from '../../../formats/record/batch-filter.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  isControl,
  isEmptyBatch,
  isErasureMarker,
  isTransactional,
  nextOffsetOf,
  sequenceOf,
} from '../../../formats/record/batch-format.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import {
  EMPTY_BATCH_OFFSETS_MAX,
  type EmptyBatchOffsetRange,
  emptyBatch,
} from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { PooledFile } from '../files/file-pool.ts'
import { removeIfPresent, writeFully } from '../files/file-system.ts'
import {
  type BatchScanPosition,
  CorruptLogError,
  type ScannedBatch,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from '../segment/batch-scan.ts'
import { OpenSegment } from '../segment/open-segment.ts'
import type { LogSegment } from '../segment/segment.ts'
import { compactionOutputPath, segmentFiles } from '../segment/segment-files.ts'
import type { LogContext } from './log-context.ts'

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

interface ScannedRecords {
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
    readonly afterChunk?: () => Promise<void>
  },
): Promise<void> {
  const { scan, visit, afterChunk } = options
  let start: BatchScanPosition = { position: 0, offset: segment.baseOffset, leaderEpoch: -1 }
  let maxBytes = FIRST_CHUNK_BYTES
  let aborted: AbortedRange = { fromOffset: 0, endOffset: 0, batches: new AbortedBatches() }
  // Each round scans one chunk and then pauses. The scan is done at the end of the file, or when `visit` returns false.
  for (let isDone = false; !isDone; maxBytes = Math.min(CHUNK_BYTES, 2 * maxBytes)) {
    scan.throwIfAborted(segment)
    // A chunk ends early at a transactional batch that `aborted` does not cover. The next chunk starts there, once more is loaded.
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
          // An unreadable batch uses up the whole budget, so the chunk ends after it.
          processedBytes += records.kind === 'unreadable' ? maxBytes : (records.decompressed?.length ?? 0)
          if (visit(batch, scanned, records)) return undefined
          isDone = true
          return 'stop'
        },
      })
      return { ...result, sizeBytes: open.sizeBytes }
    })
    if (chunk.corruption !== null) throw new CorruptLogError(segment.path, chunk.end, chunk.corruption)
    await afterChunk?.()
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
    })
    if (isDone) return mapEndOffset
    mapEndOffset = endOffset
  }
  return mapEndOffset
}

/** @returns the offset of the first record whose key did not fit; null when all did. */
function addKeysToMap(keys: KeyMap, cursor: RecordCursor): Offset | null {
  while (cursor.next()) {
    // A record without a key, or with a very long one, has no compactable key, and is never removed by its key.
    if (hasCompactableKey(cursor) && !keys.put(keySlice(cursor), cursor.offset)) return cursor.offset
  }
  return null
}

/** Decides what a rewrite keeps of a batch. Returns the batch itself if it stays as it is; null if none of its records stays. */
export type BatchFilter = (batch: Uint8Array, records: ScannedRecords) => Uint8Array | null

/** Keeps the records that `filter` accepts, drops aborted batches, and turns committed batches into plain ones. */
export function compactionFilter(
  filter: CompactionRecordFilter,
  producerState: ProducerState,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  return (batch, { kind, decompressed }) => {
    switch (kind) {
      case 'aborted':
        return null
      case 'marker':
        // Keep the marker until it has expired. Keep a producer's last marker even then: a replica that copies this log learns from it
        // which producer epochs are fenced.
        return filter.keepsExpiring(baseOffsetOf(batch, 0)) || producerState.hasRecentBatch(batch)
          ? batch
          : null
      case 'unreadable':
        // The batch may hold older values of any key, so from here on the filter keeps tombstones too.
        filter.markUnreadableBatch()
        return asNonTransactional(batch, cpu)
      case 'records': {
        // Keep an erasure marker until it has expired, even if its key has a newer value, because a replica may have yet to fetch it.
        if (isErasureMarker(batch, 0) && filter.keepsExpiring(baseOffsetOf(batch, 0))) return batch
        const kept = filterRecords(batch, { cpu, decompressed, keeps: (record) => filter.keeps(record) })
        return kept === null ? null : asNonTransactional(kept, cpu)
      }
    }
  }
}

/** Drops the records that `removes` selects. Transactions stay as they are. */
export function removalFilter(
  removes: (record: RecordCursor) => boolean,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  const keeps = (record: RecordCursor): boolean => !removes(record)
  return (batch, { kind, decompressed }) =>
    kind === 'records' ? filterRecords(batch, { cpu, decompressed, keeps }) : batch
}

/**
 * Drops the records below the log start offset, and those before an erasure marker of their key. Transactions stay as they are.
 * @param keys the offset of each erased key's last erasure marker
 */
export function erasureFilter(
  keys: KeyMap | null,
  logStartOffset: Offset,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  const keeps = (record: RecordCursor): boolean =>
    record.offset >= logStartOffset &&
    (keys === null || !hasCompactableKey(record) || keys.latestOffset(keySlice(record)) <= record.offset)
  return (batch, { kind, decompressed }) => {
    if (kind === 'marker') return batch
    if (kind === 'unreadable') return nextOffsetOf(batch, 0) <= logStartOffset ? null : batch
    return filterRecords(batch, { cpu, decompressed, keeps })
  }
}

/** The offset index holds positions in 32 bits. */
const REWRITTEN_SEGMENT_MAX_BYTES = 2 ** 32 - 1

/** Copies what the filter keeps of adjacent segments into one `.cleaned` file. */
export class SegmentRewrite {
  readonly #context: LogContext
  readonly #oldSegments: readonly LogSegment[]
  readonly #filter: BatchFilter
  readonly #scan: CompactionScanContext
  readonly #path: string
  #handle: PooledFile | null = null
  hasChangedBatches = false

  constructor(
    context: LogContext,
    oldSegments: readonly LogSegment[],
    filter: BatchFilter,
    scan: CompactionScanContext,
  ) {
    this.#context = context
    this.#oldSegments = oldSegments
    this.#filter = filter
    this.#scan = scan
    this.#path = compactionOutputPath(
      segmentFiles(context.segments.context.directory, oldSegments[0]!.baseOffset),
    )
  }

  /** Writes and fsyncs the `.cleaned` file. */
  async write(): Promise<OpenSegment> {
    const { context } = this.#context.segments
    const handle = await context.fileSystem.open(this.#path, 'create')
    this.#handle = handle
    await handle.truncate(0)
    const target = new OpenSegment(context, this.#oldSegments[0]!.baseOffset, handle, 0)
    const batches = new CompactedBatches(context.cpu)
    for (const segment of this.#oldSegments) await this.#copyRetainedRecords(segment, target, batches)
    batches.finishRemovedRange()
    await append(target, batches.takeFinishedBatches())
    await handle.sync()
    return target
  }

  /** Call last, whether `write` succeeded or failed. `discard` deletes the `.cleaned` file. */
  async close(discard: boolean): Promise<void> {
    await this.#handle?.close()
    if (discard) await removeIfPresent(this.#context.segments.context.fileSystem, this.#path)
  }

  async #copyRetainedRecords(
    segment: LogSegment,
    target: OpenSegment,
    batches: CompactedBatches,
  ): Promise<void> {
    const { cpu, producers } = this.#context
    await scanSegment(segment, {
      scan: this.#scan,
      visit: (batch, scanned, records) => {
        const kept = this.#filter(batch, records)
        this.hasChangedBatches ||= kept !== batch
        // Copy an unchanged batch, because the scan reuses its buffer.
        if (kept !== null && !isEmptyBatch(kept, 0))
          batches.keep(kept === batch ? new Uint8Array(batch) : kept)
        // Keep the header of the emptied batch, so that replicas can still detect a producer's retry of it.
        // A batch is recent if it is among the last five of its producer.
        else if (baseSequenceOf(batch, 0) >= 0 && producers.state.hasRecentBatch(batch))
          batches.keep(emptyBatch(scanned, cpu, sequenceOf(batch, 0)))
        else batches.drop(scanned)
        return true
      },
      afterChunk: () => append(target, batches.takeFinishedBatches()),
    })
  }
}

async function append(target: OpenSegment, parts: readonly Uint8Array[]): Promise<void> {
  if (parts.length === 0) return
  const position = target.sizeBytes
  // The new segment can outgrow the old ones, because recompressed records may be larger than the producer's original.
  if (parts.reduce((end, { length }) => end + length, position) > REWRITTEN_SEGMENT_MAX_BYTES) {
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `Compaction would enlarge ${target.files.log} beyond ${REWRITTEN_SEGMENT_MAX_BYTES} bytes, so the segment stays. Lower segment.bytes for later ones.`,
    )
  }
  await writeFully(target.file, parts, position)
  for (const batch of parts) target.indexAppendedBatches(batch)
}

/**
 * Collects the batches of the new segment in offset order. Each run of removed batches of one leader epoch becomes one empty
 * batch, so that the offsets have no gap.
 */
class CompactedBatches {
  readonly #cpu: ChecksumsAndCodecs
  #finishedBatches: Uint8Array[] = []
  /** The offset range of the batches removed since the last kept or empty batch; null if the last batch was kept. */
  #removedOffsetRange: EmptyBatchOffsetRange | null = null

  constructor(cpu: ChecksumsAndCodecs) {
    this.#cpu = cpu
  }

  /** Takes ownership of `batch` without copying it. */
  keep(batch: Uint8Array): void {
    this.finishRemovedRange()
    this.#finishedBatches.push(batch)
  }

  drop({ baseOffset, nextOffset, leaderEpoch }: EmptyBatchOffsetRange): void {
    const run = this.#removedOffsetRange
    const joins = run?.leaderEpoch === leaderEpoch && nextOffset - run.baseOffset <= EMPTY_BATCH_OFFSETS_MAX
    if (!joins) this.finishRemovedRange()
    this.#removedOffsetRange = { baseOffset: joins ? run.baseOffset : baseOffset, nextOffset, leaderEpoch }
  }

  finishRemovedRange(): void {
    if (this.#removedOffsetRange !== null)
      this.#finishedBatches.push(emptyBatch(this.#removedOffsetRange, this.#cpu))
    this.#removedOffsetRange = null
  }

  /** Drains the finished batches for writing, except a run of removed batches that may still grow. */
  takeFinishedBatches(): readonly Uint8Array[] {
    const parts = this.#finishedBatches
    this.#finishedBatches = []
    return parts
  }
}
