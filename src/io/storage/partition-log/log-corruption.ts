// Tracks the corrupt ranges of one log: finds new ones, stores them, and notices when they are repaired. A corrupt range is neither served
// nor truncated; it is repaired from another replica. Corruption never closes a log: reads of a corrupt range fail with CORRUPT_MESSAGE,
// other reads continue, and no offset is assigned twice.
//
// A *scrub* is the periodic, throttled verification of the whole log. The segments' `generation` changes when records are removed or moved,
// which voids a verification in progress.

import type { Log } from '../../../base/log.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { AtomicFile, type FileDependencies, isObject } from '../files/atomic-file.ts'
import { SegmentRemovedError } from '../files/file-pool.ts'
import { joinPath } from '../files/file-system.ts'
import {
  type BatchScanPosition,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from '../segment/batch-scan.ts'
import { type Corruption, verifyBatches } from '../segment/batch-verifier.ts'
import type { LogSegment } from '../segment/segment.ts'
import type { LogContext } from './log-context.ts'

export interface CorruptRange extends Corruption {
  readonly segmentBaseOffset: Offset
  readonly path: string
}

export interface PersistedCorruptionState {
  readonly file: CorruptRangesFile
  readonly ranges: readonly CorruptRange[]
  /** Whether flushed records may be missing from the end of the log, as found now or before a restart. */
  readonly endLost: boolean
  /** Whether recovery truncated possibly acknowledged bytes, now or before a restart. */
  readonly tailDropped: boolean
}

export class LogCorruptionTracker {
  readonly #context: LogContext
  readonly #file: CorruptRangesFile
  /** Sorted by offset; few enough for linear search. */
  #ranges: readonly CorruptRange[]
  /** Concurrent calls for one segment share one verification. */
  readonly #runningVerifications = new Map<LogSegment, Promise<boolean>>()
  #rangeChangeCount = 0
  #mayHaveLostLastRecords: boolean
  #wasTruncatedByRecovery: boolean
  #isClosed = false
  #pendingSaves: Promise<void> = Promise.resolve()

  constructor(context: LogContext, { file, ranges, endLost, tailDropped }: PersistedCorruptionState) {
    this.#context = context
    this.#file = file
    this.#ranges = ranges
    this.#mayHaveLostLastRecords = endLost
    this.#wasTruncatedByRecovery = tailDropped
    for (const range of ranges) if (this.#isAboveLogStart(range)) this.#logCorruption(range)
  }

  get validationContext(): ValidationContext {
    return { cpu: this.#context.cpu, epochs: this.#context.epochs.view }
  }

  /** The corrupt ranges in offset order, except those entirely below the log start offset. */
  get corruptRanges(): readonly CorruptRange[] {
    const all = this.#ranges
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
    return this.#ranges.some((range) => range.segmentBaseOffset === baseOffset)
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

  /** The first valid batch after the segment's last corrupt range below `offset`, if any. */
  positionAfterCorruption({ baseOffset }: LogSegment, offset: Offset): BatchScanPosition | null {
    const range = this.#ranges.findLast(
      (one) => one.segmentBaseOffset === baseOffset && one.endOffset <= offset,
    )
    return range === undefined
      ? null
      : { position: range.endPosition, offset: range.endOffset, leaderEpoch: -1 }
  }

  /** Whether the range is still corrupt and the log still open. */
  isCorrupt(range: CorruptRange): boolean {
    return !this.#isClosed && this.#ranges.includes(range) && this.#isAboveLogStart(range)
  }

  /**
   * The offset of the next known corruption after `offset`; Infinity if there is none.
   * @throws VltavaError CORRUPT_MESSAGE if `offset` itself is in a corrupt range.
   */
  nextCorruptOffset(offset: Offset): Offset {
    this.throwIfCorrupt(offset)
    return this.#ranges.find((range) => range.offset > offset)?.offset ?? Number.POSITIVE_INFINITY
  }

  /** @throws VltavaError CORRUPT_MESSAGE if `offset` is in a known corrupt range. */
  throwIfCorrupt(offset: Offset): void {
    const corrupt = this.#ranges.find((range) => range.offset <= offset && offset < range.endOffset)
    if (corrupt !== undefined) throw corruptRangeError(corrupt)
  }

  /**
   * Verifies all that is written of a segment, and updates its corrupt ranges. Returns whether the segment is corrupt above the log start.
   * The result is also false if the log has changed or closed meanwhile, so that nothing was recorded.
   */
  verifySegment(segment: LogSegment): Promise<boolean> {
    let check = this.#runningVerifications.get(segment)
    if (check === undefined) {
      check = this.#verifySegment(segment).finally(() => this.#runningVerifications.delete(segment))
      this.#runningVerifications.set(segment, check)
    }
    return check
  }

  /** Drops the ranges at or beyond the new log end offset. */
  truncateTo(endOffset: Offset): void {
    if (this.#setRanges(this.#ranges.filter((range) => range.offset < endOffset)))
      this.#onCorruptRangesChanged()
  }

  /** Drops the corrupt ranges of deleted segments. Those in the segment with the log start offset stay: reads must skip them. */
  onLogStartAdvanced(startOffset: Offset): void {
    const before = this.#ranges
    const baseOffset = this.#context.segments.floor(startOffset)?.baseOffset ?? startOffset
    this.#setRanges(before.filter((range) => range.endOffset > baseOffset))
    if (before.some((range) => range.offset < startOffset)) this.#onCorruptRangesChanged()
  }

  /**
   * Verifies all segments in small steps, and records any corruption. Each step awaits `throttle` with the bytes that it read.
   */
  async scrub(throttle: (bytes: number) => Promise<void>): Promise<void> {
    const { segments } = this.#context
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
    for (const segment of [...this.#context.segments.all]) {
      if (this.#isClosed || isCancelled()) return false
      if (!this.#context.segments.all.includes(segment)) continue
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

  /** Replaces the segment's known ranges by those that it finds now. It records nothing if records are removed or moved meanwhile. */
  async #verifySegment(segment: LogSegment): Promise<boolean> {
    const { segments } = this.#context
    const { generation } = segments
    const found = await nullIfSegmentRemoved(findCorruption(segment, this.validationContext))
    if (found === null) return false
    if (generation !== segments.generation || segments.isTruncating || this.#isClosed) return false
    // The segment may have been removed before the verification started, or not be part of the log yet.
    if (!segments.all.includes(segment)) return false
    const before = this.#ranges
    const known = before.filter((range) => range.segmentBaseOffset === segment.baseOffset)
    // Unchanged ranges keep their object identity, so that a repair in flight continues.
    const updated = found.map((range) => known.find((other) => isSameRange(other, range)) ?? range)
    this.#setRanges([...before.filter((range) => !known.includes(range)), ...updated])
    const added = updated.filter((range) => !known.includes(range))
    for (const range of added) if (this.#isAboveLogStart(range)) this.#logCorruption(range)
    // Log a vanished range as repaired, unless it has only changed its bounds.
    for (const range of before.filter((other) => this.#isAboveLogStart(other))) {
      const isGone = range.segmentBaseOffset === segment.baseOffset && !this.#ranges.includes(range)
      const startsInAdded = added.some(
        (other) => other.offset <= range.offset && range.offset < other.endOffset,
      )
      if (isGone && !startsInAdded) {
        const { path, position, offset, endOffset } = range
        this.#context.log.warn('log-repaired', { path, position, offset, endOffset })
      }
    }
    if (before !== this.#ranges) this.#onCorruptRangesChanged()
    return found.some((range) => this.#isAboveLogStart(range))
  }

  /** Returns whether the ranges have changed. */
  #setRanges(ranges: readonly CorruptRange[]): boolean {
    const changed =
      ranges.length !== this.#ranges.length || ranges.some((range) => !this.#ranges.includes(range))
    if (changed) this.#ranges = ranges.toSorted((a, b) => a.offset - b.offset)
    return changed
  }

  #isAboveLogStart({ endOffset }: CorruptRange): boolean {
    return endOffset > this.#context.segments.firstReadableOffset
  }

  #logCorruption({ path, position, endPosition, offset, endOffset, reason }: CorruptRange): void {
    this.#context.log.error('log-damaged', {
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
    this.#context.observer.onCorruptionChanged?.()
  }

  #saveCorruptRanges(): void {
    this.#pendingSaves = this.#pendingSaves.then(async () => {
      try {
        await this.#file.write({
          ranges: this.#ranges.map(({ offset, endOffset }) => [offset, endOffset]),
          endLost: this.#mayHaveLostLastRecords,
          tailDropped: this.#wasTruncatedByRecovery,
        })
      } catch (error) {
        // A failed save is not fatal: after a restart the corruption just has to be found again.
        this.#context.log.warn('damaged-ranges-not-saved', { error })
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

function isSameRange(a: CorruptRange, b: CorruptRange): boolean {
  return (
    a.offset === b.offset &&
    a.endOffset === b.endOffset &&
    a.position === b.position &&
    a.endPosition === b.endPosition
  )
}

export interface StoredCorruption {
  /** End offsets are exclusive. */
  readonly ranges: readonly (readonly [offset: Offset, endOffset: Offset])[]
  /** Corruption destroyed the end of the log, and the controller may not know yet. */
  readonly endLost: boolean
  /** Recovery truncated possibly acknowledged bytes, and the controller may not know yet. */
  readonly tailDropped: boolean
}

export const NO_CORRUPTION: StoredCorruption = { ranges: [], endLost: false, tailDropped: false }

/**
 * The `damaged-ranges` file, which keeps the corrupt ranges across restarts. It exists only while it has a range or a flag set:
 *
 *   {"endLost": false, "tailDropped": false, "ranges": [[offset, end offset], ...]}
 */
export class CorruptRangesFile {
  readonly #file: AtomicFile
  readonly #log: Log
  #lastSavedJson: string | null = null

  constructor(dependencies: FileDependencies, directory: string, log: Log) {
    this.#file = new AtomicFile(dependencies, joinPath(directory, 'damaged-ranges'), 'damaged-ranges', 1)
    this.#log = log
  }

  /**
   * Reads the stored ranges and flags. If the file itself is corrupt, the periodic scrub finds the ranges again, and
   * `tailDropped` is set to be safe, because a past truncation by recovery cannot be detected again.
   */
  async read(): Promise<StoredCorruption> {
    const content = await this.#file.read()
    if (content.status === 'absent') return NO_CORRUPTION
    const corruption = content.status === 'ok' ? decodeCorruptRanges(content.data) : null
    if (corruption === null) {
      this.#log.warn('damaged-ranges-unreadable', { path: this.#file.path, status: content.status })
      return { ...NO_CORRUPTION, tailDropped: true }
    }
    this.#lastSavedJson = JSON.stringify(corruption)
    return corruption
  }

  /** Calls must not overlap. Does nothing if the content is unchanged. */
  async write(corruption: StoredCorruption): Promise<void> {
    const json = JSON.stringify(corruption)
    const isEmpty = corruption.ranges.length === 0 && !corruption.endLost && !corruption.tailDropped
    if (json === this.#lastSavedJson || (isEmpty && this.#lastSavedJson === null)) return
    if (isEmpty) await this.#file.remove()
    else await this.#file.write(corruption)
    this.#lastSavedJson = isEmpty ? null : json
  }
}

export function decodeCorruptRanges(data: unknown): StoredCorruption | null {
  if (!isObject(data)) return null
  const { ranges, endLost, tailDropped } = data
  if (typeof endLost !== 'boolean' || typeof tailDropped !== 'boolean' || !Array.isArray(ranges)) return null
  const decoded: (readonly [Offset, Offset])[] = []
  for (const range of ranges as readonly unknown[]) {
    if (!Array.isArray(range) || range.length !== 2) return null
    const [offset, endOffset] = range as [unknown, unknown]
    if (!Number.isSafeInteger(offset) || !Number.isSafeInteger(endOffset)) return null
    decoded.push([offset as Offset, endOffset as Offset])
  }
  return { ranges: decoded, endLost, tailDropped }
}
