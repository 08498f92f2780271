// Records the outcomes of a node's background tasks, for metrics and health checks.
import { AssertionError } from '../assert.ts'
import type { Clock } from '../clock.ts'

/** The totals of all tasks with one name. */
export interface TaskTotals {
  failures: number
  /** Wall time; null before the first success. */
  lastSuccessAtMs: number | null
}

export interface TaskFailure {
  readonly name: string
  /** The monotonic time of the first failure since the last success. */
  readonly sinceMs: number
  readonly error: unknown
}

/** A longer pause between two failures starts a new streak. */
export const FAILURE_STREAK_GAP_MS = 60_000

/** Failures of tasks with one name, without a success between them. The times are monotonic. */
interface FailureStreak {
  readonly sinceMs: number
  readonly lastMs: number
  readonly count: number
  readonly error: unknown
}

export interface TaskMonitor {
  /** The totals by task name. A name is added when its first outcome is recorded. */
  readonly totals: Map<string, TaskTotals>
  /** The tasks that are failing now. Each has its own entry, so that the successes of one partition cannot hide the failures of another. */
  readonly failing: Map<TaskRun, TaskFailure>
  /** The failure streaks by task name. They cover tasks that are spawned anew for each attempt, and so leave `failing` at once. */
  readonly streaks: Map<string, FailureStreak>
}

interface Owner {
  readonly monitor: TaskMonitor
  readonly isStopped: boolean
}

/** Lets a task report on its current run. A run that returns without a report has succeeded. */
export class TaskRun {
  outcome: 'succeeded' | 'failed' | 'skipped' | null = null
  /** The consecutive failed runs, which determine the backoff. A task may reset it when their cause is gone. */
  failureCount = 0
  readonly name: string
  readonly #owner: Owner
  readonly #clock: Clock

  constructor(name: string, owner: Owner, clock: Clock) {
    this.name = name
    this.#owner = owner
    this.#clock = clock
  }

  /** For an error that the task handles itself, such as that of one log among many. Rethrows a failed assertion. */
  recordFailure(error: unknown): void {
    if (error instanceof AssertionError) throw error
    if (this.outcome !== 'failed') this.failureCount++
    this.outcome = 'failed'
    // A stop closes connections and stores, so errors after it say nothing about the task.
    if (this.#owner.isStopped) return
    const { failing, streaks } = this.#owner.monitor
    const nowMs = this.#clock.monotonicMs()
    const last = streaks.get(this.name)
    const { sinceMs, count } =
      last !== undefined && nowMs - last.lastMs <= FAILURE_STREAK_GAP_MS ? last : { sinceMs: nowMs, count: 0 }
    streaks.set(this.name, { sinceMs, lastMs: nowMs, count: count + 1, error })
    this.#totals.failures++
    failing.set(this, {
      name: this.name,
      sinceMs: failing.get(this)?.sinceMs ?? nowMs,
      error,
    })
  }

  recordSuccess(): void {
    this.outcome = 'succeeded'
    this.failureCount = 0
    this.#owner.monitor.failing.delete(this)
    this.#owner.monitor.streaks.delete(this.name)
    if (!this.#owner.isStopped) this.#totals.lastSuccessAtMs = this.#clock.wallMs()
  }

  /** For a run that did not attempt the work, and so must not clear an earlier failure. */
  skip(): void {
    this.outcome ??= 'skipped'
  }

  get #totals(): TaskTotals {
    const { totals } = this.#owner.monitor
    if (!totals.has(this.name)) totals.set(this.name, { failures: 0, lastSuccessAtMs: null })
    return totals.get(this.name)!
  }
}
