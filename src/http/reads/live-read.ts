// Waits for the next page of a source, for a long poll or an event stream.
import type { Clock } from '../../base/clock.ts'
import type { Reservation } from '../common/budgets.ts'
import type { Page, Source } from './source.ts'

export class LiveRead {
  readonly #source: Source
  readonly #clock: Clock
  #endMs: number
  #resume: (() => void) | null = null
  readonly #wake = (): void => this.#resume?.()

  constructor(source: Source, clock: Clock, durationMs: number) {
    this.#source = source
    this.#clock = clock
    this.#endMs = clock.monotonicMs() + Math.min(durationMs, source.maxLiveMs)
  }

  get hasEnded(): boolean {
    return this.#clock.monotonicMs() >= this.#endMs
  }

  /** Returns as soon as there is data or the source has closed, and otherwise with an empty page after `waitMs`. */
  async next(memory: Reservation, waitMs = Number.POSITIVE_INFINITY): Promise<Page> {
    const untilMs = this.#clock.monotonicMs() + waitMs
    for (;;) {
      const page = await this.#source.next(memory)
      const leftMs = Math.min(untilMs, this.#endMs) - this.#clock.monotonicMs()
      if (page.data !== null || page.isClosed || leftMs <= 0) return page
      memory.resize(0)
      const sleepMs = Math.min(leftMs, this.#source.follow(this.#wake))
      if (sleepMs > 0) await this.#sleep(sleepMs)
    }
  }

  /** A pending `next` then returns what there is. */
  end(): void {
    this.#endMs = Number.NEGATIVE_INFINITY
    this.#wake()
  }

  async #sleep(delayMs: number): Promise<void> {
    const timer = this.#clock.setTimer(delayMs, this.#wake)
    await new Promise<void>((resolve) => {
      this.#resume = resolve
    })
    this.#resume = null
    timer.cancel()
  }
}
