// Tracks the corrupt ranges of one log: finds new ones, and notices when they are repaired. Corruption never closes a log: reads
// of a corrupt range fail with CORRUPT_MESSAGE, other reads continue, and no offset is assigned twice.
//
// A *scrub* is the periodic, throttled verification of the whole log. The segments' `generation` changes when records are removed or moved,
// which voids a verification in progress.
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { LogObserver } from '../append/log-settings.ts'
import {
  type BatchScanPosition,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from '../segment/batch-scan.ts'
import { type Corruption, verifyBatches } from '../segment/batch-verifier.ts'
import type { LogSegment, LogSegments } from '../segment/log-segment.ts'
import { SegmentRemovedError } from '../segment/pooled-file.ts'
import { type CorruptRange, CorruptRanges, type CorruptRangesFile } from './corrupt-ranges.ts'
import type { LogStartTrimmer } from './log-start-trimmer.ts'

export interface PersistedCorruptionState {
  readonly file: CorruptRangesFile
  readonly ranges: readonly CorruptRange[]
  /** Whether flushed records may be missing from the end of the log, as found now or before a restart. */
  readonly endLost: boolean
  /** Whether recovery truncated possibly acknowledged bytes, now or before a restart. */
  readonly tailDropped: boolean
}

interface LogCorruptionTrackerOptions {
  readonly segments: LogSegments
  readonly epochs: { readonly view: ReadonlyEpochHistory }
  readonly trimmer: LogStartTrimmer
  readonly observer: LogObserver
  readonly corruptionAtStartup: PersistedCorruptionState
}

export class LogCorruptionTracker {
  readonly #options: LogCorruptionTrackerOptions
  readonly #ranges: CorruptRanges
  /** Concurrent calls for one segment share one verification. */
  readonly #runningVerifications = new Map<LogSegment, Promise<boolean>>()
  #rangeChangeCount = 0
  #mayHaveLostLastRecords: boolean
  #wasTruncatedByRecovery: boolean
  #isClosed = false
  #pendingSaves: Promise<void> = Promise.resolve()

  constructor(options: LogCorruptionTrackerOptions) {
    const { ranges, endLost, tailDropped } = options.corruptionAtStartup
    this.#options = options
    this.#ranges = new CorruptRanges(ranges)
    this.#mayHaveLostLastRecords = endLost
    this.#wasTruncatedByRecovery = tailDropped
    for (const range of ranges) if (this.#isAboveLogStart(range)) this.#logCorruption(range)
  }

  get firstReadableOffset(): Offset {
    return this.#options.trimmer.firstReadableOffset
  }

  get validationContext(): ValidationContext {
    return { cpu: this.#options.segments.context.cpu, epochs: this.#options.epochs.view }
  }

  /** The corrupt ranges in offset order, except those entirely below the log start offset. */
  get corruptRanges(): readonly CorruptRange[] {
    const { all } = this.#ranges
    return all.every((range) => this.#isAboveLogStart(range))
      ? all
      : all.filter((range) => this.#isAboveLogStart(range))
  }

  corruptRangeAt(offset: Offset): CorruptRange | undefined {
    return this.corruptRanges.find((range) => range.offset <= offset && offset < range.endOffset)
  }

  get corruptRangeChangeCount(): number {
    return this.#rangeChangeCount
  }

  isSegmentCorrupt({ baseOffset }: LogSegment): boolean {
    return this.#ranges.all.some((range) => range.segmentBaseOffset === baseOffset)
  }

  /** Whether flushed records may be missing from the log's end. The replica must leave and rejoin the ISR before it may lead. */
  get mayHaveLostLastRecords(): boolean {
    return this.#mayHaveLostLastRecords
  }

  /** Call once the replica has left the ISR and the ELR, so that it refetches the missing records. The change is saved. */
  async clearLostRecordsFlag(): Promise<void> {
    this.#mayHaveLostLastRecords = false
    this.#saveCorruptRanges()
    await this.#pendingSaves
  }

  /**
   * Whether recovery truncated bytes that may have been acknowledged: a flipped bit in the last batch looks like a torn write.
   * The replica must not count as having all committed records.
   */
  get wasTruncatedByRecovery(): boolean {
    return this.#wasTruncatedByRecovery
  }

  /** Call once the controller has durably recorded that recovery truncated this replica's log. */
  async clearRecoveryTruncationFlag(): Promise<void> {
    this.#wasTruncatedByRecovery = false
    this.#saveCorruptRanges()
    await this.#pendingSaves
  }

  positionAfterCorruption(segment: LogSegment, offset: Offset): BatchScanPosition | null {
    return this.#ranges.positionAfterCorruption(segment.baseOffset, offset)
  }

  /** Whether the range is still corrupt and the log still open. */
  isCorrupt(range: CorruptRange): boolean {
    return !this.#isClosed && this.#ranges.has(range) && this.#isAboveLogStart(range)
  }

  /**
   * The offset of the next known corruption after `offset`; Infinity if there is none.
   * @throws VltavaError CORRUPT_MESSAGE if `offset` itself is in a corrupt range.
   */
  nextCorruptOffset(offset: Offset): Offset {
    this.throwIfCorrupt(offset)
    return this.#ranges.nextCorruptOffsetAfter(offset)
  }

  /** @throws VltavaError CORRUPT_MESSAGE if `offset` is in a known corrupt range. */
  throwIfCorrupt(offset: Offset): void {
    const corrupt = this.#ranges.rangeContaining(offset)
    if (corrupt !== undefined) throw corruptRangeError(corrupt)
  }

  /** Verifies all that is written of a segment, and updates its corrupt ranges. Returns whether the segment is corrupt. */
  verifySegment(segment: LogSegment): Promise<boolean> {
    let check = this.#runningVerifications.get(segment)
    if (check === undefined) {
      check = this.#verifySegment(segment).finally(() => this.#runningVerifications.delete(segment))
      this.#runningVerifications.set(segment, check)
    }
    return check
  }

  truncateTo(endOffset: Offset): void {
    if (this.#ranges.truncateTo(endOffset)) this.#onCorruptRangesChanged()
  }

  /** Drops the corrupt ranges of deleted segments. Those in the segment with the log start offset stay: reads must skip them. */
  onLogStartAdvanced(startOffset: Offset): void {
    const before = this.#ranges.all
    this.#ranges.dropBelow(this.#options.segments.floor(startOffset)?.baseOffset ?? startOffset)
    if (before.some((range) => range.offset < startOffset)) this.#onCorruptRangesChanged()
  }

  /**
   * Verifies all segments in small steps, and records any corruption. Each step awaits `throttle` with the bytes that it read.
   */
  async scrub(throttle: (bytes: number) => Promise<void>): Promise<void> {
    const { segments } = this.#options
    for (const segment of [...segments.all]) {
      // Retention or compaction may have removed the segment meanwhile.
      if (!segments.all.includes(segment)) continue
      let start: BatchScanPosition = { position: 0, offset: segment.baseOffset, leaderEpoch: -1 }
      const { generation } = segments
      while (generation === segments.generation && !this.#isClosed) {
        const step = await nullIfSegmentRemoved(verifyNextChunk(segment, start, this.validationContext))
        if (step === null) break
        await throttle(step.end.position - start.position)
        if (step.isValid && step.isLast) break
        if (!step.isValid) {
          if (!this.#isClosed) await this.verifySegment(segment)
          break
        }
        start = step.end
      }
    }
  }

  /**
   * Verifies all segments at full speed. Unlike a scrub, it skips nothing when the log changes. Resolves to whether `corruptRanges` now has
   * all corruption.
   */
  async verifyAll(isCancelled: () => boolean): Promise<boolean> {
    for (const segment of [...this.#options.segments.all]) {
      if (this.#isClosed || isCancelled()) return false
      if (!this.#options.segments.all.includes(segment)) continue
      const found = await nullIfSegmentRemoved(findCorruption(segment, this.validationContext))
      if (found?.some((range) => this.#isAboveLogStart(range)) && !(await this.verifySegment(segment)))
        return false
    }
    return !this.#isClosed
  }

  /** Resolves when the last attempt to save the corrupt ranges has ended. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.#pendingSaves
  }

  async #verifySegment(segment: LogSegment): Promise<boolean> {
    const { segments } = this.#options
    const { generation } = segments
    const found = await nullIfSegmentRemoved(findCorruption(segment, this.validationContext))
    if (found === null) return false
    if (generation !== segments.generation || segments.isTruncating || this.#isClosed) return false
    // The segment may have been removed before the verification started, or not be part of the log yet.
    if (!segments.all.includes(segment)) return false
    const before = this.#ranges.all
    const added = this.#ranges.replaceSegment(segment.baseOffset, found)
    for (const range of added) if (this.#isAboveLogStart(range)) this.#logCorruption(range)
    for (const range of before.filter((other) => this.#isAboveLogStart(other))) {
      const isRepaired = range.segmentBaseOffset === segment.baseOffset && !this.#ranges.has(range)
      if (
        isRepaired &&
        added.every((other) => other.offset > range.offset || range.offset >= other.endOffset)
      ) {
        const { path, position, offset, endOffset } = range
        segments.context.log.warn('log-repaired', { path, position, offset, endOffset })
      }
    }
    if (before !== this.#ranges.all) this.#onCorruptRangesChanged()
    return found.some((range) => this.#isAboveLogStart(range))
  }

  #isAboveLogStart({ endOffset }: CorruptRange): boolean {
    return endOffset > this.firstReadableOffset
  }

  #logCorruption({ path, position, endPosition, offset, endOffset, reason }: CorruptRange): void {
    this.#options.segments.context.log.error('log-damaged', {
      path,
      position,
      bytes: endPosition - position,
      offset,
      endOffset,
      reason,
      next: 'reads of these offsets fail until they are repaired from another replica; nothing was cut off',
    })
  }

  #onCorruptRangesChanged(): void {
    this.#rangeChangeCount++
    this.#saveCorruptRanges()
    this.#options.observer.onCorruptionChanged?.()
  }

  #saveCorruptRanges(): void {
    this.#pendingSaves = this.#pendingSaves.then(async () => {
      try {
        await this.#options.corruptionAtStartup.file.write({
          ranges: this.#ranges.all.map(({ offset, endOffset }) => [offset, endOffset]),
          endLost: this.#mayHaveLostLastRecords,
          tailDropped: this.#wasTruncatedByRecovery,
        })
      } catch (error) {
        // A failed save is not fatal: after a restart the corruption just has to be found again.
        this.#options.segments.context.log.warn('damaged-ranges-not-saved', { error })
      }
    })
  }
}

/** Verifies a whole segment against its end offset, so that batches missing at the end of the file are detected too. */
export async function findCorruption(
  segment: LogSegment,
  validation: ValidationContext,
): Promise<readonly CorruptRange[]> {
  const { corruptions } = await segment.use((open) =>
    verifyBatches({
      ...validation,
      open,
      start: { position: 0, offset: segment.baseOffset, leaderEpoch: -1 },
      // Read the end offset and the size together, without an await, because appends continue.
      endOffset: segment.endOffset,
      endPosition: open.sizeBytes,
      isSegmentEnd: true,
    }),
  )
  return corruptions.map((corruption) => toCorruptRange(segment, corruption))
}

async function nullIfSegmentRemoved<T>(read: Promise<T>): Promise<T | null> {
  try {
    return await read
  } catch (error) {
    if (error instanceof SegmentRemovedError) return null
    throw error
  }
}

/** Bytes verified between two throttling pauses. */
const SCRUB_CHUNK_BYTES = 256 * 1024

async function verifyNextChunk(
  segment: LogSegment,
  start: BatchScanPosition,
  validation: ValidationContext,
): Promise<{ readonly end: BatchScanPosition; readonly isValid: boolean; readonly isLast: boolean }> {
  return segment.use(async (open) => {
    const { endOffset } = segment
    const { sizeBytes } = open
    const { end, corruption } = await scanBatches({
      handle: open.handle,
      start,
      endPosition: sizeBytes,
      readsWholeBatches: true,
      visit(batch) {
        if (batch.baseOffset >= endOffset || batch.position - start.position >= SCRUB_CHUNK_BYTES)
          return 'stop'
        const problem = validateStoredBatch(batch, validation)
        return problem === null ? undefined : { corruption: problem }
      },
    })
    const isLast = end.offset >= endOffset
    return { end, isLast, isValid: isLast || (corruption === null && end.position > start.position) }
  })
}

export function toCorruptRange(segment: LogSegment, corruption: Corruption): CorruptRange {
  const endOffset = segment.isActive
    ? corruption.endOffset
    : Math.min(corruption.endOffset, segment.endOffset)
  return { ...corruption, endOffset, segmentBaseOffset: segment.baseOffset, path: segment.path }
}

function corruptRangeError({ path, position, offset, endOffset, reason }: CorruptRange): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `Offsets ${offset} to ${endOffset} (exclusive) are damaged on this replica (${path} at position ${position}: ` +
      `${reason}). They can be read again once another replica leads or the damage is repaired.`,
  )
}
