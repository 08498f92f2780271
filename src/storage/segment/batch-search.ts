// Finds the batch with which a log goes on after damage.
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
/** A record can hold any number of copied headers, and each candidate costs a checksum of all bytes before it. */
const CHECKSUM_TRIES_MAX = 16

export interface BatchSearch {
  readonly handle: ReadableFile
  readonly sizeBytes: number
  /** The base offset of the segment. */
  readonly segmentOffset: Offset
  /** After the last sound batch. */
  readonly damage: ScanPoint
  readonly soundness: Soundness
  /** Sound batches that reach this offset belong to the log, whatever follows. Default: they must reach the end of the file. */
  readonly untilOffset?: Offset
}

/**
 * The first batch after the damage from which sound batches reach exactly to the end of the file. Batches copied into a record do
 * not: the record goes on after them.
 */
export async function findLaterBatch(search: BatchSearch): Promise<ScannedBatch | null> {
  for await (const batch of headersBehind(search)) if (await reachesEnd(search, batch)) return batch
  return null
}

/**
 * The sound batch exactly where the damaged one should end by its length. That is no accident, so the bytes after it do not
 * matter.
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
  // The checksum does not cover the base offset. If the damaged header does not confirm it, the following batch must.
  if (next.baseOffset === damage.offset + lastOffsetDeltaOf(header, 0) + 1) return batch
  const behind = await readHeaderAt(search, endPosition)
  if (behind !== null) return behind.baseOffset === next.nextOffset ? batch : null
  // A record takes more than a byte, so a batch has fewer offsets than bytes.
  return next.baseOffset < damage.offset + damagedBytes ? batch : null
}

/** The header at a position; null when there is none, or one that does not fit into this segment. */
async function readHeaderAt(
  { handle, sizeBytes, segmentOffset }: BatchSearch,
  position: number,
): Promise<ScannedBatch | null> {
  if (position + HEADER_BYTES > sizeBytes) return null
  const bytes = await readHeader(handle, position)
  const batch = bytes === null ? null : readScanned({ bytes, at: 0, position })
  return batch === null || typeof batch === 'string' || !isWithinReach(batch, segmentOffset) ? null : batch
}

/** Whether the index of a segment with this base offset reaches the batch. */
function isWithinReach({ nextOffset }: ScannedBatch, segmentOffset: Offset): boolean {
  return nextOffset - segmentOffset <= RELATIVE_OFFSET_MAX
}

/**
 * The batch after a damaged one whose checksum is right up to there: only its length or fields outside the checksum are damaged.
 * The returned batch need not be sound.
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

/** Checks the framing up to the end first, because checksums of other bytes could cost much. */
async function reachesEnd(search: BatchSearch, first: ScannedBatch): Promise<boolean> {
  const { handle, sizeBytes, soundness, untilOffset = Number.POSITIVE_INFINITY } = search
  const start = { position: first.position, offset: first.baseOffset, leaderEpoch: first.leaderEpoch }
  // The first batch alone proves nothing: its base offset may be damaged.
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
