// Provides the sizes and timestamps of a log's segments for retention. They are cached, so an intact sealed segment is opened at most once
// for them, and only if retention needs it. `bytesFrom` also opens the segment that has its offset.
import type { Clock } from '../../../base/clock.ts'
import type { SegmentRetentionInfo } from '../../../core/log/retention.ts'
import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import { readFully } from '../files/file-system.ts'
import { parseBatchHeader } from '../segment/batch-scan.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { SegmentView } from '../segment/open-segment.ts'
import type { LogSegment } from '../segment/segment.ts'
import { UNKNOWN_MAX_TIMESTAMP } from '../segment/segment-indexes.ts'

/** The cached size and timestamps of a segment. They are valid only while the segment's end offset equals `endOffset`. */
interface SegmentStats {
  readonly endOffset: Offset
  sizeBytes: number | null
  maxTimestampMs: number | null
  /** The monotonic time at which this process first saw the segment with all its current records. */
  readonly knownSinceMs: number
}

export class SegmentRetentionStats {
  readonly #segments: LocalLog
  readonly #clock: Clock
  readonly #stats = new WeakMap<LogSegment, SegmentStats>()

  constructor(segments: LocalLog, clock: Clock) {
    this.#segments = segments
    this.#clock = clock
  }

  /** The max timestamp of the active segment, or of the previous one if the active one is empty; -1 if none is known. */
  async newestTimestampMs(): Promise<number> {
    const { maxTimestampMs } = await this.#loadRetentionInfo(this.#newestSegment, { size: false, time: true })
    return isKnown(maxTimestampMs) ? maxTimestampMs : -1
  }

  /** Like `newestTimestampMs`, but without I/O: a sealed segment counts only if its timestamp has been loaded. */
  get knownNewestTimestampMs(): number {
    const segment = this.#newestSegment
    const maxTimestampMs = (segment.activeView ?? this.#stats.get(segment))?.maxTimestampMs ?? null
    return isKnown(maxTimestampMs) ? maxTimestampMs : -1
  }

  get #newestSegment(): LogSegment {
    const { active, all } = this.#segments
    return active.baseOffset === active.endOffset ? (all.at(-2) ?? active) : active
  }

  /**
   * Lists the segments in offset order.
   * @param options `sizes`: whether sizes are needed. `needsNext`: whether the timestamp of the segment after this one is needed
   * too; once it returns false, later timestamps may be null, except that of the segment with the offset `timeAt`.
   */
  async list(options: {
    readonly sizes: boolean
    readonly needsNext: (segment: SegmentRetentionInfo) => boolean
    readonly timeAt?: Offset | undefined
  }): Promise<SegmentRetentionInfo[]> {
    const listed: SegmentRetentionInfo[] = []
    const chosen = options.timeAt === undefined ? undefined : this.#segments.floor(options.timeAt)
    let wantsTime = true
    for (const segment of [...this.#segments.all]) {
      const time = wantsTime || segment === chosen
      const info = await this.#loadRetentionInfo(segment, { size: options.sizes, time })
      listed.push(info)
      wantsTime &&= options.needsNext(info)
    }
    return listed
  }

  /**
   * Estimates the bytes from `offset` to the log end: too high by at most `index.interval.bytes` plus one batch.
   * @param options `isExact`: reads batch headers instead, and is never too high.
   */
  async bytesFrom(offset: Offset, { isExact = false } = {}): Promise<number> {
    let bytes = 0
    for (const segment of [...this.#segments.all]) {
      if (segment.endOffset <= offset) continue
      const { sizeBytes } = await this.#loadRetentionInfo(segment, { size: true, time: false })
      const isPart = segment.baseOffset < offset
      const before = isPart
        ? await segment.use(async (view) =>
            isExact ? positionOf(view, offset) : view.offsetIndex.floor(offset).position,
          )
        : 0
      bytes += Math.max(0, sizeBytes - before)
    }
    return bytes
  }

  /** The highest offset from `low` to `high` at which the log could start and keep this many bytes; else `low`. */
  async lastOffsetKeeping(bytes: number, { low, high }: { low: Offset; high: Offset }): Promise<Offset> {
    while (low < high) {
      const middle = low + Math.ceil((high - low) / 2)
      if ((await this.bytesFrom(middle, { isExact: true })) >= bytes) low = middle
      else high = middle - 1
    }
    return low
  }

  async #loadRetentionInfo(
    segment: LogSegment,
    wanted: { readonly size: boolean; readonly time: boolean },
  ): Promise<SegmentRetentionInfo> {
    const { baseOffset } = segment
    const stats = this.#cachedStats(segment)
    if (segment.activeView !== null) {
      const { sizeBytes, maxTimestampMs } = segment.activeView
      const { endOffset } = segment
      return { baseOffset, endOffset, sizeBytes, maxTimestampMs, knownSinceMs: stats.knownSinceMs }
    }
    if ((wanted.time && !isKnown(stats.maxTimestampMs)) || (wanted.size && stats.sizeBytes === null)) {
      await segment.use(async ({ sizeBytes, maxTimestampMs }) => {
        stats.sizeBytes = sizeBytes
        stats.maxTimestampMs = maxTimestampMs
      })
    }
    const { sizeBytes, maxTimestampMs, knownSinceMs } = stats
    return {
      baseOffset,
      endOffset: segment.endOffset,
      sizeBytes: sizeBytes ?? 0,
      maxTimestampMs,
      knownSinceMs,
    }
  }

  /** The cached size and age of a segment; reset by an append, so that new records do not count as old. */
  #cachedStats(segment: LogSegment): SegmentStats {
    const { endOffset } = segment
    let stats = this.#stats.get(segment)
    if (stats === undefined || stats.endOffset !== endOffset) {
      stats = { endOffset, sizeBytes: null, maxTimestampMs: null, knownSinceMs: this.#clock.monotonicMs() }
      this.#stats.set(segment, stats)
    }
    return stats
  }
}

/** False if the timestamp is not loaded (null), or if corrupt batches hide it (`UNKNOWN_MAX_TIMESTAMP`). */
function isKnown(maxTimestampMs: number | null): maxTimestampMs is number {
  return maxTimestampMs !== null && maxTimestampMs !== UNKNOWN_MAX_TIMESTAMP
}

/** The position of the first batch at or after the offset; the end of the segment if a header on the way is corrupt. */
async function positionOf(segment: SegmentView, target: Offset): Promise<number> {
  const bytes = new Uint8Array(HEADER_BYTES)
  let { offset, position } = segment.offsetIndex.floor(target)
  while (offset < target) {
    if ((await readFully(segment.handle, bytes, position)) < HEADER_BYTES) return segment.sizeBytes
    const batch = parseBatchHeader(bytes, 0, position)
    if (typeof batch === 'string' || batch.baseOffset !== offset) return segment.sizeBytes
    offset = batch.nextOffset
    position += batch.sizeBytes
  }
  return position
}
