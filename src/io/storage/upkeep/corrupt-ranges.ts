// The corrupt ranges of one log, and the `damaged-ranges` file that keeps them across restarts. A corrupt range is neither served
// nor truncated; it is repaired from another replica. The file exists only while it has a range or a flag set:
//
//   {"endLost": false, "tailDropped": false, "ranges": [[offset, end offset], ...]}
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import { AtomicFile, type FileDependencies, isObject } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import type { BatchScanPosition } from '../segment/batch-scan.ts'
import type { Corruption } from '../segment/batch-verifier.ts'

export interface CorruptRange extends Corruption {
  readonly segmentBaseOffset: Offset
  readonly path: string
}

/** Corrupt ranges sorted by offset; few enough for linear search. */
export class CorruptRanges {
  #ranges: readonly CorruptRange[]

  constructor(ranges: readonly CorruptRange[]) {
    this.#ranges = ranges
  }

  get all(): readonly CorruptRange[] {
    return this.#ranges
  }

  has(range: CorruptRange): boolean {
    return this.#ranges.includes(range)
  }

  rangeContaining(offset: Offset): CorruptRange | undefined {
    return this.#ranges.find((range) => range.offset <= offset && offset < range.endOffset)
  }

  nextCorruptOffsetAfter(offset: Offset): Offset {
    return this.#ranges.find((range) => range.offset > offset)?.offset ?? Number.POSITIVE_INFINITY
  }

  /** The first valid batch after the segment's last corrupt range below `offset`, if any. */
  positionAfterCorruption(segmentBaseOffset: Offset, offset: Offset): BatchScanPosition | null {
    const range = this.#ranges.findLast(
      (candidate) => candidate.segmentBaseOffset === segmentBaseOffset && candidate.endOffset <= offset,
    )
    return range === undefined
      ? null
      : { position: range.endPosition, offset: range.endOffset, leaderEpoch: -1 }
  }

  /**
   * Replaces the ranges of a segment by the result of a verification. Unchanged ranges keep their object identity, so that a
   * repair in flight continues.
   * @returns the added ranges.
   */
  replaceSegment(segmentBaseOffset: Offset, found: readonly CorruptRange[]): readonly CorruptRange[] {
    const before = this.#ranges.filter((range) => range.segmentBaseOffset === segmentBaseOffset)
    const updated = found.map((range) => before.find((known) => isSameRange(known, range)) ?? range)
    this.#setRanges([
      ...this.#ranges.filter((range) => range.segmentBaseOffset !== segmentBaseOffset),
      ...updated,
    ])
    return updated.filter((range) => !before.includes(range))
  }

  /** Drops the ranges at or beyond the new log end offset. Returns whether any was dropped. */
  truncateTo(endOffset: Offset): boolean {
    return this.#setRanges(this.#ranges.filter((range) => range.offset < endOffset))
  }

  dropBelow(startOffset: Offset): void {
    this.#setRanges(this.#ranges.filter((range) => range.endOffset > startOffset))
  }

  #setRanges(ranges: readonly CorruptRange[]): boolean {
    const changed =
      ranges.length !== this.#ranges.length || ranges.some((range) => !this.#ranges.includes(range))
    if (changed) this.#ranges = [...ranges].sort((a, b) => a.offset - b.offset)
    return changed
  }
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

export class CorruptRangesFile {
  readonly #file: AtomicFile
  readonly #log: Log
  #lastSavedJson: string | null = null

  constructor(options: FileDependencies & { readonly log: Log; readonly directory: string }) {
    const { fileSystem, cpu, directory, log } = options
    const path = joinPath(directory, 'damaged-ranges')
    this.#file = new AtomicFile({ fileSystem, cpu, path, format: 'damaged-ranges', version: 1 })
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
