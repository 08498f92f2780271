// Verifies the framing, magic, offsets, leader epochs and checksums of all or part of a segment. After corruption it resumes at the next
// valid batch, so that one flipped bit costs one batch, not the rest of the segment.
//
// There are three ways to find that batch: follow the length field of the corrupt batch, find its end by its checksum, or search byte by
// byte for a batch from which the rest of the file is valid. A record's value can contain bytes that look like a batch, so a plausible
// header alone never counts.

import {
  ATTRIBUTES_POSITION,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  lastOffsetDeltaOf,
  MAGIC,
  MAGIC_POSITION,
} from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { type ReadableFile, readFully, readRange } from '../files/file-system.ts'
import {
  type BatchScanPosition,
  hasValidCrc,
  parseBatchHeader,
  type ScannedBatch,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import type { SegmentView } from './open-segment.ts'
import { RELATIVE_OFFSET_MAX } from './segment-indexes.ts'

/** A corrupt byte range of a log file, and the offsets that it should hold. */
export interface Corruption {
  readonly position: number
  /** The file position after the corrupt range; equal to `position` if bytes are missing from the file. */
  readonly endPosition: number
  readonly offset: Offset
  /** The offset after the last affected record. It exceeds the verified range if the next valid batch lies beyond that. */
  readonly endOffset: Offset
  readonly reason: string
}

interface VerifyOptions extends ValidationContext {
  readonly open: SegmentView
  readonly start: BatchScanPosition
  readonly endOffset: Offset
  /** Whether `endOffset` is the end of the segment, so that a batch that extends beyond it is corrupt. */
  readonly isSegmentEnd: boolean
  readonly endPosition: number
  readonly visit?: (batch: ScannedBatch) => void
}

export interface VerifyResult {
  readonly corruptions: readonly Corruption[]
  /** The file position at which the scan reached `endOffset`; null if that lies in corrupt bytes. */
  readonly end: BatchScanPosition | null
}

export async function verifyBatches(options: VerifyOptions): Promise<VerifyResult> {
  const { open, endOffset, endPosition, visit } = options
  const corruptions: Corruption[] = []
  let start = options.start
  while (start.offset < endOffset) {
    const { end, corruption } = await scanBatches({
      handle: open.handle,
      start,
      endPosition,
      readsWholeBatches: true,
      visit(batch) {
        if (batch.baseOffset >= endOffset) return 'stop'
        const problem = validateStoredBatch(batch, options)
        if (problem !== null) return { corruption: problem }
        if (options.isSegmentEnd && batch.nextOffset > endOffset) {
          return { corruption: `it reaches to offset ${batch.nextOffset}, into the next segment` }
        }
        visit?.(batch)
        return undefined
      },
    })
    if (end.offset >= endOffset) return { corruptions, end }
    const resume = corruption === null ? null : await findPositionAfterCorruption(options, end)
    corruptions.push({
      position: end.position,
      endPosition: resume?.position ?? endPosition,
      offset: end.offset,
      endOffset: resume?.offset ?? endOffset,
      reason: corruption ?? 'the file ends',
    })
    if (resume === null) return { corruptions, end: null }
    start = resume
  }
  return { corruptions, end: start }
}

/** Where the verification resumes; null if no valid batch follows. It does not search by checksum, as segment-recovery.ts does. */
async function findPositionAfterCorruption(
  options: VerifyOptions,
  corruption: BatchScanPosition,
): Promise<BatchScanPosition | null> {
  const { open, endPosition, endOffset } = options
  const last = await endOfCorruptLastBatch(options, corruption)
  if (last !== null) return last
  const search = {
    handle: open.handle,
    sizeBytes: endPosition,
    segmentBaseOffset: open.baseOffset,
    validation: options,
    untilOffset: endOffset,
  }
  const later =
    (await findNextBatchByLengthField({ ...search, corruption })) ??
    (await findValidSuffixStart({ ...search, corruption: { ...corruption, offset: corruption.offset + 1 } }))
  // `validateStoredBatch` checks the exact leader epoch, so the scan only needs a lower bound.
  return later === null
    ? null
    : { position: later.position, offset: later.baseOffset, leaderEpoch: corruption.leaderEpoch }
}

/** The end of the file, if the corrupt batch is the last one and only its base offset or leader epoch is wrong. */
async function endOfCorruptLastBatch(
  { open, cpu, endPosition }: VerifyOptions,
  corruption: BatchScanPosition,
): Promise<BatchScanPosition | null> {
  const sizeBytes = endPosition - corruption.position
  if (sizeBytes < HEADER_BYTES || sizeBytes > BATCH_ABSOLUTE_MAX_BYTES) return null
  const { position } = corruption
  const header = await readRange(open.handle, { position, endPosition: position + HEADER_BYTES })
  if (header.length < HEADER_BYTES || batchSizeOf(header, 0) !== sizeBytes) return null
  const bytes = await readRange(open.handle, { position, endPosition })
  if (bytes.length < sizeBytes || !hasValidCrc({ bytes, at: 0, sizeBytes }, cpu)) return null
  const offset = corruption.offset + lastOffsetDeltaOf(bytes, 0) + 1
  return offset > corruption.offset
    ? { position: corruption.position + sizeBytes, offset, leaderEpoch: corruption.leaderEpoch }
    : null
}

const CHUNK_BYTES = 1024 * 1024
/** Limits the search by checksum: a record value can contain any number of fake batch headers, each costing one checksum. */
const CHECKSUM_TRIES_MAX = 16

export interface SearchPastCorruption {
  readonly handle: ReadableFile
  readonly sizeBytes: number
  readonly segmentBaseOffset: Offset
  /** Where the corruption starts: the end of the last valid batch. */
  readonly corruption: BatchScanPosition
  readonly validation: ValidationContext
  /** A candidate batch is accepted if valid batches follow it up to this offset. Default: up to the end of the file. */
  readonly untilOffset?: Offset
}

/**
 * The first batch after the corruption from which valid batches chain exactly to the end of the file. A batch embedded in a
 * record value does not qualify, because the rest of the record follows it.
 */
export async function findValidSuffixStart(search: SearchPastCorruption): Promise<ScannedBatch | null> {
  for await (const batch of candidateHeaders(search)) if (await isValidUpToEnd(search, batch)) return batch
  return null
}

/**
 * Finds the valid batch that starts exactly where the corrupt one ends according to its length field. Such a match is reliable,
 * so the rest of the file need not be valid.
 */
export async function findNextBatchByLengthField(search: SearchPastCorruption): Promise<ScannedBatch | null> {
  const { handle, sizeBytes, corruption, validation } = search
  const header = await readHeader(handle, corruption.position)
  if (header === null) return null
  const corruptBytes = batchSizeOf(header, 0)
  if (corruptBytes < HEADER_BYTES || corruptBytes > BATCH_ABSOLUTE_MAX_BYTES) return null
  const next = await readHeaderAt(search, corruption.position + corruptBytes)
  if (next === null || next.position + next.sizeBytes > sizeBytes) return null
  if (next.baseOffset <= corruption.offset || next.leaderEpoch < corruption.leaderEpoch) return null
  const endPosition = next.position + next.sizeBytes
  const bytes = await readRange(handle, { position: next.position, endPosition })
  const batch = { ...next, bytes, at: 0 }
  if (bytes.length !== next.sizeBytes || validateStoredBatch(batch, validation) !== null) return null
  // The checksum does not cover the base offset, so the next batch's base offset must agree with the corrupt batch's header, or
  // else with the batch after it.
  if (next.baseOffset === corruption.offset + lastOffsetDeltaOf(header, 0) + 1) return batch
  const following = await readHeaderAt(search, endPosition)
  if (following !== null) return following.baseOffset === next.nextOffset ? batch : null
  // No header follows, so only check plausibility: the corrupt batch cannot span more offsets than it has bytes.
  return next.baseOffset < corruption.offset + corruptBytes ? batch : null
}

/** The header at a position; null if it is invalid or cannot belong to this segment. */
async function readHeaderAt(
  { handle, sizeBytes, segmentBaseOffset }: SearchPastCorruption,
  position: number,
): Promise<ScannedBatch | null> {
  if (position + HEADER_BYTES > sizeBytes) return null
  const bytes = await readHeader(handle, position)
  const batch = bytes === null ? null : parseBatchHeader(bytes, 0, position)
  return batch === null || typeof batch === 'string' || !fitsSegmentIndex(batch, segmentBaseOffset)
    ? null
    : batch
}

function fitsSegmentIndex({ nextOffset }: ScannedBatch, segmentBaseOffset: Offset): boolean {
  return nextOffset - segmentBaseOffset <= RELATIVE_OFFSET_MAX
}

/**
 * Finds the end of a corrupt batch by its checksum, which works if only fields outside the checksum, such as the length, are
 * corrupt. Returns the following batch, which need not be valid.
 */
export async function findNextBatchByChecksum(search: SearchPastCorruption): Promise<ScannedBatch | null> {
  const { handle, corruption, validation } = search
  const header = await readHeader(handle, corruption.position)
  if (header === null) return null
  const nextOffset = corruption.offset + lastOffsetDeltaOf(header, 0) + 1
  let tries = 0
  for await (const batch of candidateHeaders(search)) {
    if (batch.position - corruption.position > BATCH_ABSOLUTE_MAX_BYTES) return null
    if (batch.baseOffset !== nextOffset) continue
    if (++tries > CHECKSUM_TRIES_MAX) return null
    const bytes = await readRange(handle, { position: corruption.position, endPosition: batch.position })
    if (validation.cpu.crc32c(bytes.subarray(ATTRIBUTES_POSITION)) === crcOf(bytes, 0)) return batch
  }
  return null
}

function candidateHeaders(search: SearchPastCorruption): AsyncGenerator<ScannedBatch> {
  const { corruption, segmentBaseOffset } = search
  return findHeaders(
    search,
    (batch) => batch.leaderEpoch >= corruption.leaderEpoch && fitsSegmentIndex(batch, segmentBaseOffset),
  )
}

/** Searches byte by byte after the corruption for plausible headers of batches that fit into the file. */
export async function* findHeaders(
  { handle, sizeBytes, corruption }: Pick<SearchPastCorruption, 'handle' | 'sizeBytes' | 'corruption'>,
  accepts: (batch: ScannedBatch) => boolean = () => true,
  chunkBytes = CHUNK_BYTES,
): AsyncGenerator<ScannedBatch> {
  const chunk = new Uint8Array(Math.min(chunkBytes, sizeBytes - corruption.position))
  let chunkPosition = corruption.position + 1
  while (sizeBytes - chunkPosition >= HEADER_BYTES) {
    const filled = await readFully(handle, chunk, chunkPosition)
    for (let at = 0; at + HEADER_BYTES <= filled; at++) {
      if (chunk[at + MAGIC_POSITION] !== MAGIC) continue
      const batch = parseBatchHeader(chunk, at, chunkPosition + at)
      if (typeof batch === 'string' || batch.baseOffset < corruption.offset) continue
      if (batch.position + batch.sizeBytes <= sizeBytes && accepts(batch)) yield batch
    }
    if (filled < chunk.length) return
    chunkPosition += filled - HEADER_BYTES + 1
  }
}

async function readHeader(handle: ReadableFile, position: number): Promise<Uint8Array | null> {
  const header = await readRange(handle, { position, endPosition: position + HEADER_BYTES })
  return header.length === HEADER_BYTES ? header : null
}

/** Whether the file has only valid batches from `first` to the end of the search. Checks lengths before the costly checksums. */
async function isValidUpToEnd(search: SearchPastCorruption, first: ScannedBatch): Promise<boolean> {
  const { handle, sizeBytes, validation, untilOffset = Number.POSITIVE_INFINITY } = search
  const start = { position: first.position, offset: first.baseOffset, leaderEpoch: first.leaderEpoch }
  // The first batch's base offset may be corrupt, so it ends the search only if it equals `untilOffset` exactly.
  const isPastTarget = ({ baseOffset, position }: ScannedBatch): boolean =>
    baseOffset === untilOffset || (baseOffset > untilOffset && position > first.position)
  const framing = { handle, start, endPosition: sizeBytes }
  const framed = await scanBatches({
    ...framing,
    readsWholeBatches: false,
    visit: (batch) => (isPastTarget(batch) ? 'stop' : undefined),
  })
  if (framed.corruption !== null && framed.end.offset < untilOffset) return false
  const checked = await scanBatches({
    ...framing,
    readsWholeBatches: true,
    visit(batch) {
      if (isPastTarget(batch)) return 'stop'
      return validateStoredBatch(batch, validation) === null ? undefined : { corruption: 'unsound' }
    },
  })
  return checked.corruption === null || checked.end.offset >= untilOffset
}
