// Verifies one segment for `vltava log verify`: its log file batch by batch, and its index files against that. Invalid bytes at the end of
// the active segment may be a torn tail, the remains of a write that a crash interrupted. That is only a note, and no corruption.

import { viewOf } from '../../../base/bytes.ts'
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { type FileHandle, readSmallFile } from '../files/file-system.ts'
import type { BatchScanPosition, ScannedBatch } from '../segment/batch-scan.ts'
import type { SegmentFilePaths } from '../segment/segment-files.ts'
import {
  isTrailer,
  OFFSET_INDEX_ENTRY_BYTES,
  type OffsetPosition,
  TIME_INDEX_ENTRY_BYTES,
  type TimeIndexEntry,
  verifiedEntryBytes,
} from '../segment/segment-indexes.ts'
import { findBatchAfterCorruption } from '../segment/segment-recovery.ts'
import { type CrcCheckedBatch, type InvalidBytes, walkBatches } from './batch-walk.ts'
import { RESTORE_REPLICA_ADVICE, type VerifyContext } from './verification-issues.ts'

const BAD_INDEX_ADVICE =
  'Nothing to do: reads check every entry that they follow. Without the file, it is made again.'

export interface LeaderEpochBatchRange {
  readonly epoch: LeaderEpoch
  readonly startOffset: Offset
  readonly path: string
  readonly position: number
  lastOffset: Offset
}

export interface SegmentCheckOptions extends VerifyContext {
  readonly files: SegmentFilePaths
  readonly baseOffset: Offset
  /** The base offset of the next segment; null for the active one, whose tail may be torn. */
  readonly nextBaseOffset: Offset | null
  /** All records below this offset were flushed. */
  readonly recoveryPoint: Offset
  /** The leader epoch of the last batch before this segment; -1 if there is none. */
  readonly leaderEpoch: LeaderEpoch
  /** The stored leader epochs; null if the file is missing or corrupt. */
  readonly epochs: ReadonlyEpochHistory | null
}

export interface CheckedSegment {
  readonly endOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  readonly leaderEpochRanges: readonly LeaderEpochBatchRange[]
}

/** Reports corruption as findings and continues after it. Throws file system errors. */
export async function verifySegment(options: SegmentCheckOptions): Promise<CheckedSegment> {
  const { fileSystem, files, baseOffset } = options
  // Read the indexes first: a running broker may add entries for batches beyond the file size read below.
  const offsetIndex = await readSmallFile(fileSystem, files.offsetIndex)
  const timeIndex = await readSmallFile(fileSystem, files.timeIndex)
  const handle = await fileSystem.open(files.log, 'read')
  try {
    const check = new SegmentCheck(options, {
      handle,
      sizeBytes: await handle.size(),
      offsetIndex: offsetIndex === null ? null : new OffsetIndexCheck(offsetIndex, baseOffset),
      timeIndex: timeIndex === null ? null : new TimeIndexCheck(timeIndex, baseOffset),
    })
    return await check.run()
  } finally {
    await handle.close()
  }
}

interface SegmentFile {
  readonly handle: FileHandle
  readonly sizeBytes: number
  readonly offsetIndex: OffsetIndexCheck | null
  readonly timeIndex: TimeIndexCheck | null
}

class SegmentCheck {
  readonly #options: SegmentCheckOptions
  readonly #file: SegmentFile
  readonly #leaderEpochRanges: LeaderEpochBatchRange[] = []
  #scannedUpTo: BatchScanPosition
  /** Once the segment is corrupt, index errors are not reported, since they probably have the same cause. */
  #hasCorruption = false
  /** Whether unparsable bytes precede the current batch. They were reported, so the offset gap that they cause is not. */
  #followsInvalidBytes = false

  constructor(options: SegmentCheckOptions, file: SegmentFile) {
    this.#options = options
    this.#file = file
    this.#scannedUpTo = { position: 0, offset: options.baseOffset, leaderEpoch: options.leaderEpoch }
  }

  async run(): Promise<CheckedSegment> {
    const { cpu, signal } = this.#options
    const { handle, sizeBytes } = this.#file
    for await (const found of walkBatches(handle, cpu, { position: 0, endPosition: sizeBytes })) {
      signal.throwIfAborted()
      const problem = this.#validateBatch(found)
      if (problem !== null) {
        this.#hasCorruption = true
        if (await this.#detectTornTail(problem)) break
        this.#reportCorruption(found, problem)
      } else if (found.kind === 'batch') this.#checkBatchDecompresses(found)
      if (found.kind === 'batch') this.#addBatch(found)
      this.#followsInvalidBytes = found.kind === 'garbage'
    }
    this.#checkEndOffset()
    this.#reportIndexProblems()
    return {
      endOffset: this.#scannedUpTo.offset,
      leaderEpoch: this.#scannedUpTo.leaderEpoch,
      leaderEpochRanges: this.#leaderEpochRanges,
    }
  }

  /** Describes what is wrong with the bytes at this place; null for a valid batch. */
  #validateBatch(found: CrcCheckedBatch | InvalidBytes): string | null {
    if (found.kind === 'garbage') return found.reason
    const offset = this.#followsInvalidBytes ? found.baseOffset : this.#scannedUpTo.offset
    const problem = describeOffsetOrEpochMismatch(found, { ...this.#scannedUpTo, offset })
    if (problem !== null) return problem
    return found.isCrcRight ? null : 'its checksum is wrong'
  }

  #checkBatchDecompresses({ bytes, at, sizeBytes, position, baseOffset, nextOffset }: CrcCheckedBatch): void {
    const stored = decompressStoredBatch(bytes.subarray(at, at + sizeBytes), this.#options.cpu)
    if (!(stored instanceof VltavaError)) return
    this.#addCorruptionFinding(
      { position, offset: baseOffset },
      `the offsets ${baseOffset} to ${nextOffset - 1} cannot be read: ${stored.message}`,
      `The batch came like this from its producer, so no replica has a better one. Consumers must seek to offset ${nextOffset}.`,
    )
  }

  #addBatch(batch: CrcCheckedBatch): void {
    const { files, onBatch } = this.#options
    const { baseOffset, nextOffset, leaderEpoch, position, sizeBytes } = batch
    const last = this.#leaderEpochRanges.at(-1)
    if (last?.epoch === leaderEpoch) last.lastOffset = nextOffset - 1
    else {
      this.#leaderEpochRanges.push({
        epoch: leaderEpoch,
        startOffset: baseOffset,
        path: files.log,
        position,
        lastOffset: nextOffset - 1,
      })
    }
    this.#file.offsetIndex?.addBatch(batch)
    this.#file.timeIndex?.addBatch(batch)
    this.#scannedUpTo = { position: position + sizeBytes, offset: nextOffset, leaderEpoch }
    onBatch(batch)
  }

  /** Decides, as recovery does, whether the rest of the file is a torn tail, and if so reports it. */
  async #detectTornTail(problem: string): Promise<boolean> {
    const { nextBaseOffset, recoveryPoint, findings, files, isDirectoryInUse } = this.#options
    const { handle, sizeBytes } = this.#file
    const { position, offset } = this.#scannedUpTo
    if (nextBaseOffset !== null || offset < recoveryPoint) return false
    const later = await findBatchAfterCorruption({
      handle,
      sizeBytes,
      segmentBaseOffset: this.#options.baseOffset,
      corruption: this.#scannedUpTo,
      validation: this.#options,
    })
    // If the log goes on after the invalid bytes, they are corruption. `later` is null if no batch follows, or if a sector before that
    // batch reads as zeros, which shows that the write was never flushed.
    if (later !== null) return false
    const meaning = isDirectoryInUse
      ? 'the process that uses the directory may be writing it right now'
      : 'a torn tail that was never acknowledged; the next start cuts it off'
    findings.note(files.log, `the last ${sizeBytes - position} bytes are no batch (${problem}): ${meaning}`, {
      position,
      offset,
    })
    return true
  }

  #reportCorruption(found: CrcCheckedBatch | InvalidBytes, problem: string): void {
    const { position } = found
    const location =
      found.kind === 'batch'
        ? `the batch of the offsets ${found.baseOffset} to ${found.nextOffset - 1}`
        : `${found.endPosition - position} bytes are no batch`
    const { offset: expected } = this.#scannedUpTo
    const offset = found.kind === 'batch' ? Math.min(expected, found.baseOffset) : expected
    this.#addCorruptionFinding({ position, offset }, `${location}: ${problem}`)
  }

  #addCorruptionFinding(place: OffsetPosition, what: string, advice = RESTORE_REPLICA_ADVICE): void {
    this.#options.findings.damage(this.#options.files.log, what, advice, place)
  }

  #checkEndOffset(): void {
    const { nextBaseOffset, recoveryPoint } = this.#options
    const { offset } = this.#scannedUpTo
    const report = (what: string): void => this.#addCorruptionFinding(this.#scannedUpTo, what)
    if (nextBaseOffset === null) {
      if (offset < recoveryPoint) {
        report(`the log ends at offset ${offset}, but all below ${recoveryPoint} had been flushed`)
      }
    } else if (offset < nextBaseOffset) {
      report(`the offsets ${offset} to ${nextBaseOffset - 1} are missing before the next segment`)
    } else if (offset > nextBaseOffset) {
      report(`it reaches to offset ${offset - 1}, but the next segment begins at ${nextBaseOffset}`)
    }
  }

  #reportIndexProblems(): void {
    const { files, nextBaseOffset, findings } = this.#options
    const { offsetIndex, timeIndex, sizeBytes } = this.#file
    if (offsetIndex === null || timeIndex === null) {
      // The active segment has no index files before the first checkpoint.
      if (nextBaseOffset === null || sizeBytes === 0) return
      if (offsetIndex === null) findings.note(files.offsetIndex, 'is missing; it is made again')
      if (timeIndex === null) findings.note(files.timeIndex, 'is missing; it is made again')
    }
    if (this.#hasCorruption) return
    this.#reportWrongEntry(files.offsetIndex, offsetIndex?.finish())
    this.#reportWrongEntry(files.timeIndex, timeIndex?.finish(this.#scannedUpTo.offset))
  }

  #reportWrongEntry(path: string, entry: InvalidIndexEntry | null | undefined): void {
    if (entry)
      this.#options.findings.warning(path, `an entry is wrong: ${entry.reason}`, BAD_INDEX_ADVICE, entry)
  }
}

/** Offsets must have no gaps and no overlaps, and leader epochs never go down. */
function describeOffsetOrEpochMismatch(batch: ScannedBatch, expected: BatchScanPosition): string | null {
  if (batch.baseOffset > expected.offset) {
    return `the offsets ${expected.offset} to ${batch.baseOffset - 1} are missing`
  }
  if (batch.baseOffset < expected.offset) {
    return `its base offset is ${batch.baseOffset}, but offsets up to ${expected.offset - 1} came before`
  }
  if (batch.leaderEpoch < Math.max(0, expected.leaderEpoch)) {
    return `its leader epoch is ${batch.leaderEpoch} after ${expected.leaderEpoch}`
  }
  return null
}

interface InvalidIndexEntry {
  readonly position: number
  readonly reason: string
}

/** Does not validate the entries; ignores an incomplete last one. */
export function parseOffsetEntries(bytes: Uint8Array, baseOffset: Offset): OffsetPosition[] {
  const view = viewOf(bytes)
  const entries: OffsetPosition[] = []
  for (let at = 0; at + OFFSET_INDEX_ENTRY_BYTES <= bytes.length; at += OFFSET_INDEX_ENTRY_BYTES) {
    entries.push({ offset: baseOffset + view.getUint32(at), position: view.getUint32(at + 4) })
  }
  return entries
}

/** Does not validate the entries; skips the checksum and an incomplete last one. */
export function parseTimeEntries(bytes: Uint8Array, baseOffset: Offset): TimeIndexEntry[] {
  const view = viewOf(bytes)
  const entries: TimeIndexEntry[] = []
  for (let at = 0; at + TIME_INDEX_ENTRY_BYTES <= bytes.length; at += TIME_INDEX_ENTRY_BYTES) {
    const timestampMs = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4)
    // The file ends with a trailer: an entry with the timestamp -2, and the CRC-32C of the other entries in place of an offset.
    if (isTrailer(timestampMs)) break
    entries.push({ timestampMs, offset: baseOffset + view.getUint32(at + 8) })
  }
  return entries
}

/**
 * Checks an offset index against the batches, and finds its first error. An index can be rebuilt, so its errors lose no records. Call
 * `addBatch` for each batch of the segment in order, then `finish`.
 */
class OffsetIndexCheck {
  readonly #entries: readonly OffsetPosition[]
  readonly #trailingBytes: number
  #nextEntryIndex = 0
  #firstInvalidEntry: InvalidIndexEntry | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseOffsetEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % OFFSET_INDEX_ENTRY_BYTES
  }

  addBatch(batch: ScannedBatch): void {
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry === undefined || entry.position > batch.position) return
    if (entry.position < batch.position)
      this.#recordInvalidEntry(`no batch begins at its position ${entry.position}`)
    else if (entry.offset !== batch.baseOffset) {
      this.#recordInvalidEntry(`it says offset ${entry.offset}, but the batch there has ${batch.baseOffset}`)
    }
    this.#nextEntryIndex++
  }

  finish(): InvalidIndexEntry | null {
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry !== undefined) this.#recordInvalidEntry(`no batch begins at its position ${entry.position}`)
    if (this.#trailingBytes > 0) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('the file ends within an entry')
    }
    return this.#firstInvalidEntry
  }

  #recordInvalidEntry(reason: string): void {
    this.#firstInvalidEntry ??= { position: this.#nextEntryIndex * OFFSET_INDEX_ENTRY_BYTES, reason }
  }
}

/** Like OffsetIndexCheck, for a time index. Each of its entries claims that no record below its offset has a later timestamp. */
export class TimeIndexCheck {
  readonly #entries: readonly TimeIndexEntry[]
  readonly #trailingBytes: number
  readonly #hasValidChecksum: boolean
  #nextEntryIndex = 0
  #maxTimestampMs = -1
  #firstInvalidEntry: InvalidIndexEntry | null = null

  constructor(bytes: Uint8Array, baseOffset: Offset) {
    this.#entries = parseTimeEntries(bytes, baseOffset)
    this.#trailingBytes = bytes.length % TIME_INDEX_ENTRY_BYTES
    this.#hasValidChecksum = bytes.length === 0 || verifiedEntryBytes(bytes) !== null
  }

  addBatch(batch: ScannedBatch): void {
    this.#checkUpTo(batch.baseOffset)
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, batch.maxTimestampMs)
  }

  finish(endOffset: Offset): InvalidIndexEntry | null {
    this.#checkUpTo(endOffset)
    const entry = this.#entries[this.#nextEntryIndex]
    if (entry !== undefined)
      this.#recordInvalidEntry(`its offset ${entry.offset} lies beyond the end ${endOffset}`)
    if (this.#trailingBytes > 0) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('the file ends within an entry')
    }
    if (!this.#hasValidChecksum) {
      this.#nextEntryIndex = this.#entries.length
      this.#recordInvalidEntry('its checksum is missing or wrong')
    }
    return this.#firstInvalidEntry
  }

  /** Checks the entries up to `offset`. All batches below it must have been added. */
  #checkUpTo(offset: Offset): void {
    for (;;) {
      const entry = this.#entries[this.#nextEntryIndex]
      if (entry === undefined || entry.offset > offset) return
      const before = this.#entries[this.#nextEntryIndex - 1]
      // The last entry may repeat a timestamp, to say how far the index reaches.
      const minStepMs = this.#nextEntryIndex === this.#entries.length - 1 ? 0 : 1
      if (
        before !== undefined &&
        (entry.offset <= before.offset || entry.timestampMs - before.timestampMs < minStepMs)
      ) {
        this.#recordInvalidEntry('it does not ascend')
      } else if (entry.timestampMs < this.#maxTimestampMs) {
        this.#recordInvalidEntry(
          `a record below offset ${entry.offset} is later than its time ${entry.timestampMs}`,
        )
      }
      this.#nextEntryIndex++
    }
  }

  #recordInvalidEntry(reason: string): void {
    this.#firstInvalidEntry ??= { position: this.#nextEntryIndex * TIME_INDEX_ENTRY_BYTES, reason }
  }
}
