// Replaces corrupt batches by valid ones from another replica. If they have the same size, as after any bit flip, and are not too large,
// they are written in place: a crash midway leaves the range corrupt, as it was before. Otherwise the segment is sealed and copied with the
// valid batches to a new file, which is renamed over the old one.
import { AssertionError } from '../../../base/assert.ts'
import { type CompactionLevel, repairConflict } from '../../../core/log/compaction.ts'
import { HEADER_BYTES, isEmptyBatch } from '../../../formats/record/batch-format.ts'
import { clipEmptyBatch } from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import {
  type FileHandle,
  type ReadableFile,
  readFully,
  removeIfPresent,
  writeFully,
} from '../files/file-system.ts'
import { parseBatchHeader, type ScannedBatch, validateStoredBatch } from '../segment/batch-scan.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { LogSegment } from '../segment/segment.ts'
import { UNKNOWN_MAX_TIMESTAMP } from '../segment/segment-indexes.ts'
import type { LogContext } from './log-context.ts'
import type { CorruptRange, LogCorruptionTracker } from './log-corruption.ts'
import type { LogTransactions } from './log-transactions.ts'
import type { LogWriter } from './log-writer.ts'

const COPY_CHUNK_BYTES = 1024 * 1024
/** A larger corrupt range is repaired by copying the segment. A single batch is always below this limit. */
const IN_PLACE_REPAIR_MAX_BYTES = 2 * BATCH_ABSOLUTE_MAX_BYTES

/** `CompactionLevel` says how far the other replica has compacted its log and removed tombstones. Its offsets default to 0. */
export interface RepairBatches extends Partial<CompactionLevel> {
  /** Batches from the other replica; those beyond the corrupt range are ignored. */
  readonly bytes: Uint8Array
  /** Compaction may have removed records below this offset on that replica. */
  readonly compactedBelow: Offset
}

/** Fetches batches from another replica, starting with the batch that contains `offset`. */
export type FetchRepairBatches = (offset: Offset) => Promise<RepairBatches>

interface RepairPlan {
  readonly range: CorruptRange
  readonly source: FetchRepairBatches
  /** The base offset of the first replacement batch: the start of the range, unless that lies below the log start offset. */
  readonly beginOffset: Offset
}

interface ReplacementBatches {
  readonly batchBuffers: readonly Uint8Array[]
  readonly sizeBytes: number
  readonly endOffset: Offset
}

export class LogRepair {
  readonly #context: LogContext
  readonly #writer: LogWriter
  readonly #health: LogCorruptionTracker
  readonly #transactions: LogTransactions

  constructor(
    context: LogContext,
    writer: LogWriter,
    health: LogCorruptionTracker,
    transactions: LogTransactions,
  ) {
    this.#context = context
    this.#writer = writer
    this.#health = health
    this.#transactions = transactions
  }

  /**
   * Repairs a range. The source's batches must have valid checksums and this log's offsets and leader epochs: all replicas have
   * the same batch at an offset of a leader epoch, except for records that their independent compactions removed.
   * @returns true if the range is now valid or no longer in the log; false if the file was corrupted further meanwhile.
   * @throws VltavaError CORRUPT_MESSAGE if the source's batches do not match, STORAGE_ERROR, and errors of the source.
   */
  async repair(range: CorruptRange, source: FetchRepairBatches): Promise<boolean> {
    try {
      return await this.#repair(range, source)
    } catch (error) {
      // Ignore errors once the corrupt range has been removed from the log.
      if (error instanceof AssertionError || this.#health.isCorrupt(range)) throw error
      return true
    }
  }

  async #repair(range: CorruptRange, source: FetchRepairBatches): Promise<boolean> {
    const { segments } = this.#context
    const segment = segments.floor(range.offset)
    if (segment === undefined || !this.#health.isCorrupt(range)) return true
    const plan = { range, source, beginOffset: await this.#findRepairStartOffset(range, source) }
    const isRepaired = await this.#repairInPlace(plan)
    if (!this.#health.isCorrupt(range)) return true
    if (isRepaired) await this.#reindexIfTimestampsUnknown(segment, range)
    else await this.#repairByCopy(segment, plan)
    // Verifying the segment again is what takes a repaired range off the list of corrupt ones. A rebuild of the log's transactions may have
    // waited for that, and `maintain` runs it.
    await this.#health.verifySegment(segment)
    await this.#transactions.maintain()
    return !this.#health.isCorrupt(range)
  }

  /** Skips corruption before the batch with the log start offset, which is the first batch that other replicas still have. */
  async #findRepairStartOffset(range: CorruptRange, source: FetchRepairBatches): Promise<Offset> {
    const { firstReadableOffset } = this.#context.segments
    if (firstReadableOffset <= range.offset) return range.offset
    const { bytes } = await source(firstReadableOffset)
    const first = bytes.length < HEADER_BYTES ? null : parseBatchHeader(bytes, 0, 0)
    if (first === null || typeof first === 'string' || first.baseOffset < range.offset)
      throw noReplacementError(firstReadableOffset, typeof first === 'string' ? first : 'there is no batch')
    return first.baseOffset
  }

  /** Returns null unless the batches fill the corrupt bytes exactly: bytes left over would look like more corruption. */
  async #fetchSameSizeReplacement(
    plan: RepairPlan,
  ): Promise<{ readonly parts: Uint8Array[]; readonly position: number } | null> {
    const { range, beginOffset } = plan
    const corruptBytes = range.endPosition - range.position
    const parts: Uint8Array[] = []
    let sizeBytes = 0
    for (let offset = beginOffset; offset < range.endOffset; ) {
      const batches = await this.#fetchReplacement(plan, offset)
      parts.push(...batches.batchBuffers)
      sizeBytes += batches.sizeBytes
      offset = batches.endOffset
      if (sizeBytes > corruptBytes) return null
    }
    // Require the exact size, unless the range starts below the log start offset: its first bytes may then stay corrupt.
    if (beginOffset === range.offset && sizeBytes !== corruptBytes) return null
    return { parts, position: range.endPosition - sizeBytes }
  }

  /** @returns false if the replacement batches have another size or need too much memory, or if the range has no bytes to overwrite. */
  async #repairInPlace(plan: RepairPlan): Promise<boolean> {
    const { segments } = this.#context
    const { range } = plan
    const corruptBytes = range.endPosition - range.position
    if (corruptBytes === 0 || corruptBytes > IN_PLACE_REPAIR_MAX_BYTES) return false
    const handle = await segments.context.fileSystem.open(range.path, 'read-write')
    try {
      const replacement = await this.#fetchSameSizeReplacement(plan)
      if (replacement === null) return false
      // Write while no append or truncation runs, and only if no truncation has removed the range.
      await this.#writer.runBetweenWrites(async () => {
        if (this.#health.isCorrupt(range)) await writeFully(handle, replacement.parts, replacement.position)
      })
      await handle.sync()
      return true
    } finally {
      await handle.close()
    }
  }

  /**
   * Indexes that were built over a corrupt batch have UNKNOWN_MAX_TIMESTAMP in place of its timestamp. `reloadRepaired` discards the
   * indexes of a sealed segment, so that the next read rebuilds them from the repaired batches.
   */
  async #reindexIfTimestampsUnknown(segment: LogSegment, range: CorruptRange): Promise<void> {
    const { segments } = this.#context
    if (await segment.use(async (open) => open.maxTimestampMs !== UNKNOWN_MAX_TIMESTAMP)) return
    await this.#writer.runBetweenWrites(async () => {
      if (!this.#health.isCorrupt(range)) return
      // Rolling lets appends continue while the indexes are rebuilt.
      if (segment.isActive) await this.#writer.roll()
      await segments.reloadRepaired(segment)
    })
  }

  async #repairByCopy(segment: LogSegment, plan: RepairPlan): Promise<void> {
    const { segments } = this.#context
    const { range } = plan
    const { fileSystem } = segments.context
    if (plan.beginOffset > range.offset) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The batches of other replicas from offset ${plan.beginOffset} on do not fit into ${range.path}; they go with the records before them.`,
      )
    }
    // Roll the segment if it is active: only the file of a sealed segment can be replaced.
    await this.#writer.runBetweenWrites(async () => {
      if (segment.isActive && this.#health.isCorrupt(range)) await this.#writer.roll()
    })
    const path = `${segment.path}.repair`
    const handle = await fileSystem.open(path, 'create')
    try {
      await handle.truncate(0)
      await segment.use((open) => this.#writeRepairedCopy(open, handle, plan))
      await handle.sync()
    } catch (error) {
      await removeIfPresent(fileSystem, path)
      throw error
    } finally {
      await handle.close()
    }
    await this.#writer.runBetweenWrites(async () => {
      // With a path, `reloadRepaired` also renames the copy over the segment's file.
      if (!this.#health.isCorrupt(range) || segment.isActive) await removeIfPresent(fileSystem, path)
      else await segments.reloadRepaired(segment, path)
    })
  }

  async #writeRepairedCopy(
    { handle: original, sizeBytes }: SegmentView,
    handle: FileHandle,
    plan: RepairPlan,
  ): Promise<void> {
    const { range } = plan
    let position = await copyFileRange(original, 0, range.position, handle, 0)
    let { offset } = range
    while (offset < range.endOffset) {
      const batches = await this.#fetchReplacement(plan, offset)
      await writeFully(handle, batches.batchBuffers, position)
      position += batches.sizeBytes
      offset = batches.endOffset
    }
    await copyFileRange(original, range.endPosition, sizeBytes, handle, position)
  }

  /**
   * Fetches and validates the next batches of the range, and records them in the log's producer, transaction and compaction state.
   * @throws VltavaError CORRUPT_MESSAGE if they are invalid, or do not fit how far this log is compacted.
   */
  async #fetchReplacement({ range, source }: RepairPlan, offset: Offset): Promise<ReplacementBatches> {
    const { compactionState, producers } = this.#context
    // Replicas serve nothing below the log start offset, so fetch from there; they return the whole batch that contains it.
    const fetched = await source(
      Math.max(offset, Math.min(this.#context.segments.firstReadableOffset, range.endOffset - 1)),
    )
    const batches = this.#validateReplacement(range, fetched.bytes, offset)
    const level = { cleanedBelow: 0, removedBelow: 0, ...fetched }
    const replaced = {
      offset: Math.max(offset, this.#context.segments.firstReadableOffset),
      endOffset: batches.endOffset,
    }
    const conflict = repairConflict(replaced, { local: compactionState.level, source: level })
    if (conflict !== null) throw noReplacementError(offset, conflict)
    if (this.#health.isCorrupt(range)) await producers.applyRepairedBatches(batches.batchBuffers)
    if (this.#health.isCorrupt(range) && offset < compactionState.compactedBelow)
      await this.#transactions.beforeRepairOfCompacted(batches.batchBuffers)
    await this.#writer.runBetweenWrites(async () => {
      if (this.#health.isCorrupt(range)) await compactionState.recordRepair(replaced, level)
    })
    return batches
  }

  /**
   * The leading fetched batches that belong in the range. An empty batch that extends beyond the range is clipped.
   * @throws VltavaError CORRUPT_MESSAGE if the first batch does not match.
   */
  #validateReplacement(range: CorruptRange, bytes: Uint8Array, offset: Offset): ReplacementBatches {
    const { cpu } = this.#context
    const batchBuffers: Uint8Array[] = []
    let sizeBytes = 0
    let problem: string | null = 'there is nothing'
    for (let at = 0; offset < range.endOffset && bytes.length - at >= HEADER_BYTES; ) {
      const batch = parseBatchHeader(bytes, at, at)
      problem = typeof batch === 'string' ? batch : this.#validateBatch(batch, range, offset)
      if (typeof batch === 'string' || problem !== null) break
      const whole = bytes.subarray(at, at + batch.sizeBytes)
      const within = { fromOffset: offset, endOffset: range.endOffset }
      const part = isEmptyBatch(whole, 0) ? clipEmptyBatch(whole, within, cpu) : whole
      batchBuffers.push(part)
      sizeBytes += part.length
      at += batch.sizeBytes
      offset = Math.min(batch.nextOffset, range.endOffset)
    }
    if (batchBuffers.length > 0) return { batchBuffers, sizeBytes, endOffset: offset }
    throw noReplacementError(offset, problem ?? 'there is nothing')
  }

  /** Why a fetched batch cannot be the one at `offset`; null if it can. */
  #validateBatch(batch: ScannedBatch, range: CorruptRange, offset: Offset): string | null {
    const { bytes, at, baseOffset, nextOffset, sizeBytes } = batch
    if (sizeBytes > bytes.length - at) return 'the batch is cut off'
    const isPartial = isEmptyBatch(bytes, at) && baseOffset < offset && nextOffset > offset
    if (baseOffset !== offset && !isPartial) return `a batch begins at offset ${baseOffset}`
    if (nextOffset > range.endOffset && !isEmptyBatch(bytes, at))
      return `the batch reaches to offset ${nextOffset}, beyond the damage`
    return validateStoredBatch(batch, this.#health.validationContext)
  }
}

function noReplacementError(offset: Offset, problem: string): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `Another replica has nothing for the damaged offset ${offset}: ${problem}.`,
  )
}

/** @returns the position in the target after the copied bytes. */
async function copyFileRange(
  source: ReadableFile,
  position: number,
  endPosition: number,
  target: FileHandle,
  targetPosition: number,
): Promise<number> {
  const chunk = new Uint8Array(Math.max(0, Math.min(COPY_CHUNK_BYTES, endPosition - position)))
  while (position < endPosition) {
    const filled = await readFully(
      source,
      chunk.subarray(0, Math.min(chunk.length, endPosition - position)),
      position,
    )
    if (filled === 0) break
    await writeFully(target, [chunk.subarray(0, filled)], targetPosition)
    position += filled
    targetPosition += filled
  }
  return targetPosition
}
