// Compacts one log (Kafka: Cleaner): keeps the latest record of each key, with its offset, and removes older ones.
//
// The first pass maps each key in the dirty segments to its latest offset. The second copies the retained records, from the log
// start on, and merges small segments. Each new segment replaces the old ones before the next is written, so the log always has
// the latest record of each key. Only sealed segments below the last stable offset are compacted. Appends continue meanwhile:
// the swap runs in the LogWriter's queue, exclusively of appends and truncations, and only if the old segments still exist.
//
// Aborted batches are dropped, and committed ones become plain batches. A marker then expires like a tombstone (ADR 58).
//
// An *erasure* removes all records of a key that precede its *erasure marker*, a special tombstone. It is the same rewrite with another
// filter, and also runs on logs that are not compacted (ADR 100). A plain "marker" is the control batch that ends a transaction.
//
// `run` compacts, `erase` applies erasure markers, and `remove` drops records that the caller selects. Only one of them runs at a time.
//
// `compactionState` is the stored progress. Its `cleanedBelow` is the first dirty offset. `cleanings` has the end offsets and times of
// earlier compactions, by which tombstones and markers expire, and `firstExpiringOffset` is the first of those below `cleanedBelow` that
// awaits its removal. `segments.active` is the last segment; its `isActive` is false once it has been closed.
import { AbortedBatches } from '../../../core/log/aborted-transactions.ts'
import {
  type CleanableSegment,
  type CompactionLevel,
  type CompactionPlan,
  CompactionRecordFilter,
  expiredTombstonesEndOffset,
  groupSegments,
  planCompaction,
  planRemoval,
  removedBelowForAppend,
} from '../../../core/log/compaction.ts'
import { KeyMap } from '../../../core/log/key-map.ts'
import type { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { SegmentRemovedError } from '../files/file-pool.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import type { LogSegment } from '../segment/segment.ts'
import { RELATIVE_OFFSET_MAX, UNKNOWN_MAX_TIMESTAMP } from '../segment/segment-indexes.ts'
import type { LogContext } from './log-context.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'
import type { LogTransactions } from './log-transactions.ts'
import type { LogWriter } from './log-writer.ts'
import {
  type AbortedRange,
  type BatchFilter,
  buildKeyOffsetMap,
  type CompactionScanContext,
  compactionFilter,
  erasureFilter,
  removalFilter,
  SegmentRewrite,
  scanSegment,
} from './segment-rewrite.ts'

/** Aborted transactions are loaded for this many offsets at a time, which bounds their memory. */
const ABORTED_RANGE_OFFSETS = 50_000
/** The largest segment that an erasure creates by merging. It is small, because the next erasure of any key in it rewrites all of it. */
const ERASURE_MERGE_MAX_BYTES = 64 * 1024 * 1024

export interface RewriteOptions extends Pick<CompactionScanContext, 'pause'> {
  /** Returns true to abort. Segments that are already replaced stay replaced. */
  readonly isStopped: () => boolean
}

export interface ErasedKeys {
  /** The offset of each key's last erasure marker, for all erasure markers from `erasedBelow` up to `endOffset`. */
  readonly keys: KeyMap
  /** The offset after the last of those erasure markers; at most the last stable offset. */
  readonly endOffset: Offset
}

export interface ErasureRunOptions extends RewriteOptions {
  readonly highWatermark: () => Offset
  /** Resolves to null if no erasure marker is due. */
  readonly findKeys: () => Promise<ErasedKeys | null>
}

export interface RecordRemoval {
  /** Only the segments with these offsets are read. */
  readonly offsets: readonly Offset[]
  /** The offset after the last batch that contains one of `offsets`; at most the last stable offset. */
  readonly endOffset: Offset
  readonly removes: (record: RecordCursor) => boolean
}

export interface CompactionRunOptions extends RewriteOptions {
  /** Compaction stops at the last stable offset, which is derived from this high watermark. */
  readonly highWatermark: Offset
  /** The offset that all other replicas have compacted up to. Without it, no tombstone or marker is removed. */
  readonly cleanedByAllBelow?: Offset
  /** Dirty records from this offset on stay dirty. Default: no limit. */
  readonly dirtyEndOffset?: Offset
  /** The wall time; null while the clock is not trusted, so that no record counts as old. */
  readonly nowMs: () => number | null
  /** Memory for the KeyMap, 1 MiB or more. Keys that do not fit are left for the next run. */
  readonly keyMapBytes: number
  readonly seed: readonly [number, number]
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

interface LogCompactionPlan extends CompactionPlan<SealedSegment> {
  /**
   * For the option of that name: Infinity if the dirty records make a compaction due, what `planRemoval` chooses if only the removal of
   * tombstones and markers does, and 0 if none is due.
   */
  readonly dirtyEndOffset: Offset
  /** Tombstones and markers below this offset have expired, and no replica needs them. */
  readonly removableBelow: Offset
}

/** What a fetch response says about the leader's log. */
export interface LeaderCompaction {
  readonly compactedBelow: Offset
  /** Default 0. */
  readonly removedBelow?: Offset
}

/** Aborts a compaction whose segments were truncated, deleted, repaired, closed or found corrupt meanwhile. */
class CompactionAbortedError extends Error {
  override readonly name = 'CompactionAbortedError'
}

export class LogCompaction {
  /** The segments that erasures have rewritten since the log was opened. */
  erasureCount = 0
  readonly #context: LogContext
  readonly #writer: LogWriter
  readonly #health: LogCorruptionTracker
  readonly #transactions: LogTransactions
  readonly #segmentStatsCache = new WeakMap<LogSegment, SealedSegment>()
  #isRunning = false
  #segmentsInUse: readonly SealedSegment[] = []
  /** A change to the corrupt ranges after this count was taken aborts the compaction, because a repair can move batches. */
  #corruptRangeChangesAtStart = 0
  #resetsAtStart = 0
  #requestedBelow: Offset = 0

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

  /** Compaction may have removed records below this offset, here or on the leader that this log was replicated from. */
  get compactedBelow(): Offset {
    return this.#context.compactionState.compactedBelow
  }

  /** Tombstones and markers below this offset may be missing. */
  get removedBelow(): Offset {
    return this.#context.compactionState.removedBelow
  }

  /** The erasure markers below this offset have been applied. */
  get erasedBelow(): Offset {
    return this.#context.compactionState.erasedBelow
  }

  /** The segments have no record below this offset. Those from here to the log start offset are deleted, but still on disk. */
  get purgedBelow(): Offset {
    return Math.max(this.#context.compactionState.purgedBelow, this.#context.segments.first.baseOffset)
  }

  /** Rises when removed records may have come back, because the log was emptied or repaired. */
  get revision(): number {
    const { compactionState } = this.#context
    return compactionState.resetCount + this.#health.corruptRangeChangeCount
  }

  get level(): CompactionLevel {
    return this.#context.compactionState.level
  }

  /**
   * How far this replica tells the others that it has compacted. They may remove tombstones and markers below this offset. It stops at a
   * corrupt range, whose repair may add records.
   */
  get reportedCleanedBelow(): Offset {
    const [corrupt] = this.#health.corruptRanges
    return Math.min(this.#firstDirtyOffset, corrupt?.offset ?? Number.POSITIVE_INFINITY)
  }

  get #firstDirtyOffset(): Offset {
    const { compactionState } = this.#context
    return Math.max(compactionState.cleanedBelow, this.#context.segments.firstReadableOffset)
  }

  get isEnabled(): boolean {
    return this.#context.settings.cleanupCompacts
  }

  /** Whether a follower must call `recordLeaderCompaction` before it appends the leader's batches. */
  mustRecordLeaderCompaction({ compactedBelow, removedBelow = 0 }: LeaderCompaction): boolean {
    return (
      compactedBelow > this.compactedBelow || this.#removedBelowForAppend(removedBelow) !== this.removedBelow
    )
  }

  /** Stores how far the leader's log is compacted. The change is durable once this resolves. */
  async recordLeaderCompaction({ compactedBelow, removedBelow = 0 }: LeaderCompaction): Promise<void> {
    const { compactionState } = this.#context
    await this.#writer.runBetweenWrites(() =>
      compactionState.update({ compactedBelow, removedBelow: this.#removedBelowForAppend(removedBelow) }),
    )
  }

  /**
   * Lowers `compactedBelow` and `removedBelow` to the offset. Call before a standby (a node that copies all partitions for disaster
   * recovery) truncates to the offset to which it is recovered, because a truncation below `compactedBelow` empties the log.
   */
  async forgetLeaderCompactionBeyond(offset: Offset): Promise<void> {
    const { compactionState } = this.#context
    await this.#writer.runBetweenWrites(() => compactionState.limitTo(offset))
  }

  #removedBelowForAppend(leaderRemovedBelow: Offset): Offset {
    const follower = { removedBelow: this.removedBelow, logEndOffset: this.#writer.endOffset }
    return removedBelowForAppend(follower, leaderRemovedBelow)
  }

  /** The offset below which tombstones and markers have expired; null if the log has none there. */
  awaitsRemovalBelow(nowMs: number | null): Offset | null {
    if (!this.isEnabled) return null
    const expiredBelow = this.#expiredBelow(nowMs)
    return this.#hasExpiringBelow(expiredBelow) ? expiredBelow : null
  }

  /** Notes that another replica waits for this log to be compacted up to the offset. That replica repeats the request while it waits. */
  requestCleaningBelow(offset: Offset): void {
    this.#requestedBelow = Math.max(this.#requestedBelow, offset)
  }

  #expiredBelow(nowMs: number | null): Offset {
    const { cleanings, cleanedBelow } = this.#context.compactionState
    const { deleteRetentionMs } = this.#context.settings
    return Math.min(cleanedBelow, expiredTombstonesEndOffset(cleanings, { nowMs, deleteRetentionMs }))
  }

  #hasExpiringBelow(offset: Offset): boolean {
    const { compactionState } = this.#context
    const first = compactionState.firstExpiringOffset
    return first !== null && Math.max(first, this.#context.segments.firstReadableOffset) < offset
  }

  /**
   * Plans the next compaction. The plan ends before the first corrupt segment, which can be neither copied nor skipped: a later
   * tombstone may be all that hides an older record in it.
   * @throws if a segment cannot be read.
   */
  async plan(
    at: Pick<CompactionRunOptions, 'highWatermark' | 'cleanedByAllBelow'> & { readonly nowMs: number | null },
  ): Promise<LogCompactionPlan> {
    const { segments, compactionState } = this.#context
    const lastStableOffset = this.#transactions.lastStableOffset(at.highWatermark)
    const sealed: SealedSegment[] = []
    for (const segment of segments.all.slice(0, -1)) {
      if (segment.endOffset > lastStableOffset || !segments.active.isActive) break
      if (this.#health.isSegmentCorrupt(segment)) break
      const known = this.#segmentStatsCache.get(segment) ?? (await this.#loadSegmentStats(segment))
      // The segment was just removed from the log; the next plan covers the rest.
      if (known === null) break
      sealed.push(known)
    }
    // Segments may have been removed during the awaits above.
    const present = new Set(segments.all)
    const plan = planCompaction({
      lastStableOffset,
      nowMs: at.nowMs,
      segments: sealed.filter(({ segment }) => present.has(segment)),
      cleanedBelow: compactionState.cleanedBelow,
      settings: this.#context.settings,
    })
    const expiredBelow = this.#expiredBelow(at.nowMs)
    const removableBelow = Math.min(expiredBelow, at.cleanedByAllBelow ?? 0)
    if (plan.isDue) return { ...plan, removableBelow, dirtyEndOffset: Number.POSITIVE_INFINITY }
    // Even without enough dirty records, a compaction may be due so that tombstones and markers can go, here or on another replica.
    const { cleanedBelow, cleanings } = compactionState
    const dirtyEndOffset = planRemoval(plan, {
      cleanedBelow: this.#firstDirtyOffset,
      isQuiet: cleanings.every(({ below }) => below <= expiredBelow),
      canRemove: this.#hasExpiringBelow(removableBelow),
      mustStartExpiry:
        at.nowMs !== null && expiredBelow < cleanedBelow && this.#hasExpiringBelow(cleanedBelow),
      requestedBelow: this.#requestedBelow,
    })
    return { ...plan, removableBelow, isDue: dirtyEndOffset !== null, dirtyEndOffset: dirtyEndOffset ?? 0 }
  }

  /**
   * Compacts everything that can be compacted, whether due or not.
   * @returns null if there was nothing to do, another run is in progress, or the log was truncated or closed meanwhile.
   * @throws CorruptLogError, VltavaError STORAGE_ERROR, file system errors.
   */
  run(run: CompactionRunOptions): Promise<CompactionOutcome | null> {
    return this.#runAlone(run, async () => {
      const plan = await this.plan({ ...run, nowMs: run.nowMs() })
      this.#segmentsInUse = plan.segments
      return plan.dirtyBytes === 0 && !plan.isDue ? null : await this.#compact(plan, run)
    })
  }

  /**
   * Removes the bytes of erased keys, and of the records below the log start offset. Throws like `run`.
   * @returns the size of the segments that it rewrote; null if it must be tried again later.
   */
  erase(run: ErasureRunOptions): Promise<{ readonly rewrittenBytes: number } | null> {
    const { compactionState } = this.#context
    return this.#runAlone(run, async () => {
      const erased = await run.findKeys()
      // Read this after `findKeys`. If retention has deleted an erasure marker meanwhile, its records are below this offset, and go too.
      const purgedBelow = this.#context.segments.firstReadableOffset
      const erasedBelow = erased?.endOffset ?? this.erasedBelow
      this.#segmentsInUse = await this.#sealBelow(Math.max(erased?.endOffset ?? 0, purgedBelow), run)
      await this.#runBetweenWrites(run, () => compactionState.update({ compactedBelow: erasedBelow }))
      const filter = erasureFilter(erased?.keys ?? null, purgedBelow, this.#context.cpu)
      const rewrittenBytes = await this.#rewriteChanged(
        this.#groupForErasure(this.#segmentsInUse),
        filter,
        run,
      )
      await this.#runBetweenWrites(run, () => compactionState.recordErasure({ erasedBelow, purgedBelow }))
      return { rewrittenBytes }
    })
  }

  /** Removes the bytes of records that an erasure in another log has erased. Otherwise like `erase`. */
  remove(
    { offsets, endOffset, removes }: RecordRemoval,
    run: Omit<ErasureRunOptions, 'findKeys'>,
  ): Promise<{ readonly rewrittenBytes: number } | null> {
    const { compactionState } = this.#context
    return this.#runAlone(run, async () => {
      this.#segmentsInUse = await this.#sealBelow(endOffset, run, (segment) =>
        offsets.some((offset) => segment.baseOffset <= offset && offset < segment.endOffset),
      )
      await this.#runBetweenWrites(run, () => compactionState.update({ compactedBelow: endOffset }))
      const groups = this.#segmentsInUse.map((segment) => [segment])
      const filter = removalFilter(removes, this.#context.cpu)
      return { rewrittenBytes: await this.#rewriteChanged(groups, filter, run) }
    })
  }

  /** Resolves to the size of the groups that the filter has changed. */
  async #rewriteChanged(
    groups: readonly (readonly SealedSegment[])[],
    filter: BatchFilter,
    run: RewriteOptions,
  ): Promise<number> {
    const scan: CompactionScanContext = {
      ...this.#createScanContext(run),
      // Aborted batches are filtered like all others.
      loadAborted: async (_, endOffset) => ({ fromOffset: 0, endOffset, batches: new AbortedBatches() }),
    }
    let rewrittenBytes = 0
    for (const group of groups) {
      if (!(await changesAnyBatch(group, filter, scan))) continue
      rewrittenBytes += (await this.#rewriteSegmentGroup(group, filter, scan, run)).bytesBefore
      this.erasureCount++
    }
    return rewrittenBytes
  }

  /** Returns the segments that start below `offset` and that `isWanted` accepts. Rolls the active segment first if it starts below it. */
  async #sealBelow(
    offset: Offset,
    run: Omit<ErasureRunOptions, 'findKeys'>,
    isWanted: (segment: LogSegment) => boolean = () => true,
  ): Promise<SealedSegment[]> {
    const { segments } = this.#context
    await this.#runBetweenWrites(run, async () => {
      if (segments.active.baseOffset < offset) await this.#writer.roll()
    })
    const sealed: SealedSegment[] = []
    for (const segment of segments.all.filter((one) => one.baseOffset < offset && isWanted(one))) {
      const isReady =
        this.#isSealedInLog(segment) &&
        segment.endOffset <= run.highWatermark() &&
        !this.#health.isSegmentCorrupt(segment)
      const stats = isReady ? await this.#loadSegmentStats(segment) : null
      if (stats === null) throw new CompactionAbortedError('a segment is uncommitted, corrupt or gone')
      sealed.push(stats)
    }
    return sealed
  }

  /** Merges the small segments that earlier erasures have rolled, unless that would make retention keep records longer. */
  #groupForErasure(segments: readonly SealedSegment[]): SealedSegment[][] {
    const { retentionMs, retentionBytes, segmentBytes } = this.#context.settings
    if (retentionMs !== null || retentionBytes !== null) return segments.map((segment) => [segment])
    return groupSegments(segments, {
      segmentBytes: Math.min(segmentBytes, ERASURE_MERGE_MAX_BYTES),
      offsetsMax: RELATIVE_OFFSET_MAX,
    })
  }

  /** Resolves to null if another run is in progress, or if this one fails because it was stopped or its segments have changed. */
  async #runAlone<T>(run: RewriteOptions, work: () => Promise<T | null>): Promise<T | null> {
    if (this.#isRunning) return null
    this.#isRunning = true
    this.#corruptRangeChangesAtStart = this.#health.corruptRangeChangeCount
    this.#resetsAtStart = this.#context.compactionState.resetCount
    try {
      return await work()
    } catch (error) {
      // Reading a segment that was removed meanwhile fails with a file system error.
      const isRemoved = this.#segmentsInUse.some(({ segment }) => !this.#isSealedInLog(segment))
      if (error instanceof CompactionAbortedError || error instanceof SegmentRemovedError || run.isStopped())
        return null
      if (isRemoved && !this.#context.failure.hasFailed) return null
      if (error instanceof CorruptLogError) await this.#reportCorruption(error)
      throw error
    } finally {
      this.#isRunning = false
      this.#segmentsInUse = []
    }
  }

  /** Triggers a verification of the corrupt segment, which records its corrupt ranges for repair. */
  async #reportCorruption({ corruption }: CorruptLogError): Promise<void> {
    const { segments } = this.#context
    const corrupt = segments.all.find((segment) => segment.path === corruption.path)
    if (corrupt !== undefined) await this.#health.verifySegment(corrupt)
  }

  /** Runs both passes. `compactedBelow` and `removedBelow` are stored before any record is removed, and `cleanedBelow` after the last. */
  async #compact(plan: LogCompactionPlan, run: CompactionRunOptions): Promise<CompactionOutcome | null> {
    const { compactionState, producers } = this.#context
    const scan = this.#createScanContext(run)
    const { deleteRetentionMs, segmentBytes } = this.#context.settings
    // Bound the number of keys by the number of offsets; the byte size is no bound, because of compression.
    const keys = new KeyMap(
      run.keyMapBytes,
      plan.dirtySegments.reduce((sum, { baseOffset, endOffset }) => sum + endOffset - baseOffset, 0),
      run.seed,
    )
    const keyMapEndOffset = await buildKeyOffsetMap(keys, {
      segments: plan.dirtySegments,
      cleanedBelow: compactionState.cleanedBelow,
      endOffset: run.dirtyEndOffset ?? Number.POSITIVE_INFINITY,
      scan,
    })
    const { removableBelow } = plan
    const filter = new CompactionRecordFilter(keys, keyMapEndOffset, removableBelow)
    const mapped = plan.segments.filter(({ baseOffset }) => baseOffset < keyMapEndOffset)
    const last = mapped.at(-1)
    if (last === undefined) return null
    const groups = groupSegments(mapped, { segmentBytes, offsetsMax: RELATIVE_OFFSET_MAX })
    await this.#runBetweenWrites(run, () =>
      compactionState.update({
        compactedBelow: last.endOffset,
        removedBelow: Math.max(this.removedBelow, removableBelow),
      }),
    )
    const outcome = { bytesBefore: 0, bytesAfter: 0, keys: keys.count, cleanedBelow: keyMapEndOffset }
    const batchFilter = compactionFilter(filter, producers.state, this.#context.cpu)
    for (const group of groups) {
      const sizes = await this.#rewriteSegmentGroup(group, batchFilter, scan, run)
      outcome.bytesBefore += sizes.bytesBefore
      outcome.bytesAfter += sizes.bytesAfter
    }
    await this.#runBetweenWrites(run, () =>
      compactionState.recordFinishedCompaction(
        { below: keyMapEndOffset, atMs: run.nowMs(), firstExpiringOffset: filter.firstExpiringOffset },
        deleteRetentionMs,
      ),
    )
    // `cleanedBelow` is 0 if the log has just been emptied.
    this.#transactions.forgetAbortedBelow(Math.min(removableBelow, compactionState.cleanedBelow))
    return outcome
  }

  async #rewriteSegmentGroup(
    group: readonly SealedSegment[],
    filter: BatchFilter,
    scanContext: CompactionScanContext,
    run: RewriteOptions,
  ): Promise<{ readonly bytesBefore: number; readonly bytesAfter: number }> {
    const { segments, failure } = this.#context
    const oldSegments = group.map(({ segment }) => segment)
    const bytesBefore = group.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const rewrite = new SegmentRewrite(this.#context, oldSegments, filter, scanContext)
    let isSwapped = false
    try {
      const cleaned = await rewrite.write()
      const sizes = { bytesBefore, bytesAfter: cleaned.sizeBytes }
      // Keep the old segment if it is the only one and no batch was changed. Equal size alone does not show that: fewer records
      // may compress to as many bytes.
      if (oldSegments.length === 1 && !rewrite.hasChangedBatches && cleaned.sizeBytes === bytesBefore)
        return sizes
      const deleteOldFiles = await this.#runBetweenWrites(run, async () => {
        this.#abortIfSegmentsChanged(oldSegments, run)
        const deleteFiles = await segments.replace(oldSegments, cleaned)
        isSwapped = true
        // Evict the compacted offsets from the cache of recent batches, which still has the removed records.
        this.#context.tailCache.dropBelow(oldSegments.at(-1)!.endOffset)
        return deleteFiles
      })
      await deleteOldFiles()
      return sizes
    } finally {
      await rewrite.close(!isSwapped && !failure.hasFailed)
    }
  }

  /** Changes files while no write is in flight. Throws CompactionAbortedError if the log was closed, emptied or repaired. */
  async #runBetweenWrites<T>(run: RewriteOptions, change: () => Promise<T>): Promise<T> {
    return await this.#writer.runBetweenWrites(async () => {
      if (run.isStopped() || !this.#context.segments.active.isActive)
        throw new CompactionAbortedError('the log is closed')
      this.#context.failure.throwIfFailed()
      this.#abortIfSegmentsChanged([], run)
      return await change()
    })
  }

  #abortIfSegmentsChanged(oldSegments: readonly LogSegment[], run: RewriteOptions): void {
    const isSame =
      this.#health.corruptRangeChangeCount === this.#corruptRangeChangesAtStart &&
      this.#context.compactionState.resetCount === this.#resetsAtStart
    if (run.isStopped() || !isSame || !oldSegments.every((segment) => this.#isSealedInLog(segment))) {
      throw new CompactionAbortedError('its segments are gone')
    }
  }

  #isSealedInLog(segment: LogSegment): boolean {
    const { all, active } = this.#context.segments
    return active.isActive && segment !== active && all.includes(segment)
  }

  #createScanContext(run: RewriteOptions): CompactionScanContext {
    return {
      validation: this.#health.validationContext,
      pause: run.pause,
      loadAborted: (fromOffset, endOffset) => this.#loadAborted(fromOffset, endOffset),
      throwIfAborted: (segment) => this.#abortIfSegmentsChanged([segment], run),
    }
  }

  async #loadAborted(offset: Offset, limit: Offset): Promise<AbortedRange> {
    const fromOffset = Math.max(offset, this.#context.segments.firstReadableOffset)
    const endOffset = Math.min(limit, fromOffset + ABORTED_RANGE_OFFSETS)
    try {
      const batches = new AbortedBatches(await this.#transactions.abortedIn(fromOffset, endOffset))
      return { fromOffset, endOffset, batches }
    } catch (error) {
      const code = error instanceof VltavaError ? error.code : null
      if (code !== 'OFFSET_OUT_OF_RANGE' && code !== 'OFFSET_NOT_AVAILABLE') throw error
      throw new CompactionAbortedError('its transactions were deleted, or are being rebuilt')
    }
  }

  async #loadSegmentStats(segment: LogSegment): Promise<SealedSegment | null> {
    try {
      const { baseOffset, endOffset } = segment
      const stats = { ...(await this.#readSegmentStats(segment)), baseOffset, endOffset, segment }
      // An unknown timestamp changes when the segment is repaired.
      if (stats.maxTimestampMs !== UNKNOWN_MAX_TIMESTAMP) this.#segmentStatsCache.set(segment, stats)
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

/** Whether the filter would change a batch of the group. Most segments have no erased record, and reading is much cheaper than copying. */
async function changesAnyBatch(
  group: readonly SealedSegment[],
  filter: BatchFilter,
  scan: CompactionScanContext,
): Promise<boolean> {
  let isSame = true
  for (const { segment } of group) {
    await scanSegment(segment, {
      scan,
      visit: (batch, _, records) => {
        isSame = filter(batch, records) === batch
        return isSame
      },
    })
    if (!isSame) return true
  }
  return false
}
