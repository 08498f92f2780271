// Compacts one log (Kafka: Cleaner): keeps the latest record of each key, with its offset, and removes older ones.
//
// The first pass maps each key in the dirty segments to its latest offset. The second copies the retained records, from the log
// start on, and merges small segments. Each new segment replaces the old ones before the next is written, so the log always has
// the latest record of each key. Only sealed segments below the high watermark are compacted. Appends continue meanwhile: the
// swap runs in the LogWriter's queue, exclusively of appends and truncations, and only if the old segments still exist.

import {
  type CompactionPlan,
  groupSegments,
  type PlanSegment,
  planCompaction,
} from '../../log/compaction-plan.ts'
import type { EpochView } from '../../log/epoch-history.ts'
import { KeyMap } from '../../log/key-map.ts'
import { RecordSurvival, tombstonesGoBelow } from '../../log/record-survival.ts'
import type { Offset } from '../../model/ids.ts'
import type { DerivedState } from '../append/derived-state.ts'
import type { LogWriter } from '../append/log-writer.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import { CorruptLogError, scanBatches } from '../segment/batch-scan.ts'
import type { HotTail } from '../segment/hot-tail.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { LogSegment } from '../segment/log-segment.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import { SegmentRetiredError } from '../segment/pooled-file.ts'
import type { CompactionState } from './compaction-state.ts'
import { mapKeys, type SegmentWalk } from './compaction-walk.ts'
import type { LogHealth } from './log-health.ts'
import { SegmentRewrite } from './segment-rewrite.ts'

interface LogCompactionOptions {
  readonly segments: LocalLog
  readonly epochs: { readonly view: EpochView }
  readonly marks: CompactionState
  readonly tail: HotTail
  readonly derived: Pick<DerivedState, 'dependsOn'>
  readonly writer: LogWriter
  readonly health: LogHealth
  readonly failure: StorageFailure
}

export interface CompactionRun {
  /** Records at or beyond it are not compacted. */
  readonly highWatermark: Offset
  /** The wall time; null while the clock is not trusted, so that no record counts as old. */
  readonly nowMs: () => number | null
  /** Memory for the KeyMap, 1 MiB or more. Keys that do not fit are left for the next run. */
  readonly keyMapBytes: number
  /** The secret hash seed of the KeyMap. */
  readonly seed: readonly [number, number]
  /** Awaited after each chunk, with its size, to throttle the compaction. */
  readonly pause: (bytes: number) => Promise<void>
  /** Returns true to abort. Segments that are already replaced stay replaced. */
  readonly isStopped: () => boolean
}

export interface CompactionOutcome {
  /** The total size of the rewritten segments before compaction. */
  readonly bytesBefore: number
  readonly bytesAfter: number
  readonly keys: number
  /** The new first dirty offset. */
  readonly cleanedBelow: Offset
}

interface SealedSegment extends PlanSegment {
  readonly segment: LogSegment
}

/** Aborts a compaction whose segments were truncated, deleted, repaired, closed or found corrupt meanwhile. */
class AbandonedError extends Error {
  override readonly name = 'AbandonedError'
}

export class LogCompaction {
  readonly #options: LogCompactionOptions
  /** Caches the size and timestamps of sealed segments, which never change. */
  readonly #known = new WeakMap<LogSegment, SealedSegment>()
  #isRunning = false
  /** `health.changes` at the start of the run. A change aborts the run, because a repair can move batches. */
  #damageSeen = 0

  constructor(options: LogCompactionOptions) {
    this.#options = options
  }

  /** Compaction may have removed records below this offset, here or on the leader that this log was replicated from. */
  get compactedBelow(): Offset {
    return this.#options.marks.compactedBelow
  }

  /** Whether `cleanup.policy` includes `compact`. */
  get isWanted(): boolean {
    return this.#options.writer.settings.cleanupCompacts
  }

  /** Raises `compactedBelow` durably. A follower calls this before it appends batches that the leader has compacted. */
  async noteCompactedBelow(offset: Offset): Promise<void> {
    if (offset <= this.compactedBelow) return
    await this.#options.writer.run(() => this.#options.marks.noteCompactedBelow(offset))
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
    const { segments, marks, writer, health } = this.#options
    const sealed: SealedSegment[] = []
    for (const segment of segments.all.slice(0, -1)) {
      if (segment.endOffset > at.highWatermark || !segments.active.isActive) break
      if (health.isDamagedIn(segment)) break
      const known = this.#known.get(segment) ?? (await this.#look(segment))
      // The segment was just removed from the log; the next plan covers the rest.
      if (known === null) break
      sealed.push(known)
    }
    // Segments may have been removed during the awaits above.
    const present = new Set(segments.all)
    return planCompaction({
      ...at,
      segments: sealed.filter(({ segment }) => present.has(segment)),
      cleanedBelow: marks.cleanedBelow,
      settings: writer.settings,
    })
  }

  /**
   * Compacts everything that can be compacted, whether due or not.
   * @returns null if there was nothing to do, another run is in progress, or the log was truncated or closed meanwhile.
   * @throws CorruptLogError, VltavaError STORAGE_ERROR, file system errors.
   */
  async run(run: CompactionRun): Promise<CompactionOutcome | null> {
    if (this.#isRunning) return null
    this.#isRunning = true
    this.#damageSeen = this.#options.health.changes
    let plan: CompactionPlan<SealedSegment> | null = null
    try {
      plan = await this.plan({ highWatermark: run.highWatermark, nowMs: run.nowMs() })
      return plan.dirtyBytes === 0 ? null : await this.#compact(plan, run)
    } catch (error) {
      // Reading a segment that was removed meanwhile fails with a file system error.
      const isGone = plan?.segments.some(({ segment }) => !this.#isThere(segment)) ?? false
      if (error instanceof AbandonedError || error instanceof SegmentRetiredError || run.isStopped())
        return null
      if (isGone && !this.#options.failure.isTripped) return null
      if (error instanceof CorruptLogError) await this.#noteDamage(error)
      throw error
    } finally {
      this.#isRunning = false
    }
  }

  /** Makes LogHealth verify the corrupt segment, so that it gets repaired. */
  async #noteDamage({ damage }: CorruptLogError): Promise<void> {
    const { segments, health } = this.#options
    const damaged = segments.all.find((segment) => segment.path === damage.path)
    if (damaged !== undefined) await health.check(damaged)
  }

  async #compact(plan: CompactionPlan<SealedSegment>, run: CompactionRun): Promise<CompactionOutcome> {
    const { marks, writer } = this.#options
    const walk = this.#walkOf(run)
    const { deleteRetentionMs, segmentBytes } = writer.settings
    const keys = new KeyMap({
      maxBytes: run.keyMapBytes,
      // The offset range bounds the number of keys; the byte size does not, because of compression.
      keysMax: plan.dirty.reduce((sum, { baseOffset, endOffset }) => sum + endOffset - baseOffset, 0),
      seed: run.seed,
    })
    const mappedBelow = await mapKeys(keys, { segments: plan.dirty, cleanedBelow: marks.cleanedBelow, walk })
    const goBelow = tombstonesGoBelow(marks.cleanings, { nowMs: run.nowMs(), deleteRetentionMs })
    const survival = new RecordSurvival({
      keys,
      mappedBelow,
      // Only below `cleanedBelow` have earlier compactions removed the records that a tombstone deletes.
      tombstonesGoBelow: Math.min(goBelow, marks.cleanedBelow),
    })
    const mapped = plan.segments.filter(({ baseOffset }) => baseOffset < mappedBelow)
    const last = mapped.at(-1)!
    const groups = groupSegments(mapped, { segmentBytes, offsetsMax: RELATIVE_OFFSET_MAX })
    await this.#inTurn(run, () => marks.noteCompactedBelow(last.endOffset))
    const outcome = { bytesBefore: 0, bytesAfter: 0, keys: keys.count, cleanedBelow: mappedBelow }
    for (const group of groups) {
      const sizes = await this.#rewrite(group, survival, { walk, run })
      outcome.bytesBefore += sizes.bytesBefore
      outcome.bytesAfter += sizes.bytesAfter
    }
    await this.#inTurn(run, () => marks.cleaned({ below: mappedBelow, atMs: run.nowMs() }, deleteRetentionMs))
    return outcome
  }

  async #rewrite(
    group: readonly SealedSegment[],
    survival: RecordSurvival,
    { walk, run }: { readonly walk: SegmentWalk; readonly run: CompactionRun },
  ): Promise<{ readonly bytesBefore: number; readonly bytesAfter: number }> {
    const { segments, derived, failure } = this.#options
    const old = group.map(({ segment }) => segment)
    const bytesBefore = group.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const { context } = segments
    const rewrite = new SegmentRewrite({ context, derived, old, survival, walk })
    let isSwapped = false
    try {
      const { removedCount } = survival
      const cleaned = await rewrite.write()
      const sizes = { bytesBefore, bytesAfter: cleaned.sizeBytes }
      // Keep a single segment that lost no record. The size alone cannot tell: fewer records may compress to as many bytes.
      if (old.length === 1 && survival.removedCount === removedCount && cleaned.sizeBytes === bytesBefore)
        return sizes
      const deleteOldFiles = await this.#inTurn(run, async () => {
        this.#checkThere(old, run)
        const deleteFiles = await segments.replace(old, cleaned)
        isSwapped = true
        // The tail cache still has the removed records.
        this.#options.tail.dropBelow(old.at(-1)!.endOffset)
        return deleteFiles
      })
      await deleteOldFiles()
      return sizes
    } finally {
      await rewrite.close(!isSwapped && !failure.isTripped)
    }
  }

  /** Runs a file change exclusively of writes. @throws AbortedError if the log is closed. */
  async #inTurn<T>(run: CompactionRun, change: () => Promise<T>): Promise<T> {
    return await this.#options.writer.run(async () => {
      if (run.isStopped() || !this.#options.segments.active.isActive)
        throw new AbandonedError('the log is closed')
      this.#options.failure.check()
      return await change()
    })
  }

  #checkThere(old: readonly LogSegment[], run: CompactionRun): void {
    const isSame = this.#options.health.changes === this.#damageSeen
    if (run.isStopped() || !isSame || !old.every((segment) => this.#isThere(segment))) {
      throw new AbandonedError('its segments are gone')
    }
  }

  /** Whether the log is still open and has this sealed segment. */
  #isThere(segment: LogSegment): boolean {
    const { all, active } = this.#options.segments
    return active.isActive && segment !== active && all.includes(segment)
  }

  #walkOf(run: CompactionRun): SegmentWalk {
    return {
      soundness: { cpu: this.#options.segments.context.cpu, epochs: this.#options.epochs.view },
      pause: run.pause,
      check: (segment) => this.#checkThere([segment], run),
    }
  }

  /** @returns null if the segment has been removed from the log. */
  async #look(segment: LogSegment): Promise<SealedSegment | null> {
    try {
      const { baseOffset, endOffset } = segment
      const looked = { ...(await this.#measure(segment)), baseOffset, endOffset, segment }
      this.#known.set(segment, looked)
      return looked
    } catch (error) {
      if (error instanceof SegmentRetiredError) return null
      throw error
    }
  }

  #measure(segment: LogSegment): Promise<Omit<SealedSegment, 'baseOffset' | 'endOffset' | 'segment'>> {
    return segment.use(async (open) => {
      let firstTimestampMs = -1
      await scanBatches({
        handle: open.handle,
        start: { position: 0, offset: segment.baseOffset, leaderEpoch: -1 },
        endPosition: open.sizeBytes,
        wholeBatches: false,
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
