// Finds where the valid batches of a segment resume after corrupt bytes. There are three ways: follow the length field of the corrupt
// batch, find its end by its checksum, or search byte by byte for a batch from which the rest of the file is valid. A record's value can
// contain bytes that look like a batch, so a plausible header alone never counts.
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
import { readFully, readRange } from '../files/file-io.ts'
import type { ReadableFile } from '../files/file-system.ts'
import {
  type BatchScanPosition,
  parseBatchHeader,
  type ScannedBatch,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import { RELATIVE_OFFSET_MAX } from './offset-index.ts'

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
  const batch = bytes === null ? null : parseBatchHeader({ bytes, at: 0, position })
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
      const batch = parseBatchHeader({ bytes: chunk, at, position: chunkPosition + at })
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
