// What the producers did with timers, and when the target topic got their records.
import { demand } from '../invariants/violation.ts'

/** One value of a timer. Times are wall times without any error. */
export interface TimerVersion {
  readonly timerId: string
  readonly recordId: string
  /** The due time, or its lower bound for a delay. */
  readonly dueMs: number
  /** A delay counts on the clock of a broker, so a clock that is behind shortens it. */
  readonly isDelay: boolean
  state: 'unknown' | 'acknowledged' | 'aborted'
  /** Whether the timer was cancelled or replaced. `late` includes attempts with an unknown outcome. */
  withdrawn: 'in time' | 'late' | null
}

export interface TimerLedgerOptions {
  /** By how much wrong clocks may bring the due time of this timer forward. */
  readonly clockErrorMs: (version: TimerVersion) => number
  readonly onMark: (name: string) => void
}

/** Clocks show whole milliseconds. */
const ROUNDING_MS = 2

export class TimerLedger {
  readonly #options: TimerLedgerOptions
  readonly #versions = new Map<string, TimerVersion>()
  readonly #published = new Set<string>()

  constructor(options: TimerLedgerOptions) {
    this.#options = options
  }

  add(version: TimerVersion): void {
    this.#versions.set(version.recordId, version)
  }

  /** Call it when a cancellation or replacement is acknowledged. */
  addWithdrawal(version: TimerVersion, nowMs: number): void {
    version.withdrawn = nowMs < this.#earliestMs(version) ? 'in time' : 'late'
  }

  /** Call it when a record of the target topic becomes readable, whether or not its transaction commits. */
  checkPublished(recordId: string, nowMs: number): void {
    const version = this.#versions.get(recordId)
    if (version === undefined) return
    demand(
      nowMs >= this.#earliestMs(version),
      'EARLY',
      () => `${nameOf(version)} is published ${version.dueMs - nowMs} ms before it is due`,
    )
    if (this.#published.has(recordId)) this.#options.onMark('Q-26 publication aborted')
    this.#published.add(recordId)
    if (nowMs + ROUNDING_MS < version.dueMs) this.#options.onMark('timer early by a wrong clock')
  }

  /**
   * Call it when no timer is pending.
   * @param committedCounts how often each record id is committed in the target topic
   * @throws InvariantViolation
   */
  checkAtRest(committedCounts: ReadonlyMap<string, number>): void {
    for (const version of this.#versions.values()) {
      const count = committedCounts.get(version.recordId) ?? 0
      const [fate, allowed] = this.#expectation(version)
      demand(
        allowed.includes(count),
        'TIMER-ONCE',
        () => `${nameOf(version)} was ${fate}, but is published ${count} times`,
      )
      this.#options.onMark(`timer ${fate}: ${count === 0 ? 'not published' : 'published'}`)
    }
  }

  #expectation(version: TimerVersion): readonly [fate: string, counts: readonly number[]] {
    const { state, withdrawn } = version
    if (state === 'aborted') return ['aborted', [0]]
    if (state === 'unknown') return ['not acknowledged', [0, 1]]
    if (withdrawn === null) return ['acknowledged', [1]]
    return [`withdrawn ${withdrawn}`, withdrawn === 'late' ? [0, 1] : [0]]
  }

  #earliestMs(version: TimerVersion): number {
    return version.dueMs - this.#options.clockErrorMs(version) - ROUNDING_MS
  }
}

function nameOf({ timerId, recordId }: TimerVersion): string {
  return `the record ${recordId} of timer ${timerId}`
}
