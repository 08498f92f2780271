// How late a node's periodic timer fires. That shows whether the process gets the CPU when it needs it. If it does not, the times that it
// measures say nothing about its disk or about other nodes.

const MEMORY_MS = 5_000
const PAUSE_MIN_MS = 500
/** A process is starved if its last ticks were this late on average. A busy one turns its event loop within tens of milliseconds. */
const STARVED_DELAY_MS = 100
const STARVED_TICKS = 10
/** A tick adds no more than this to that average, so that a few long pauses do not count as starvation. */
const COUNTED_DELAY_MAX_MS = 300

export class LoopDelays {
  /** Oldest first. */
  readonly #ticks: { readonly atMs: number; readonly lateMs: number }[] = []

  record(lateMs: number, nowMs: number): void {
    const ticks = this.#ticks
    ticks.push({ atMs: nowMs, lateMs })
    while (ticks.length > STARVED_TICKS && nowMs - ticks[0]!.atMs > MEMORY_MS) ticks.shift()
  }

  /** The longest delay of the last seconds. */
  longestMs(nowMs: number): number {
    let longestMs = 0
    for (const { atMs, lateMs } of this.#ticks)
      if (nowMs - atMs <= MEMORY_MS) longestMs = Math.max(longestMs, lateMs)
    return longestMs
  }

  /** @param overdueMs how late the next tick is already. After a pause, other timers may run before it. */
  wasPaused(nowMs: number, overdueMs: number): boolean {
    return Math.max(this.longestMs(nowMs), overdueMs) >= PAUSE_MIN_MS || this.isStarved
  }

  get isStarved(): boolean {
    let totalMs = 0
    for (const { lateMs } of this.#ticks.slice(-STARVED_TICKS))
      totalMs += Math.min(lateMs, COUNTED_DELAY_MAX_MS)
    return totalMs >= STARVED_TICKS * STARVED_DELAY_MS
  }
}
