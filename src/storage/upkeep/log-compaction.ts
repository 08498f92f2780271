// Compacts one log (Kafka: Cleaner): keeps the latest record of each key, with its offset, and removes older ones.
//
// The first pass notes the latest offset of each key in the dirty segments. The second copies the surviving records, from the log
// start on, and merges small segments. Each new segment replaces the old ones before the next is written, so the log always has
// the latest record of each key, and maybe older ones. Only sealed segments below the high watermark are compacted. Appends go on
// meanwhile: a new segment takes its place in a task of the writer, which overlaps with no append and no truncation, and only if
// the old segments are still there.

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
  /** Exclusive: records at or beyond it stay untouched. */
  readonly highWatermark: Offset
  /** Milliseconds since 1970; null while the clock cannot be trusted: then no record has an age. */
  readonly nowMs: () => number | null
  /** Bytes for the keys, 1 MiB or more. Keys that do not fit wait for the next run. */
  readonly keyMapBytes: number
  /** Two random int32; see KeyMap. */
  readonly seed: readonly [number, number]
  /** Called after each piece of work with the bytes read and written, to let other work run. */
  readonly pause: (bytes: number) => Promise<void>
  /** Whether to give up. Segments that were replaced by then stay. */
  readonly isStopped: () => boolean
}

export interface CompactionOutcome {
  /** Bytes of the segments before and after. */
  readonly bytesBefore: number
  readonly bytesAfter: number
  readonly keys: number
  /** Exclusive: the log is clean below it. */
  readonly cleanedBelow: Offset
}

interface SealedSegment extends PlanSegment {
  readonly segment: LogSegment
}

/** Ends a run whose segments were truncated, deleted, repaired or closed meanwhile, or turned out to be damaged. */
class AbandonedError extends Error {
  override readonly name = 'AbandonedError'
}

export class LogCompaction {
  readonly #options: LogCompactionOptions
  /** Facts of sealed segments, which never change. */
  readonly #known = new WeakMap<LogSegment, SealedSegment>()
  #isRunning = false
  /** `health.changes` when the run began: a repair moves batches to other positions. */
  #damageSeen = 0

  constructor(options: LogCompactionOptions) {
    this.#options = options
  }

  /** Exclusive: records below it may have been removed, here or in the log that this one was copied from. */
  get compactedBelow(): Offset {
    return this.#options.marks.compactedBelow
  }

  /** Whether `cleanup.policy` names `compact`. */
  get isWanted(): boolean {
    return this.#options.writer.settings.cleanupCompacts
  }

  /** Raises `compactedBelow` durably. To be called before an append of batches that the leader has compacted. */
  async noteCompactedBelow(offset: Offset): Promise<void> {
    if (offset <= this.compactedBelow) return
    await this.#options.writer.run(() => this.#options.marks.noteCompactedBelow(offset))
  }

  /**
   * Plans what could be compacted now. The plan ends before the first damaged segment, which can be neither copied nor left out;
   * a later tombstone may be all that hides an older record in it.
   * @throws when a segment cannot be read.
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
      // The segment has left the log just now; the next plan has the rest.
      if (known === null) break
      sealed.push(known)
    }
    // During the awaits above segments may have left the log.
    const present = new Set(segments.all)
    return planCompaction({
      ...at,
      segments: sealed.filter(({ segment }) => present.has(segment)),
      cleanedBelow: marks.cleanedBelow,
      settings: writer.settings,
    })
  }

  /**
   * Compacts everything that can be compacted, due or not.
   * @returns null when there was nothing to do, another run goes on, or the log was cut or closed meanwhile.
   * @throws CorruptLogError when a segment is damaged, VltavaError STORAGE_ERROR, errors of the file system.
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
      // Reading a segment that was removed meanwhile fails as an error of the file.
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

  /** Tells `health` of the damage that the walk has found, so that it is repaired. */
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
      // Bytes do not bound the number of compressed records; offsets do.
      keysMax: plan.dirty.reduce((sum, { baseOffset, endOffset }) => sum + endOffset - baseOffset, 0),
      seed: run.seed,
    })
    const mappedBelow = await mapKeys(keys, { segments: plan.dirty, cleanedBelow: marks.cleanedBelow, walk })
    const goBelow = tombstonesGoBelow(marks.cleanings, { nowMs: run.nowMs(), deleteRetentionMs })
    const survival = new RecordSurvival({
      keys,
      mappedBelow,
      // Earlier compactions have removed the older records of these keys.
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
        // The hot tail still has the removed records.
        this.#options.tail.dropBelow(old.at(-1)!.endOffset)
        return deleteFiles
      })
      await deleteOldFiles()
      return sizes
    } finally {
      await rewrite.close(!isSwapped && !failure.isTripped)
    }
  }

  /** Changes the files between two writes of the log. @throws AbandonedError when the log is closed. */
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

  /** Whether the segment is a sealed one of a log that is open. */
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

  /** @returns null when the segment has left the log. */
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
          // An empty batch, which an earlier compaction left, has no time.
          return firstTimestampMs < 0 ? undefined : 'stop'
        },
      })
      return { firstTimestampMs, maxTimestampMs: open.maxTimestampMs, sizeBytes: open.sizeBytes }
    })
  }
}
