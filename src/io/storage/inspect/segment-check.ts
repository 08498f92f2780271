// Verifies one segment for `vltava log verify`: its log file batch by batch, and its index files against that. Invalid bytes at the end of
// the active segment may be a torn tail, the remains of a write that a crash interrupted. That is only a note, and no corruption.
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import { type FileHandle, readSmallFile } from '../files/file-system.ts'
import type { BatchScanPosition, ScannedBatch } from '../segment/batch-scan.ts'
import type { SegmentFilePaths } from '../segment/segment-files.ts'
import type { OffsetPosition } from '../segment/segment-indexes.ts'
import { findBatchAfterCorruption } from '../segment/segment-recovery.ts'
import { type CrcCheckedBatch, type InvalidBytes, walkBatches } from './batch-walk.ts'
import { type InvalidIndexEntry, OffsetIndexCheck, TimeIndexCheck } from './index-check.ts'
import type { VerificationIssueList } from './verification-issues.ts'

export const RESTORE_REPLICA_ADVICE =
  'Stop the broker, keep a copy of the directory of this partition, remove it and start the broker again while another ' +
  'replica leads: it copies the log from there.'
const BAD_INDEX_ADVICE =
  'Nothing to do: reads check every entry that they follow. Without the file, it is made again.'

export interface LeaderEpochBatchRange {
  readonly epoch: LeaderEpoch
  readonly startOffset: Offset
  readonly path: string
  readonly position: number
  lastOffset: Offset
}

export interface VerifyContext extends FileDependencies {
  readonly findings: VerificationIssueList
  readonly isDirectoryInUse: boolean
  readonly signal: AbortSignal
  readonly onBatch: (batch: CrcCheckedBatch) => void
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

interface SegmentFileAndIndexChecks {
  readonly handle: FileHandle
  readonly sizeBytes: number
  readonly offsetIndex: OffsetIndexCheck | null
  readonly timeIndex: TimeIndexCheck | null
}

class SegmentCheck {
  readonly #options: SegmentCheckOptions
  readonly #fileAndIndexChecks: SegmentFileAndIndexChecks
  readonly #leaderEpochRanges: LeaderEpochBatchRange[] = []
  #scannedUpTo: BatchScanPosition
  /** Once the segment is corrupt, index errors are not reported, since they probably have the same cause. */
  #hasCorruption = false
  /** Whether unparsable bytes precede the current batch. They were reported, so the offset gap that they cause is not. */
  #followsInvalidBytes = false

  constructor(options: SegmentCheckOptions, fileAndIndexChecks: SegmentFileAndIndexChecks) {
    this.#options = options
    this.#fileAndIndexChecks = fileAndIndexChecks
    this.#scannedUpTo = { position: 0, offset: options.baseOffset, leaderEpoch: options.leaderEpoch }
  }

  async run(): Promise<CheckedSegment> {
    const { cpu, signal } = this.#options
    const { handle, sizeBytes } = this.#fileAndIndexChecks
    for await (const found of walkBatches({ handle, cpu, position: 0, endPosition: sizeBytes })) {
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
    this.#fileAndIndexChecks.offsetIndex?.addBatch(batch)
    this.#fileAndIndexChecks.timeIndex?.addBatch(batch)
    this.#scannedUpTo = { position: position + sizeBytes, offset: nextOffset, leaderEpoch }
    onBatch(batch)
  }

  /** Decides, as recovery does, whether the rest of the file is a torn tail, and if so reports it. */
  async #detectTornTail(problem: string): Promise<boolean> {
    const { nextBaseOffset, recoveryPoint, findings, files, isDirectoryInUse } = this.#options
    const { handle, sizeBytes } = this.#fileAndIndexChecks
    const { position, offset } = this.#scannedUpTo
    if (nextBaseOffset !== null || offset < recoveryPoint) return false
    const later = await findBatchAfterCorruption({
      handle,
      sizeBytes,
      segmentBaseOffset: this.#options.baseOffset,
      corruption: this.#scannedUpTo,
      validation: this.#options,
    })
    if (later !== null) return false
    const meaning = isDirectoryInUse
      ? 'the process that uses the directory may be writing it right now'
      : 'a torn tail that was never acknowledged; the next start cuts it off'
    findings.add({
      severity: 'note',
      path: files.log,
      position,
      offset,
      what: `the last ${sizeBytes - position} bytes are no batch (${problem}): ${meaning}`,
      advice: null,
    })
    return true
  }

  #reportCorruption(found: CrcCheckedBatch | InvalidBytes, problem: string): void {
    const { position } = found
    const location =
      found.kind === 'batch'
        ? `the batch of the offsets ${found.baseOffset} to ${found.nextOffset - 1}`
        : `${found.endPosition - position} bytes are no batch`
    const offset = Math.min(
      this.#scannedUpTo.offset,
      found.kind === 'batch' ? found.baseOffset : this.#scannedUpTo.offset,
    )
    this.#addCorruptionFinding({ position, offset }, `${location}: ${problem}`)
  }

  #addCorruptionFinding(
    { position, offset }: OffsetPosition,
    what: string,
    advice = RESTORE_REPLICA_ADVICE,
  ): void {
    const { findings, files } = this.#options
    findings.add({ severity: 'damage', path: files.log, position, offset, what, advice })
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
    const { files, nextBaseOffset } = this.#options
    const { offsetIndex, timeIndex, sizeBytes } = this.#fileAndIndexChecks
    if (offsetIndex === null || timeIndex === null) {
      // The active segment has no index files before the first checkpoint.
      if (nextBaseOffset === null || sizeBytes === 0) return
      if (offsetIndex === null) this.#reportIndexIssue(files.offsetIndex, null)
      if (timeIndex === null) this.#reportIndexIssue(files.timeIndex, null)
    }
    if (this.#hasCorruption) return
    const offsetProblem = offsetIndex?.finish() ?? null
    if (offsetProblem !== null) this.#reportIndexIssue(files.offsetIndex, offsetProblem)
    const timeProblem = timeIndex?.finish(this.#scannedUpTo.offset) ?? null
    if (timeProblem !== null) this.#reportIndexIssue(files.timeIndex, timeProblem)
  }

  #reportIndexIssue(path: string, problem: InvalidIndexEntry | null): void {
    this.#options.findings.add({
      severity: problem === null ? 'note' : 'warning',
      path,
      position: problem?.position ?? null,
      offset: null,
      what: problem === null ? 'is missing; it is made again' : `an entry is wrong: ${problem.reason}`,
      advice: problem === null ? null : BAD_INDEX_ADVICE,
    })
  }
}
