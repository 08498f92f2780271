// Finds the next valid batch after corrupt bytes in a log file.
import type { Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  ATTRIBUTES_POSITION,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  lastOffsetDeltaOf,
  MAGIC,
  MAGIC_POSITION,
} from '../../record/batch-format.ts'
import { readFully, readRange } from '../files/file-io.ts'
import type { ReadableFile } from '../files/file-system.ts'
import {
  problemOf,
  readScanned,
  type ScannedBatch,
  type ScanPoint,
  type Soundness,
  scanBatches,
} from './batch-scan.ts'
import { RELATIVE_OFFSET_MAX } from './offset-index.ts'

const CHUNK_BYTES = 1024 * 1024
/** A record value can contain any number of fake batch headers, and each candidate costs a checksum of all bytes before it. */
const CHECKSUM_TRIES_MAX = 16

export interface BatchSearch {
  readonly handle: ReadableFile
  readonly sizeBytes: number
  /** The base offset of the segment. */
  readonly segmentOffset: Offset
  /** Where the corruption starts: the end of the last valid batch. */
  readonly damage: ScanPoint
  readonly soundness: Soundness
  /**
   * A chain of valid batches that reaches this offset is accepted, whatever follows. Default: it must reach the end of the file.
   */
  readonly untilOffset?: Offset
}

/**
 * The first batch after the corruption from which valid batches chain exactly to the end of the file. A batch embedded in a
 * record value does not qualify, because the rest of the record follows it.
 */
export async function findLaterBatch(search: BatchSearch): Promise<ScannedBatch | null> {
  for await (const batch of headersBehind(search)) if (await reachesEnd(search, batch)) return batch
  return null
}

/**
 * The valid batch exactly where the corrupt one ends according to its length field. That is strong enough evidence to ignore the
 * bytes after it.
 */
export async function findFramedBatch(search: BatchSearch): Promise<ScannedBatch | null> {
  const { handle, sizeBytes, damage, soundness } = search
  const header = await readHeader(handle, damage.position)
  if (header === null) return null
  const damagedBytes = batchSizeOf(header, 0)
  if (damagedBytes < HEADER_BYTES || damagedBytes > BATCH_ABSOLUTE_MAX_BYTES) return null
  const next = await readHeaderAt(search, damage.position + damagedBytes)
  if (next === null || next.position + next.sizeBytes > sizeBytes) return null
  if (next.baseOffset <= damage.offset || next.leaderEpoch < damage.leaderEpoch) return null
  const endPosition = next.position + next.sizeBytes
  const bytes = await readRange(handle, { position: next.position, endPosition })
  const batch = { ...next, bytes, at: 0 }
  if (bytes.length !== next.sizeBytes || problemOf(batch, soundness) !== null) return null
  // The checksum does not cover the base offset. If the corrupt header does not confirm it, the following batch must.
  if (next.baseOffset === damage.offset + lastOffsetDeltaOf(header, 0) + 1) return batch
  const behind = await readHeaderAt(search, endPosition)
  if (behind !== null) return behind.baseOffset === next.nextOffset ? batch : null
  // A record takes more than a byte, so a batch has fewer offsets than bytes.
  return next.baseOffset < damage.offset + damagedBytes ? batch : null
}

/** The header at a position; null if it is invalid or cannot belong to this segment. */
async function readHeaderAt(
  { handle, sizeBytes, segmentOffset }: BatchSearch,
  position: number,
): Promise<ScannedBatch | null> {
  if (position + HEADER_BYTES > sizeBytes) return null
  const bytes = await readHeader(handle, position)
  const batch = bytes === null ? null : readScanned({ bytes, at: 0, position })
  return batch === null || typeof batch === 'string' || !isWithinReach(batch, segmentOffset) ? null : batch
}

/** Whether the offsets of the batch fit the 31-bit relative offsets of this segment's index. */
function isWithinReach({ nextOffset }: ScannedBatch, segmentOffset: Offset): boolean {
  return nextOffset - segmentOffset <= RELATIVE_OFFSET_MAX
}

/**
 * Finds the end of a corrupt batch by its checksum, which works if only its length or other fields outside the checksum are
 * corrupt. @returns the following batch, which need not be valid.
 */
export async function findBehindChecksum(search: BatchSearch): Promise<ScannedBatch | null> {
  const { handle, damage, soundness } = search
  const header = await readHeader(handle, damage.position)
  if (header === null) return null
  const nextOffset = damage.offset + lastOffsetDeltaOf(header, 0) + 1
  let tries = 0
  for await (const batch of headersBehind(search)) {
    if (batch.position - damage.position > BATCH_ABSOLUTE_MAX_BYTES) return null
    if (batch.baseOffset !== nextOffset) continue
    if (++tries > CHECKSUM_TRIES_MAX) return null
    const bytes = await readRange(handle, { position: damage.position, endPosition: batch.position })
    if (soundness.cpu.crc32c(bytes.subarray(ATTRIBUTES_POSITION)) === crcOf(bytes, 0)) return batch
  }
  return null
}

/** The headers after the corruption that could continue this segment. */
function headersBehind(search: BatchSearch): AsyncGenerator<ScannedBatch> {
  const { damage, segmentOffset } = search
  return findHeaders(
    search,
    (batch) => batch.leaderEpoch >= damage.leaderEpoch && isWithinReach(batch, segmentOffset),
  )
}

/** Searches byte by byte after the corruption for plausible headers of batches that fit into the file. */
export async function* findHeaders(
  { handle, sizeBytes, damage }: Pick<BatchSearch, 'handle' | 'sizeBytes' | 'damage'>,
  accepts: (batch: ScannedBatch) => boolean = () => true,
): AsyncGenerator<ScannedBatch> {
  const chunk = new Uint8Array(Math.min(CHUNK_BYTES, sizeBytes - damage.position))
  let chunkPosition = damage.position + 1
  while (sizeBytes - chunkPosition >= HEADER_BYTES) {
    const filled = await readFully(handle, chunk, chunkPosition)
    for (let at = 0; at + HEADER_BYTES <= filled; at++) {
      if (chunk[at + MAGIC_POSITION] !== MAGIC) continue
      const batch = readScanned({ bytes: chunk, at, position: chunkPosition + at })
      if (typeof batch === 'string' || batch.baseOffset < damage.offset) continue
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

/** Whether valid batches chain from `first` to the end. Checks the framing first, because checksums are expensive. */
async function reachesEnd(search: BatchSearch, first: ScannedBatch): Promise<boolean> {
  const { handle, sizeBytes, soundness, untilOffset = Number.POSITIVE_INFINITY } = search
  const start = { position: first.position, offset: first.baseOffset, leaderEpoch: first.leaderEpoch }
  // The first batch alone proves nothing: its base offset may be corrupt.
  const isEnough = ({ baseOffset, position }: ScannedBatch): boolean =>
    baseOffset === untilOffset || (baseOffset > untilOffset && position > first.position)
  const framing = { handle, start, endPosition: sizeBytes }
  const framed = await scanBatches({
    ...framing,
    wholeBatches: false,
    visit: (batch) => (isEnough(batch) ? 'stop' : undefined),
  })
  if (framed.damage !== null && framed.end.offset < untilOffset) return false
  const checked = await scanBatches({
    ...framing,
    wholeBatches: true,
    visit(batch) {
      if (isEnough(batch)) return 'stop'
      return problemOf(batch, soundness) === null ? undefined : { damage: 'unsound' }
    },
  })
  return checked.damage === null || checked.end.offset >= untilOffset
}
