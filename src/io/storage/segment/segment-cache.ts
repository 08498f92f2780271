import type { Log } from '../../../base/log.ts'
import { IndexBudget } from './index-budget.ts'

export interface CachedSegment {
  readonly path: string
  readonly isUnused: boolean
  close(): Promise<void>
}

/** An LRU cache of open sealed segments. */
export class SegmentCache {
  readonly indexBudget: IndexBudget
  readonly #openSegmentsMax: number
  readonly #log: Log
  readonly #openSegments = new Set<CachedSegment>()

  /** `openSegmentsMax` limits the unused sealed segments that stay open; `indexMaxBytes` covers active segments' indexes too. */
  constructor(openSegmentsMax: number, log: Log, indexMaxBytes: number = Number.POSITIVE_INFINITY) {
    this.indexBudget = new IndexBudget(indexMaxBytes)
    this.#openSegmentsMax = openSegmentsMax
    this.#log = log
  }

  touch(segment: CachedSegment): void {
    this.#openSegments.delete(segment)
    this.#openSegments.add(segment)
    this.#evict(segment)
  }

  /** Call when the last read of a segment ends, which may allow an eviction. */
  evictIfNeeded(): void {
    this.#evict(null)
  }

  /** Call when the segment is closed or becomes active. */
  untrack(segment: CachedSegment): void {
    this.#openSegments.delete(segment)
  }

  #evict(kept: CachedSegment | null): void {
    for (const oldest of this.#openSegments) {
      if (this.#openSegments.size <= this.#openSegmentsMax) break
      if (!oldest.isUnused || oldest === kept) continue
      oldest.close().catch((error: unknown) => {
        this.#log.warn('segment-close-failed', { path: oldest.path, error })
      })
    }
  }
}
