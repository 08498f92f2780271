// A leader pushes records to a follower from its response until the next fetch arrives (ADR 105). That fetch would only end the window and
// open the next one. So if the leader lets the window *stand*, the follower holds the fetch back while it has nothing to list.
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Clock } from '../../base/clock.ts'

/** A fetch renews the window once this part of its bytes is used. The rest must last until that fetch has arrived. */
const USED_FRACTION_MAX = 1 / 8

interface Standing {
  /** The fetch that granted the window. */
  readonly fetch: object
  leftBytes: number
}

export class StandingWindow {
  readonly #clock: Clock
  readonly #timer: WakeTimer
  #standing: Standing | null = null
  /** Since when the next fetch would have been in flight; null if none is held back. */
  #heldSinceMs: number | null = null

  /** @param onTimeout called when the window has stood for its time, so that the next fetch is due */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#timer = new WakeTimer(clock, () => {
      this.#standing = null
      onTimeout()
    })
  }

  get isStanding(): boolean {
    return this.#standing !== null
  }

  begin(fetch: object, windowBytes: number, durationMs: number): void {
    this.#standing = { fetch, leftBytes: USED_FRACTION_MAX * windowBytes }
    this.#timer.arm(this.#clock.monotonicMs() + durationMs)
  }

  /** Call for the first response and for each push. */
  onReceived(fetch: object, bytes: number): void {
    if (this.#standing?.fetch !== fetch) return
    this.#standing.leftBytes -= bytes
    if (this.#standing.leftBytes <= 0) this.end(fetch)
  }

  /** Call when the follower has applied the first response, and would normally fetch again. */
  onApplied(fetch: object): void {
    if (this.#standing?.fetch === fetch) this.#heldSinceMs = this.#clock.monotonicMs()
  }

  /** Ends the window of this fetch, or any window. Returns whether it was standing. */
  end(fetch: object | undefined = this.#standing?.fetch): boolean {
    if (this.#standing === null || this.#standing.fetch !== fetch) return false
    this.#standing = null
    this.#timer.cancel()
    return true
  }

  /** Call when a fetch is sent. Returns for how long it was held back, which the leader must not take for distance. */
  onFetch(nowMs: number): number {
    const heldMs = nowMs - (this.#heldSinceMs ?? nowMs)
    this.#heldSinceMs = null
    this.end()
    return heldMs
  }
}
