// A distant fetcher would wait a whole round trip between a response and its next request. So its request can grant a window: the broker
// may then send further responses, called pushes, as new records arrive.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import type { Clock } from '../../base/clock.ts'
import { PushPacing } from '../../core/replication/fetch-session.ts'

/** The time in which a session may get pushes: from the response to its latest request until the next request (ADR 105). */
export class FetchWindow {
  /** The bytes of batches that were pushed since the last response. */
  pushedBytes = 0
  readonly #clock: Clock
  readonly #standingMs: number
  readonly #pacing = new PushPacing()
  #gap: InterruptibleSleep | null = null
  /** The number of the request whose window is open. Incrementing it ends that window. */
  #latestRequest = 0

  /** @param standingMs for how long the fetcher can hold its next request back; 0 if it cannot */
  constructor(clock: Clock, standingMs = 0) {
    this.#clock = clock
    this.#standingMs = standingMs
  }

  /** Whether the fetcher is distant enough for pushes to help, judged by the time from a response to the next request. */
  get isUseful(): boolean {
    return this.#pacing.isUseful
  }

  /** Whether a window that opens now should stay open for `standingMs`. */
  get shouldStand(): boolean {
    return this.#pacing.savesRequests(this.#standingMs, this.#clock.monotonicMs())
  }

  onRecords(): void {
    if (this.#standingMs > 0) this.#pacing.onRecords(this.#clock.monotonicMs())
  }

  /**
   * Call when a request arrives. It ends the previous window, and returns the number of the request.
   * @param fetchesInFlight how many earlier fetches still awaited their response when the fetcher sent this one. The round trip is measured
   * by it. null if the request grants no window.
   */
  onRequest(fetchesInFlight: number | null, nowMs: number = this.#clock.monotonicMs(), heldMs = 0): number {
    this.#pacing.onRequest(fetchesInFlight, nowMs, heldMs)
    this.close()
    return this.#latestRequest
  }

  /** Call when a request completes. Returns whether pushes should follow its response. */
  onResponse(requestNumber: number): boolean {
    this.#pacing.onResponse(this.#clock.monotonicMs())
    return requestNumber === this.#latestRequest && this.isUseful
  }

  /**
   * Calls `pushNext` repeatedly, with a pause before each call, until it resolves to false or the window ends. If a push is still parked
   * when the window ends, the caller must complete it.
   */
  async run(
    requestNumber: number,
    pushNext: (maxWaitMs: number) => Promise<boolean>,
    stands = false,
  ): Promise<void> {
    const { gapMs, windowMs } = this.#pacing
    const endMs = this.#clock.monotonicMs() + windowMs + (stands ? this.#standingMs : 0)
    this.#gap ??= new InterruptibleSleep(this.#clock)
    while (requestNumber === this.#latestRequest) {
      await this.#gap.sleep(gapMs)
      const leftMs = Math.ceil(endMs - this.#clock.monotonicMs())
      if (requestNumber !== this.#latestRequest || leftMs <= 0 || !(await pushNext(leftMs))) return
    }
  }

  close(): void {
    this.#latestRequest++
    if (this.#gap !== null && this.#gap.pendingSleepCount > 0) this.#gap.wake()
  }
}
