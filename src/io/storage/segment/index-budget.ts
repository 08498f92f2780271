// Limits the memory of the indexes of all open segments of a data directory. With small batches the indexes take 20 bytes per 4
// KiB of segment: 5 MiB for a full one.
//
// Active segments get half of the budget. Their indexes are the source of the index files and must stay complete, so a segment
// with too large an index is rolled early, as Kafka does at segment.index.bytes. Sealed segments get the other half; their
// indexes are downsampled in memory, so reads scan more of the file. Closing them instead would reload a whole index per read.
import type { OpenSegment } from './open-segment.ts'

/** An active segment's indexes may always use this much: enough for 4 MiB of batches at the default index interval. */
const ACTIVE_INDEX_MIN_BYTES = 32 * 1024
const SEALED_INDEX_MIN_BYTES = 1024
/** Segments from this size on load their indexes one at a time, since a load needs memory for the complete files. */
const LARGE_SEGMENT_BYTES = 64 * 1024 * 1024

export class IndexBudget {
  readonly limitBytes: number
  readonly #activeSegments = new Set<OpenSegment>()
  readonly #sealedSegments = new Set<OpenSegment>()
  /** The active segments with indexes above ACTIVE_INDEX_MIN_BYTES, and their index bytes when last measured. */
  readonly #largeIndexBytesBySegment = new Map<OpenSegment, number>()
  #largeIndexesTotalBytes = 0
  #lastQueuedIndexLoad: Promise<unknown> = Promise.resolve()

  constructor(maxBytes: number) {
    this.limitBytes = maxBytes
  }

  get usedBytes(): number {
    return totalIndexBytes(this.#activeSegments) + totalIndexBytes(this.#sealedSegments)
  }

  addActive(segment: OpenSegment): void {
    this.#activeSegments.add(segment)
  }

  /** Accounts for a sealed segment. Its indexes may be downsampled, so they must never be written again. */
  addSealed(segment: OpenSegment): void {
    this.remove(segment)
    this.#sealedSegments.add(segment)
    while (totalIndexBytes(this.#sealedSegments) > this.limitBytes / 2) {
      const largest = [...this.#sealedSegments].reduce((a, b) => (b.indexBytes > a.indexBytes ? b : a))
      if (largest.indexBytes <= SEALED_INDEX_MIN_BYTES) return
      largest.downsampleIndexes()
    }
  }

  remove(segment: OpenSegment): void {
    this.#activeSegments.delete(segment)
    this.#sealedSegments.delete(segment)
    this.#largeIndexesTotalBytes -= this.#largeIndexBytesBySegment.get(segment) ?? 0
    this.#largeIndexBytesBySegment.delete(segment)
  }

  /**
   * Whether an active segment must be rolled: the indexes above ACTIVE_INDEX_MIN_BYTES together exceed half the budget, and this
   * segment's exceed an equal share of that half.
   */
  mustRoll(segment: OpenSegment): boolean {
    const { indexBytes } = segment
    if (indexBytes <= ACTIVE_INDEX_MIN_BYTES) return false
    if (this.#largeIndexBytesBySegment.get(segment) !== indexBytes) this.#measureActiveSegmentIndexes()
    const halfBytes = this.limitBytes / 2
    return (
      this.#largeIndexesTotalBytes > halfBytes && indexBytes > halfBytes / this.#largeIndexBytesBySegment.size
    )
  }

  runIndexLoad(segment: OpenSegment, load: () => Promise<void>): Promise<void> {
    if (segment.sizeBytes < LARGE_SEGMENT_BYTES) return load()
    const loaded = this.#lastQueuedIndexLoad.then(load)
    // The caller gets the error through `loaded`; swallow it here so that the next queued load still runs.
    this.#lastQueuedIndexLoad = loaded.catch(() => {})
    return loaded
  }

  /** Indexes grow by doubling, so they rarely need to be measured again. */
  #measureActiveSegmentIndexes(): void {
    this.#largeIndexBytesBySegment.clear()
    for (const segment of this.#activeSegments)
      if (segment.indexBytes > ACTIVE_INDEX_MIN_BYTES)
        this.#largeIndexBytesBySegment.set(segment, segment.indexBytes)
    this.#largeIndexesTotalBytes = totalIndexBytes(this.#largeIndexBytesBySegment.keys())
  }
}

function totalIndexBytes(segments: Iterable<OpenSegment>): number {
  let bytes = 0
  for (const segment of segments) bytes += segment.indexBytes
  return bytes
}
