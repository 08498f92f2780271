// Compacts one log (Kafka: Cleaner): keeps the latest record of each key, with its offset, and removes older ones.
//
// The first pass maps each key in the dirty segments to its latest offset. The second copies the retained records, from the log
// start on, and merges small segments. Each new segment replaces the old ones before the next is written, so the log always has
// the latest record of each key. Only sealed segments below the high watermark are compacted. Appends continue meanwhile: the
// swap runs in the LogWriter's queue, exclusively of appends and truncations, and only if the old segments still exist.
import {
  type CleanableSegment,
  type CompactionPlan,
  groupSegments,
  planCompaction,
} from '../../log/compaction-plan.ts'
import { CompactionRecordFilter, expiredTombstonesEndOffset } from '../../log/compaction-record-filter.ts'
import { KeyMap } from '../../log/key-map.ts'
import type { Offset } from '../../model/ids.ts'
import type { LogDerivedState } from '../append/log-derived-state.ts'
import type { LogComponents, LogWriter } from '../append/log-writer.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import type { LogSegment } from '../segment/log-segment.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import { SegmentRemovedError } from '../segment/pooled-file.ts'
import { buildKeyOffsetMap, type CompactionScanContext } from './compaction-scan.ts'
import type { CompactionState } from './compaction-state.ts'
import type { LogCorruptionTracker } from './log-corruption-tracker.ts'
import { SegmentRewrite } from './segment-rewrite.ts'

interface LogCompactionOptions extends Pick<LogComponents, 'localLog' | 'tailCache' | 'failure'> {
  readonly compactionState: CompactionState
  readonly producers: Pick<LogDerivedState, 'dependsOn'>
  readonly writer: LogWriter
  readonly corruptionTracker: LogCorruptionTracker
}

export interface CompactionRunOptions extends Pick<CompactionScanContext, 'pause'> {
  /** Records at or beyond the high watermark are not compacted. */
  readonly highWatermark: Offset
  /** The wall time; null while the clock is not trusted, so that no record counts as old. */
  readonly nowMs: () => number | null
  /** Memory for the KeyMap, 1 MiB or more. Keys that do not fit are left for the next run. */
  readonly keyMapBytes: number
  readonly seed: readonly [number, number]
  /** Returns true to abort. Segments that are already replaced stay replaced. */
  readonly isStopped: () => boolean
}

export interface CompactionOutcome {
  readonly bytesBefore: number
  readonly bytesAfter: number
  readonly keys: number
  readonly cleanedBelow: Offset
}

interface SealedSegment extends CleanableSegment {
  readonly segment: LogSegment
}

/** Aborts a compaction whose segments were truncated, deleted, repaired, closed or found corrupt meanwhile. */
class CompactionAbortedError extends Error {
  override readonly name = 'CompactionAbortedError'
}

export class LogCompaction {
  readonly #options: LogCompactionOptions
  readonly #segmentStatsCache = new WeakMap<LogSegment, SealedSegment>()
  #isRunning = false
  /** A change to the corrupt ranges after this count was taken aborts the compaction, because a repair can move batches. */
  #corruptRangeChangesAtStart = 0

  constructor(options: LogCompactionOptions) {
    this.#options = options
  }

  /** Compaction may have removed records below this offset, here or on the leader that this log was replicated from. */
  get compactedBelow(): Offset {
    return this.#options.compactionState.compactedBelow
  }

  get isEnabled(): boolean {
    return this.#options.writer.settings.cleanupCompacts
  }

  /** A follower calls this before it appends batches that the leader has compacted. The change is durable once this resolves. */
  async raiseCompactedBelow(offset: Offset): Promise<void> {
    if (offset <= this.compactedBelow) return
    const { writer, compactionState } = this.#options
    await writer.runBetweenWrites(() => compactionState.raiseCompactedBelow(offset))
  }

  /**
   * Plans the next compaction. The plan ends before the first corrupt segment, which can be neither copied nor skipped: a later
   * tombstone may be all that hides an older record in it.
   * @throws if a segment cannot be read.
   */
  async plan(at: {
    readonly highWatermark: Offset
    readonly nowMs: number | null
  }): Promise<CompactionPlan<SealedSegment>> {
    const { localLog, compactionState, writer, corruptionTracker } = this.#options
    const sealed: SealedSegment[] = []
    for (const segment of localLog.all.slice(0, -1)) {
      if (segment.endOffset > at.highWatermark || !localLog.active.isActive) break
      if (corruptionTracker.isSegmentCorrupt(segment)) break
      const known = this.#segmentStatsCache.get(segment) ?? (await this.#loadSegmentStats(segment))
      // The segment was just removed from the log; the next plan covers the rest.
      if (known === null) break
      sealed.push(known)
    }
    // Segments may have been removed during the awaits above.
    const present = new Set(localLog.all)
    return planCompaction({
      ...at,
      segments: sealed.filter(({ segment }) => present.has(segment)),
      cleanedBelow: compactionState.cleanedBelow,
      settings: writer.settings,
    })
  }

  /**
   * Compacts everything that can be compacted, whether due or not.
   * @returns null if there was nothing to do, another run is in progress, or the log was truncated or closed meanwhile.
   * @throws CorruptLogError, VltavaError STORAGE_ERROR, file system errors.
   */
  async run(run: CompactionRunOptions): Promise<CompactionOutcome | null> {
    if (this.#isRunning) return null
    this.#isRunning = true
    this.#corruptRangeChangesAtStart = this.#options.corruptionTracker.corruptRangeChangeCount
    let plan: CompactionPlan<SealedSegment> | null = null
    try {
      plan = await this.plan({ highWatermark: run.highWatermark, nowMs: run.nowMs() })
      return plan.dirtyBytes === 0 ? null : await this.#compact(plan, run)
    } catch (error) {
      // Reading a segment that was removed meanwhile fails with a file system error.
      const isRemoved = plan?.segments.some(({ segment }) => !this.#isSealedInLog(segment)) ?? false
      if (error instanceof CompactionAbortedError || error instanceof SegmentRemovedError || run.isStopped())
        return null
      if (isRemoved && !this.#options.failure.hasFailed) return null
      if (error instanceof CorruptLogError) await this.#reportCorruption(error)
      throw error
    } finally {
      this.#isRunning = false
    }
  }

  /** Triggers a verification of the corrupt segment, which records its corrupt ranges for repair. */
  async #reportCorruption({ corruption }: CorruptLogError): Promise<void> {
    const { localLog, corruptionTracker } = this.#options
    const corrupt = localLog.all.find((segment) => segment.path === corruption.path)
    if (corrupt !== undefined) await corruptionTracker.verifySegment(corrupt)
  }

  async #compact(plan: CompactionPlan<SealedSegment>, run: CompactionRunOptions): Promise<CompactionOutcome> {
    const { compactionState, writer } = this.#options
    const scan = this.#createScanContext(run)
    const { deleteRetentionMs, segmentBytes } = writer.settings
    const keys = new KeyMap({
      maxBytes: run.keyMapBytes,
      // Bound the number of keys by the number of offsets; the byte size is no bound, because of compression.
      keysMax: plan.dirtySegments.reduce((sum, { baseOffset, endOffset }) => sum + endOffset - baseOffset, 0),
      seed: run.seed,
    })
    const keyMapEndOffset = await buildKeyOffsetMap(keys, {
      segments: plan.dirtySegments,
      cleanedBelow: compactionState.cleanedBelow,
      scan,
    })
    const horizon = expiredTombstonesEndOffset(compactionState.cleanings, {
      nowMs: run.nowMs(),
      deleteRetentionMs,
    })
    const filter = new CompactionRecordFilter({
      keys,
      keyMapEndOffset,
      // Remove tombstones only below `cleanedBelow`: only there have earlier compactions removed the records that they delete.
      expiredTombstonesEndOffset: Math.min(horizon, compactionState.cleanedBelow),
    })
    const mapped = plan.segments.filter(({ baseOffset }) => baseOffset < keyMapEndOffset)
    const last = mapped.at(-1)!
    const groups = groupSegments(mapped, { segmentBytes, offsetsMax: RELATIVE_OFFSET_MAX })
    await this.#runBetweenWrites(run, () => compactionState.raiseCompactedBelow(last.endOffset))
    const outcome = { bytesBefore: 0, bytesAfter: 0, keys: keys.count, cleanedBelow: keyMapEndOffset }
    for (const group of groups) {
      const sizes = await this.#rewriteSegmentGroup(group, filter, { scan, run })
      outcome.bytesBefore += sizes.bytesBefore
      outcome.bytesAfter += sizes.bytesAfter
    }
    await this.#runBetweenWrites(run, () =>
      compactionState.recordFinishedCompaction(
        { below: keyMapEndOffset, atMs: run.nowMs() },
        deleteRetentionMs,
      ),
    )
    return outcome
  }

  async #rewriteSegmentGroup(
    group: readonly SealedSegment[],
    filter: CompactionRecordFilter,
    { scan: scanContext, run }: { readonly scan: CompactionScanContext; readonly run: CompactionRunOptions },
  ): Promise<{ readonly bytesBefore: number; readonly bytesAfter: number }> {
    const { localLog, producers: producerState, failure } = this.#options
    const oldSegments = group.map(({ segment }) => segment)
    const bytesBefore = group.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const { context } = localLog
    const rewrite = new SegmentRewrite({
      context,
      producerState,
      oldSegments,
      filter,
      scanContext,
    })
    let isSwapped = false
    try {
      const { removedCount } = filter
      const cleaned = await rewrite.write()
      const sizes = { bytesBefore, bytesAfter: cleaned.sizeBytes }
      // Keep the old segment if it is the only one and no record was removed. Equal size alone does not show that: fewer records
      // may compress to as many bytes.
      if (
        oldSegments.length === 1 &&
        filter.removedCount === removedCount &&
        cleaned.sizeBytes === bytesBefore
      )
        return sizes
      const deleteOldFiles = await this.#runBetweenWrites(run, async () => {
        this.#abortIfSegmentsChanged(oldSegments, run)
        const deleteFiles = await localLog.replace(oldSegments, cleaned)
        isSwapped = true
        // Evict the compacted offsets from the cache of recent batches, which still has the removed records.
        this.#options.tailCache.dropBelow(oldSegments.at(-1)!.endOffset)
        return deleteFiles
      })
      await deleteOldFiles()
      return sizes
    } finally {
      await rewrite.close(!isSwapped && !failure.hasFailed)
    }
  }

  /** Changes files while no write is in flight. Throws CompactionAbortedError if the log is closed. */
  async #runBetweenWrites<T>(run: CompactionRunOptions, change: () => Promise<T>): Promise<T> {
    return await this.#options.writer.runBetweenWrites(async () => {
      if (run.isStopped() || !this.#options.localLog.active.isActive)
        throw new CompactionAbortedError('the log is closed')
      this.#options.failure.throwIfFailed()
      return await change()
    })
  }

  #abortIfSegmentsChanged(oldSegments: readonly LogSegment[], run: CompactionRunOptions): void {
    const isSame =
      this.#options.corruptionTracker.corruptRangeChangeCount === this.#corruptRangeChangesAtStart
    if (run.isStopped() || !isSame || !oldSegments.every((segment) => this.#isSealedInLog(segment))) {
      throw new CompactionAbortedError('its segments are gone')
    }
  }

  #isSealedInLog(segment: LogSegment): boolean {
    const { all, active } = this.#options.localLog
    return active.isActive && segment !== active && all.includes(segment)
  }

  #createScanContext(run: CompactionRunOptions): CompactionScanContext {
    return {
      validation: this.#options.corruptionTracker.validationContext,
      pause: run.pause,
      throwIfAborted: (segment) => this.#abortIfSegmentsChanged([segment], run),
    }
  }

  async #loadSegmentStats(segment: LogSegment): Promise<SealedSegment | null> {
    try {
      const { baseOffset, endOffset } = segment
      const stats = { ...(await this.#readSegmentStats(segment)), baseOffset, endOffset, segment }
      this.#segmentStatsCache.set(segment, stats)
      return stats
    } catch (error) {
      if (error instanceof SegmentRemovedError) return null
      throw error
    }
  }

  #readSegmentStats(
    segment: LogSegment,
  ): Promise<Omit<SealedSegment, 'baseOffset' | 'endOffset' | 'segment'>> {
    return segment.use(async (open) => {
      let firstTimestampMs = -1
      await scanBatches({
        handle: open.handle,
        start: { position: 0, offset: segment.baseOffset, leaderEpoch: -1 },
        endPosition: open.sizeBytes,
        readsWholeBatches: false,
        visit(batch) {
          firstTimestampMs = batch.maxTimestampMs
          // Skip empty batches left by an earlier compaction: they have no timestamp.
          return firstTimestampMs < 0 ? undefined : 'stop'
        },
      })
      return { firstTimestampMs, maxTimestampMs: open.maxTimestampMs, sizeBytes: open.sizeBytes }
    })
  }
}
