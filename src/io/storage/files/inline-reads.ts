// Decides whether a lookup may read a file on the event loop. From the page cache that is about ten times cheaper than through the
// thread pool, but Node cannot ask whether a page is cached. So inline reads may block only as long as earlier ones have saved.

/** About the CPU time of a call through the thread pool. */
const SAVED_PER_READ_MS = 0.04
/** Enough to outlast the time slices of other processes, which look like slow reads. */
const CREDIT_MAX_MS = 25
const CREDIT_INITIAL_MS = 10
/** While reads reach the disk, they block the event loop for one part in this many. */
const PAUSE_FACTOR = 25

export class InlineReads {
  #creditMs = CREDIT_INITIAL_MS
  #pausedUntilMs = Number.NEGATIVE_INFINITY

  isAllowed(nowMs: number): boolean {
    return nowMs >= this.#pausedUntilMs
  }

  onRead(startMs: number, endMs: number): void {
    this.#creditMs = Math.min(CREDIT_MAX_MS, this.#creditMs + SAVED_PER_READ_MS - (endMs - startMs))
    if (this.#creditMs >= 0) return
    this.#pausedUntilMs = endMs + PAUSE_FACTOR * (CREDIT_INITIAL_MS - this.#creditMs)
    this.#creditMs = CREDIT_INITIAL_MS
  }
}
