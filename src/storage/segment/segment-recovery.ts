// Recovers the active segment after any kind of shutdown, so that it holds whole batches only:
//
// - Below the recovery point everything was flushed, so invalid bytes are corruption.
// - Above it, valid batches are kept. They are rewritten and fsynced, because the page cache may show bytes that never reached
//   the disk.
// - A torn tail after them was never acknowledged, and is truncated.
import type { Cpu } from '../../base/cpu.ts'
import type { EpochView } from '../../log/epoch-history.ts'
import type { Offset } from '../../model/ids.ts'
import { readFully, writeFully } from '../files/file-io.ts'
import { CorruptLogError, problemOf, type ScanPoint, type ScanResult, scanBatches } from './batch-scan.ts'
import { type Damage, verifyBatches } from './batch-verifier.ts'
import { RELATIVE_OFFSET_MAX } from './offset-index.ts'
import type { OpenSegment } from './open-segment.ts'
import { findRecordsBehindDamage, wasNeverWritten } from './torn-tail.ts'

export interface RecoveryOptions {
  readonly open: OpenSegment
  /** All records below this offset were flushed. */
  readonly recoveryPoint: Offset
  /** The stored leader epochs; null if their file is lost. */
  readonly epochs: EpochView | null
  readonly cpu: Cpu
  /** Whether to return corruption in the result instead of throwing CorruptLogError. */
  readonly toleratesDamage: boolean
  /** Called before truncating bytes that may have been acknowledged, so that the caller can record that durably. */
  readonly beforeCut: () => Promise<void>
}

/** The torn tail that recovery truncated. */
export interface DroppedTail {
  /** The log end offset after the truncation. */
  readonly offset: Offset
  readonly bytes: number
  /** Why the first truncated bytes were not a valid batch. */
  readonly reason: string
}

export interface RecoveredSegment {
  readonly endOffset: Offset
  readonly droppedTail: DroppedTail | null
  /** In offset order. */
  readonly damages: readonly Damage[]
  /** Whether the corruption extends to the end of the file. `endOffset` is then the recovery point; the real end is unknown. */
  readonly isEndLost: boolean
}

/** @throws CorruptLogError, with nothing changed, unless corruption is tolerated. */
export async function recoverSegment(options: RecoveryOptions): Promise<RecoveredSegment> {
  const { open, toleratesDamage } = options
  const recoveryPoint = Math.max(options.recoveryPoint, open.baseOffset)
  await open.loadIndexes(open.baseOffset + RELATIVE_OFFSET_MAX + 1)
  const flushed = await walkFlushed(options, recoveryPoint)
  const verified = flushed.end === null ? null : await verifyTail(options, flushed.end)
  const damages = [...flushed.damages, ...(verified?.damages ?? [])]
  if (damages.length > 0 && !toleratesDamage)
    throw new CorruptLogError(open.files.log, damages[0]!, damages[0]!.reason)
  if (flushed.end === null || verified === null) {
    return { endOffset: recoveryPoint, droppedTail: null, damages, isEndLost: true }
  }
  const cut = verified.end
  if (cut.position > flushed.end.position) {
    await writeAgain(open, { position: flushed.end.position, endPosition: cut.position })
    await open.handle.sync()
  }
  const recovered = { endOffset: cut.offset, damages, isEndLost: false }
  const bytes = open.sizeBytes - cut.position
  if (bytes === 0) return { ...recovered, droppedTail: null }
  if (!(await wasNeverWritten(open.handle, { position: cut.position, sizeBytes: open.sizeBytes }))) {
    await options.beforeCut()
  }
  // The index files may have entries for the truncated records, whose offsets will be reused.
  await open.removeIndexFiles()
  await open.truncate(cut.position)
  return { ...recovered, droppedTail: { offset: cut.offset, bytes, reason: verified.torn! } }
}

interface Flushed {
  readonly damages: readonly Damage[]
  /** The first batch boundary at or beyond the recovery point; null if corruption hides it. */
  readonly end: ScanPoint | null
}

/** Scans the headers from the last index entry to the recovery point. Verifies checksums only if the headers are inconsistent. */
async function walkFlushed(options: RecoveryOptions, recoveryPoint: Offset): Promise<Flushed> {
  const { open } = options
  const start = { ...open.cutIndexes(recoveryPoint), leaderEpoch: -1 }
  const walked = await walkTo(open, start, recoveryPoint)
  if (walked.damage === null && walked.end.offset === recoveryPoint) return { damages: [], end: walked.end }
  if (walked.damage !== null && walked.end.position === start.position && start.offset > open.baseOffset) {
    // The index entry is wrong, or the batch that it points to is corrupt.
    await open.dropOffsetIndex()
    const again = await walkTo(open, { ...open.cutIndexes(open.baseOffset), leaderEpoch: -1 }, recoveryPoint)
    if (again.damage === null && again.end.offset === recoveryPoint) return { damages: [], end: again.end }
  }
  // A corrupt header may only be noticed at the next batch, so use the checksums to locate it.
  const { damages, end } = await verifyBatches({
    ...options,
    start: { ...open.cutIndexes(recoveryPoint), leaderEpoch: -1 },
    endOffset: recoveryPoint,
    endsThere: false,
    endPosition: open.sizeBytes,
    visit: (batch) => open.noteBatch(batch),
  })
  const reason = (found: string): string => `${found}, but all below offset ${recoveryPoint} had been flushed`
  return { damages: damages.map((damage) => ({ ...damage, reason: reason(damage.reason) })), end }
}

function walkTo(open: OpenSegment, start: ScanPoint, recoveryPoint: Offset): Promise<ScanResult> {
  return scanBatches({
    handle: open.handle,
    start,
    endPosition: open.sizeBytes,
    wholeBatches: false,
    visit(batch) {
      if (batch.nextOffset > recoveryPoint) return 'stop'
      open.noteBatch(batch)
      return undefined
    },
  })
}

interface VerifiedTail {
  readonly damages: readonly Damage[]
  /** The end of the log. */
  readonly end: ScanPoint
  /** Why the bytes after `end` are not a valid batch; null if the file ends at `end`. */
  readonly torn: string | null
}

/** Verifies the batches above the recovery point. */
async function verifyTail(options: RecoveryOptions, start: ScanPoint): Promise<VerifiedTail> {
  const { open } = options
  const damages: Damage[] = []
  for (let at = start; ; ) {
    const { end, damage } = await scanBatches({
      handle: open.handle,
      start: at,
      endPosition: open.sizeBytes,
      wholeBatches: true,
      visit(batch) {
        const problem = problemOf(batch, options)
        if (problem !== null) return { damage: problem }
        open.noteBatch(batch)
        return undefined
      },
    })
    if (damage === null) return { damages, end, torn: null }
    const later = await findRecordsBehindDamage({
      handle: open.handle,
      sizeBytes: open.sizeBytes,
      segmentOffset: open.baseOffset,
      damage: end,
      soundness: options,
    })
    if (later === null) return { damages, end, torn: damage }
    damages.push({
      position: end.position,
      endPosition: later.position,
      offset: end.offset,
      endOffset: later.baseOffset,
      reason: `${damage}, but the log goes on behind it at offset ${later.baseOffset}`,
    })
    at = { position: later.position, offset: later.baseOffset, leaderEpoch: end.leaderEpoch }
  }
}

/** Rewrites the bytes in place to make their pages dirty, so that the next fsync really writes them. */
async function writeAgain(
  open: OpenSegment,
  range: { readonly position: number; readonly endPosition: number },
): Promise<void> {
  const chunk = new Uint8Array(Math.min(1024 * 1024, range.endPosition - range.position))
  for (let position = range.position; position < range.endPosition; position += chunk.length) {
    const bytes = chunk.subarray(0, Math.min(chunk.length, range.endPosition - position))
    await readFully(open.handle, bytes, position)
    await writeFully(open.handle, [bytes], position)
  }
}
