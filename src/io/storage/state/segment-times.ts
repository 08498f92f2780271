// Tells a lookup by time at which segment to begin, without opening the segments before it. Each sealed segment has a bound that none of its
// timestamps exceeds, and a long log stores these bounds in a file, so that they survive a restart.
//
// An entry of the file names its offsets and the leader epoch of the last one, which identify the same batches on every replica. So an entry
// never becomes wrong, and nothing has to update the file: after a truncation or a compaction, the entry merely matches no segment. A repair
// may bring back records that this replica had compacted away, and a lookup may pass over those.
import { countWhile } from '../../../base/collections.ts'
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import type { AtomicFile } from '../files/atomic-file.ts'
import type { LocalLog } from '../segment/local-log.ts'
import type { LogSegment } from '../segment/segment.ts'
import { UNKNOWN_MAX_TIMESTAMP } from '../segment/segment-indexes.ts'

export const SEGMENT_TIMES_FILE = 'segment-times'
export const SEGMENT_TIMES_VERSION = 1

/** The file is rewritten once it lacks this many bounds. So a short log has none, and a lookup opens at most this many segments in vain. */
export const UNSAVED_SEGMENTS_MAX = 16

type Entry = readonly [baseOffset: Offset, endOffset: Offset, lastEpoch: LeaderEpoch, boundMs: number]

export class SegmentTimes {
  readonly #segments: LocalLog
  readonly #epochs: ReadonlyEpochHistory
  readonly #file: AtomicFile
  readonly #hasFile: boolean
  /** The bounds that the file has. */
  readonly #savedMs = new WeakMap<LogSegment, number>()
  #loaded: Promise<void> | null = null
  /** For each of the first segments, the largest bound up to it. These ascend even if the timestamps do not. */
  #runningMaxMs: number[] = []
  /** What `#runningMaxMs` was computed for. */
  #basis: { readonly revision: number; readonly first: LogSegment } | null = null

  constructor(segments: LocalLog, epochs: ReadonlyEpochHistory, file: AtomicFile, hasFile: boolean) {
    this.#segments = segments
    this.#epochs = epochs
    this.#file = file
    this.#hasFile = hasFile
  }

  /** Gives the segments their stored bounds, once. It never fails, because the time indexes have the bounds too. */
  load(): Promise<void> {
    this.#loaded ??= this.#read().catch((error: unknown) => {
      this.#segments.context.log.warn('checkpoint-damaged', { path: this.#file.path, error })
    })
    return this.#loaded
  }

  /**
   * The number of segments at the start of the log that are known to have no record at or after the time.
   * @param revision changes whenever a segment is removed, replaced or repaired.
   */
  countBefore(timestampMs: number, revision: number): number {
    const { all, first } = this.#segments
    if (this.#basis?.revision !== revision || this.#basis.first !== first) {
      this.#basis = { revision, first }
      this.#runningMaxMs = []
    }
    const maxMs = this.#runningMaxMs
    while (maxMs.length < all.length && all[maxMs.length]!.timestampBoundMs !== UNKNOWN_MAX_TIMESTAMP)
      maxMs.push(Math.max(maxMs.at(-1) ?? -1, all[maxMs.length]!.timestampBoundMs))
    return countWhile(Math.min(maxMs.length, all.length - 1), (i) => maxMs[i]! < timestampMs)
  }

  /** Records what a search of the whole segment has shown. */
  lowerBound(segment: LogSegment, boundMs: number): void {
    segment.lowerTimestampBound(boundMs)
    this.#runningMaxMs = []
  }

  /** Writes the file if it lacks many bounds. Call it between the log's writes. A failure costs only time after the next start. */
  async saveIfBehind(): Promise<void> {
    const segments = this.#segments
    if (segments.all.length <= UNSAVED_SEGMENTS_MAX) return
    await this.load()
    const known = segments.all.filter(({ timestampBoundMs }) => timestampBoundMs !== UNKNOWN_MAX_TIMESTAMP)
    const unsaved = known.filter((segment) => this.#savedMs.get(segment) !== segment.timestampBoundMs)
    if (unsaved.length < UNSAVED_SEGMENTS_MAX) return
    for (const segment of unsaved) this.#savedMs.set(segment, segment.timestampBoundMs)
    await this.#file
      .write(known.map((segment) => this.#entryOf(segment)))
      .catch((error: unknown) =>
        segments.context.log.warn('index-not-written', { path: this.#file.path, error }),
      )
  }

  async #read(): Promise<void> {
    const content = this.#hasFile ? await this.#file.read() : null
    if (content?.status !== 'ok') return
    for (const [baseOffset, endOffset, lastEpoch, boundMs] of decodeSegmentTimes(content.data) ?? []) {
      const segment = this.#segments.floor(baseOffset)
      if (segment?.baseOffset !== baseOffset || segment.endOffset !== endOffset) continue
      if (lastEpoch < 0 || lastEpoch !== this.#lastEpochOf(segment)) continue
      this.lowerBound(segment, boundMs)
      this.#savedMs.set(segment, boundMs)
    }
  }

  #entryOf(segment: LogSegment): Entry {
    return [segment.baseOffset, segment.endOffset, this.#lastEpochOf(segment), segment.timestampBoundMs]
  }

  #lastEpochOf({ endOffset }: LogSegment): LeaderEpoch {
    return this.#epochs.epochAt(endOffset - 1)
  }
}

export function decodeSegmentTimes(data: unknown): readonly Entry[] | null {
  const isEntry = (entry: unknown): entry is Entry =>
    Array.isArray(entry) && entry.length === 4 && entry.every(Number.isSafeInteger)
  return Array.isArray(data) && data.every(isEntry) ? data : null
}
