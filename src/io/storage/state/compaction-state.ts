// The compaction progress of one log, stored in its `compaction` file:
//
// - `compactedBelow`: records below it may have been removed in favour of later ones. Truncating below it would lose those too,
//   so such a truncation empties the log, which is then fetched again. Durable before the first record is removed.
// - `cleanedBelow`: the first dirty offset (Kafka: cleaner-offset-checkpoint).
// - `cleanings`: the end offsets and times of earlier compactions, which determine when tombstones and markers expire.
// - `removedBelow`: tombstones and markers below it may be missing (ADR 58). Durable before the first one is removed.
// - `firstExpiringOffset`: the first tombstone or marker below `cleanedBelow` that waits for its removal; null if none does.
// - `erasedBelow`: the erasure markers below it have been applied (ADR 100). Missing means 0.
// - `purgedBelow`: the segments have no record below it, which was the log start offset then. Missing means 0.
// - `readsCompressed`: missing if release 0.1.0 wrote the file. That release skipped compressed batches, so its log counts as
//   dirty; otherwise a tombstone could be removed while an older value survives in such a batch.
//
// A log has no such file until one of these changes.
//
// A *marker* is the commit or abort of a transaction, unless it is called an erasure marker. That is a record which asks for the removal of
// all older records of its key.
import type { Log } from '../../../base/log.ts'
import {
  addFinishedCompaction,
  type CompactionLevel,
  type FinishedCompaction,
} from '../../../core/log/compaction.ts'
import type { Offset } from '../../../model/ids.ts'
import { type AtomicFile, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'

export const COMPACTION_FILE = 'compaction'
export const COMPACTION_VERSION = 1

interface ErasureProgress {
  readonly erasedBelow: Offset
  readonly purgedBelow: Offset
}

interface CompactionProgress extends Partial<ErasureProgress> {
  readonly compactedBelow: Offset
  readonly cleanedBelow: Offset
  readonly cleanings: readonly FinishedCompaction[]
  readonly removedBelow: Offset
  readonly firstExpiringOffset: Offset | null
}

const NEVER_COMPACTED: CompactionProgress = {
  compactedBelow: 0,
  cleanedBelow: 0,
  cleanings: [],
  removedBelow: 0,
  firstExpiringOffset: null,
}

/** Changes must not overlap, so callers queue them with the log's writes. Each is durable when it resolves. */
export class CompactionState {
  readonly #file: AtomicFile
  #progress: CompactionProgress
  #isCorrupt: boolean
  #resetCount = 0

  constructor(file: AtomicFile, progress = NEVER_COMPACTED, isCorrupt = false) {
    this.#file = file
    this.#progress = progress
    this.#isCorrupt = isCorrupt
  }

  /**
   * If the file is corrupt, the log counts as compacted up to its end offset (see `rewriteIfCorrupt`). That loses no record; it
   * only makes a truncation fetch the whole log again.
   */
  static async load(file: AtomicFile, log: Log): Promise<CompactionState> {
    const content = await file.read()
    if (content.status === 'absent') return new CompactionState(file)
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    const progress = content.status === 'ok' ? decodeCompaction(content.data) : null
    if (progress !== null) return new CompactionState(file, progress)
    log.warn('compaction-state-damaged', { path: file.path })
    return new CompactionState(file, { ...NEVER_COMPACTED, compactedBelow: Number.MAX_SAFE_INTEGER }, true)
  }

  get compactedBelow(): Offset {
    return this.#progress.compactedBelow
  }

  get cleanedBelow(): Offset {
    return this.#progress.cleanedBelow
  }

  get cleanings(): readonly FinishedCompaction[] {
    return this.#progress.cleanings
  }

  get removedBelow(): Offset {
    return this.#progress.removedBelow
  }

  get erasedBelow(): Offset {
    return this.#progress.erasedBelow ?? 0
  }

  get purgedBelow(): Offset {
    return this.#progress.purgedBelow ?? 0
  }

  get firstExpiringOffset(): Offset | null {
    return this.#progress.firstExpiringOffset
  }

  /**
   * The two offsets by which replicas compare their compaction. A copied log is clean below the `removedBelow` that it took from its
   * leader, even before its own first compaction.
   */
  get level(): CompactionLevel {
    const { cleanedBelow, removedBelow } = this.#progress
    return { cleanedBelow: Math.max(cleanedBelow, removedBelow), removedBelow }
  }

  get resetCount(): number {
    return this.#resetCount
  }

  /**
   * Replaces a corrupt file. Otherwise it lowers `cleanedBelow` and the erasures' progress to the log end. Call it after recovery, when the
   * log end offset is known.
   */
  async rewriteIfCorrupt(logEndOffset: Offset): Promise<void> {
    if (this.#isCorrupt) await this.#write({ ...NEVER_COMPACTED, compactedBelow: logEndOffset })
    // A crash while the log was being emptied leaves this file behind. The records that are fetched again are dirty.
    else await this.update({ cleanedBelow: Math.min(this.cleanedBelow, logEndOffset) })
    await this.#eraseAgainFrom(logEndOffset)
    this.#isCorrupt = false
  }

  /** Writes the file only if an offset changes. It never lowers `compactedBelow`; `limitTo` and `reset` do. */
  async update(
    offsets: Partial<Pick<CompactionProgress, 'compactedBelow' | keyof CompactionLevel>>,
  ): Promise<void> {
    const { cleanedBelow = this.cleanedBelow, removedBelow = this.removedBelow } = offsets
    const compactedBelow = Math.max(this.compactedBelow, offsets.compactedBelow ?? 0)
    if (
      compactedBelow === this.compactedBelow &&
      cleanedBelow === this.cleanedBelow &&
      removedBelow === this.removedBelow
    )
      return
    const cleanings = this.cleanings.map(({ below, atMs }) => ({
      below: Math.min(below, cleanedBelow),
      atMs,
    }))
    await this.#write({ ...this.#progress, compactedBelow, cleanedBelow, removedBelow, cleanings })
  }

  /**
   * Lowers `compactedBelow` and `removedBelow` to the offset, before a standby (a node that copies all partitions for disaster recovery)
   * is taken back to it. Its records below the offset were compacted only that far, whatever the leader reported with later batches.
   */
  async limitTo(offset: Offset): Promise<void> {
    if (Math.max(this.compactedBelow, this.removedBelow) <= offset) return
    const compactedBelow = Math.min(this.compactedBelow, offset)
    await this.#write({
      ...this.#progress,
      compactedBelow,
      removedBelow: Math.min(this.removedBelow, offset),
    })
  }

  /**
   * Adopts the other replica's progress for the repaired offsets. Call it before a repair writes that replica's batches, which may have
   * fewer records than the lost ones, or more.
   */
  async recordRepair(
    { offset, endOffset }: { readonly offset: Offset; readonly endOffset: Offset },
    source: CompactionLevel & { readonly compactedBelow: Offset },
  ): Promise<void> {
    const removedBelow = source.removedBelow > offset ? Math.min(source.removedBelow, endOffset) : 0
    await this.#eraseAgainFrom(offset)
    await this.update({
      compactedBelow: Math.min(source.compactedBelow, endOffset),
      cleanedBelow: Math.min(this.cleanedBelow, Math.max(source.cleanedBelow, offset)),
      removedBelow: Math.max(this.removedBelow, removedBelow),
    })
  }

  /**
   * Records a compaction that has cleaned the log below `below`. If `atMs` is null, because the wall clock is not trusted, the tombstones'
   * retention time starts only at the next compaction.
   */
  async recordFinishedCompaction(
    {
      below,
      atMs,
      firstExpiringOffset,
    }: { readonly below: Offset; readonly atMs: number | null; readonly firstExpiringOffset: Offset | null },
    deleteRetentionMs: number,
  ): Promise<void> {
    const cleanings =
      atMs === null || below === this.cleanings.at(-1)?.below
        ? this.cleanings
        : addFinishedCompaction(this.cleanings, { below, atMs }, deleteRetentionMs)
    await this.#write({ ...this.#progress, cleanedBelow: below, cleanings, firstExpiringOffset })
  }

  async recordErasure({ erasedBelow, purgedBelow }: ErasureProgress): Promise<void> {
    if (erasedBelow !== this.erasedBelow || purgedBelow !== this.purgedBelow)
      await this.#write({ ...this.#progress, erasedBelow, purgedBelow })
  }

  /**
   * Makes erasure run again from the offset. Batches that come from another replica may still have erased records, and the first such batch
   * can begin below the log start offset.
   */
  #eraseAgainFrom(offset: Offset): Promise<void> {
    const { erasedBelow, purgedBelow } = this
    return this.recordErasure({
      erasedBelow: Math.min(erasedBelow, offset),
      purgedBelow: offset <= purgedBelow ? 0 : purgedBelow,
    })
  }

  /** Removes the file. Call once the log is durably empty. */
  async reset(): Promise<void> {
    if (this.#progress === NEVER_COMPACTED) return
    this.#resetCount++
    // Even if the removal fails, the records that are fetched again are dirty.
    this.#progress = { ...NEVER_COMPACTED }
    await this.#file.remove()
    this.#progress = NEVER_COMPACTED
  }

  async #write(progress: CompactionProgress): Promise<void> {
    const cleanings = progress.cleanings.map(({ below, atMs }) => [below, atMs])
    await this.#file.write({ ...progress, cleanings, readsCompressed: true })
    this.#progress = progress
  }
}

export function decodeCompaction(data: unknown): CompactionProgress | null {
  if (!isObject(data)) return null
  // Releases up to 0.2.0 stored neither `removedBelow` nor `firstExpiringOffset`. Such a log may have a tombstone anywhere.
  const { compactedBelow, cleanedBelow, removedBelow = 0, firstExpiringOffset = 0 } = data
  if (
    !isNonNegativeInteger(compactedBelow) ||
    !isNonNegativeInteger(cleanedBelow) ||
    !isNonNegativeInteger(removedBelow) ||
    !(firstExpiringOffset === null || isNonNegativeInteger(firstExpiringOffset)) ||
    !Array.isArray(data['cleanings'])
  )
    return null
  const cleanings: FinishedCompaction[] = []
  for (const pair of data['cleanings'] as unknown[]) {
    if (!Array.isArray(pair)) return null
    const [below, atMs] = pair as unknown[]
    if (!isNonNegativeInteger(below) || !isNonNegativeInteger(atMs)) return null
    cleanings.push({ below, atMs })
  }
  if (data['readsCompressed'] !== true) return { ...NEVER_COMPACTED, compactedBelow }
  const { erasedBelow, purgedBelow } = data
  const erasure = isNonNegativeInteger(erasedBelow) &&
    isNonNegativeInteger(purgedBelow) && { erasedBelow, purgedBelow }
  return { compactedBelow, cleanedBelow, cleanings, removedBelow, firstExpiringOffset, ...erasure }
}
