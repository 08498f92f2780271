// Decides whether a lookup may read a file synchronously, on the event loop. From the page cache that is about ten times cheaper than a
// read through the thread pool, but Node cannot ask whether a page is cached. So each inline read earns a credit for the time that it
// saves, and pays for the time that it blocks. When the credit is used up, inline reads pause for a while.

/** About the CPU time of a call through the thread pool. */
const SAVED_PER_READ_MS = 0.04
/** Enough to outlast the time slices of other processes, which look like slow reads. */
const CREDIT_MAX_MS = 25
const CREDIT_INITIAL_MS = 10
/** A pause lasts this many times as long as the credit that it restores, so reads from the disk block the event loop for about 4 %. */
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
