// Remembers why the fetches of one share partition get none of its waiting records, and since when.
import type { Clock } from '../../base/clock.ts'
import { DETAIL_MAX_CHARACTERS } from '../../formats/protocol/error-schema.ts'
import type { ShareBlockage } from '../../model/queues/share-state.ts'

/** Longer than a worker's parked fetch. If no fetch has met the cause for this long, nobody is waiting for the records. */
const EXPIRY_MS = 10_000

export class BlockageTracker {
  readonly #clock: Clock
  #latest: { readonly detail: string; readonly sinceMs: number; readonly atMs: number } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The current blockage. Its duration counts only up to the latest fetch that met it, because the cause may have gone since. */
  get current(): ShareBlockage | null {
    if (this.#latest === null) return null
    const { detail, sinceMs, atMs } = this.#latest
    const nowMs = this.#clock.monotonicMs()
    return nowMs - atMs > EXPIRY_MS ? null : { detail, forMs: Math.floor(atMs - sinceMs) }
  }

  /** Called when a fetch has got none of the waiting records, with the cause in words. A change of the cause does not restart the time. */
  record(detail: string): void {
    const atMs = this.#clock.monotonicMs()
    const sinceMs = this.current === null ? atMs : this.#latest!.sinceMs
    this.#latest = { detail: detail.slice(0, DETAIL_MAX_CHARACTERS), sinceMs, atMs }
  }

  clear(): void {
    this.#latest = null
  }
}
