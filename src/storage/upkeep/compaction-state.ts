// The compaction progress of one log, stored in its `compaction` file:
//
// - `compactedBelow`: records below it may have been removed in favour of later ones. Truncating below it would lose those too,
//   so such a truncation empties the log, which is then fetched again. Durable before the first record is removed.
// - `cleanedBelow`: the first dirty offset (Kafka: cleaner-offset-checkpoint).
// - `cleanings`: the end offsets and times of earlier compactions, which determine when tombstones expire.
// - `readsCompressed`: missing if release 0.1.0 wrote the file. That release skipped compressed batches, so its log counts as
//   dirty; otherwise a tombstone could be removed while an older value survives in such a batch.
//
// A log that was never compacted, nor replicated from a compacted one, has no such file.
import type { Log } from '../../base/log.ts'
import { addFinishedCompaction, type FinishedCompaction } from '../../log/compaction-record-filter.ts'
import type { Offset } from '../../model/ids.ts'
import { type AtomicFile, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'

export const COMPACTION_FILE = 'compaction'
export const COMPACTION_VERSION = 1

export interface CompactionProgress {
  readonly compactedBelow: Offset
  readonly cleanedBelow: Offset
  readonly cleanings: readonly FinishedCompaction[]
}

const NEVER_COMPACTED: CompactionProgress = { compactedBelow: 0, cleanedBelow: 0, cleanings: [] }

/** Changes must not overlap, so callers queue them with the log's writes. Each is durable when it resolves. */
export class CompactionState {
  readonly #file: AtomicFile
  #progress: CompactionProgress
  #isCorrupt: boolean

  private constructor(
    file: AtomicFile,
    { progress, isCorrupt }: { progress: CompactionProgress; isCorrupt: boolean },
  ) {
    this.#file = file
    this.#progress = progress
    this.#isCorrupt = isCorrupt
  }

  static neverCompacted(file: AtomicFile): CompactionState {
    return new CompactionState(file, { progress: NEVER_COMPACTED, isCorrupt: false })
  }

  /**
   * If the file is corrupt, the log counts as compacted up to its end offset (see `rewriteIfCorrupt`). That loses no record; it
   * only makes a truncation fetch the whole log again.
   */
  static async load(file: AtomicFile, log: Log): Promise<CompactionState> {
    const content = await file.read()
    if (content.status === 'absent') return CompactionState.neverCompacted(file)
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    const progress = content.status === 'ok' ? decodeCompaction(content.data) : null
    if (progress !== null) return new CompactionState(file, { progress, isCorrupt: false })
    log.warn('compaction-state-damaged', { path: file.path })
    return new CompactionState(file, {
      progress: { ...NEVER_COMPACTED, compactedBelow: Number.MAX_SAFE_INTEGER },
      isCorrupt: true,
    })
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

  /** Call after recovery, when the log end offset is known. */
  async rewriteIfCorrupt(logEndOffset: Offset): Promise<void> {
    if (this.#isCorrupt) await this.#write({ ...NEVER_COMPACTED, compactedBelow: logEndOffset })
    this.#isCorrupt = false
  }

  async raiseCompactedBelow(offset: Offset): Promise<void> {
    if (offset > this.compactedBelow) await this.#write({ ...this.#progress, compactedBelow: offset })
  }

  /** If `atMs` is null (the wall clock is not trusted), the tombstones' retention time starts only at the next compaction. */
  async recordFinishedCompaction(
    { below, atMs }: { readonly below: Offset; readonly atMs: number | null },
    deleteRetentionMs: number,
  ): Promise<void> {
    const cleanings =
      atMs === null
        ? this.cleanings
        : addFinishedCompaction(this.cleanings, { cleaning: { below, atMs }, deleteRetentionMs })
    await this.#write({ ...this.#progress, cleanedBelow: below, cleanings })
  }

  /** Removes the file. Call once the log is durably empty. */
  async reset(): Promise<void> {
    if (this.#progress === NEVER_COMPACTED) return
    await this.#file.remove()
    this.#progress = NEVER_COMPACTED
  }

  async #write(progress: CompactionProgress): Promise<void> {
    const { compactedBelow, cleanedBelow } = progress
    const cleanings = progress.cleanings.map(({ below, atMs }) => [below, atMs])
    await this.#file.write({ compactedBelow, cleanedBelow, cleanings, readsCompressed: true })
    this.#progress = progress
  }
}

export function decodeCompaction(data: unknown): CompactionProgress | null {
  if (!isObject(data)) return null
  const { compactedBelow, cleanedBelow } = data
  if (
    !isNonNegativeInteger(compactedBelow) ||
    !isNonNegativeInteger(cleanedBelow) ||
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
  return { compactedBelow, cleanedBelow, cleanings }
}
