import type { Log } from '../../base/log.ts'
import { IndexBudget } from './index-budget.ts'

/** A segment as the cache sees it. */
export interface Cached {
  readonly path: string
  /** Whether no read uses it. */
  readonly isUnused: boolean
  close(): Promise<void>
}

/** Keeps the most recently used sealed segments of a data directory open. */
export class SegmentCache {
  readonly indexes: IndexBudget
  readonly #openMax: number
  readonly #log: Log
  /** The least recently used one first. */
  readonly #open = new Set<Cached>()

  /**
   * @param openMax segments that stay open without a read; each has its indexes in memory.
   * @param indexMaxBytes for the indexes of all open segments, the active ones included.
   */
  constructor(openMax: number, log: Log, indexMaxBytes: number = Number.POSITIVE_INFINITY) {
    this.indexes = new IndexBudget(indexMaxBytes)
    this.#openMax = openMax
    this.#log = log
  }

  /** Notes a use of an open segment, and closes the least recently used ones beyond the limit. */
  used(segment: Cached): void {
    this.#open.delete(segment)
    this.#open.add(segment)
    this.#closeBeyondMax(segment)
  }

  /** To be called when the last read of a segment has ended: it may be closed now. */
  released(): void {
    this.#closeBeyondMax(null)
  }

  /** To be called when the segment is closed or becomes the active one. */
  forget(segment: Cached): void {
    this.#open.delete(segment)
  }

  #closeBeyondMax(kept: Cached | null): void {
    for (const oldest of this.#open) {
      if (this.#open.size <= this.#openMax) break
      if (!oldest.isUnused || oldest === kept) continue
      oldest.close().catch((error: unknown) => {
        this.#log.warn('segment-close-failed', { path: oldest.path, error })
      })
    }
  }
}
