// The owner of background work. Scopes nest: a node has the root, and its roles, their features and each leadership have children.
// Cancellation is cooperative: a task checks `isStopped` between its steps, and whoever stops a scope also closes the stores and
// connections that its tasks may be waiting for.
//
// `spawn` and `retry` run work until it returns once. `every` and `whenWoken` make loops, which run it again at an interval or on demand.

import { AssertionError } from '../assert.ts'
import { type Clock, type SkipListener, type Timer, timeSkipsOf } from '../clock.ts'
import { type Backoff, backoffDelayMs } from '../pacing.ts'
import type { Process } from '../process.ts'
import { type Deferred, deferred } from './promises.ts'
import { InterruptibleSleep } from './waiting.ts'

/** As a delay or an interval: no timer is set. */
export const NEVER = Number.POSITIVE_INFINITY

interface RetryPolicy<E> {
  /** The class of the errors to retry; `Error` for all. Other errors are fatal, and so is a failed assertion. */
  readonly retry: abstract new (
    ...args: never[]
  ) => E
  /** A number is a constant delay in milliseconds. */
  readonly backoff: Backoff | number
  /** Called for each error that will be retried. Throw to give up. */
  readonly onFailure?: (error: E) => void
}

export interface Task<E> {
  /** A metric label, so it must come from a fixed set. */
  readonly name: string
  /** What happens if the work throws: `fatal` ends the process, and a policy retries the work. */
  readonly onError: 'fatal' | RetryPolicy<E>
  /** Marks a loop that removes data by its age. It also runs when a test skips time. */
  readonly isCleanup?: true
}

type Work<T> = (run: TaskRun) => T | Promise<T>

/** A task that runs repeatedly. Its runs never overlap. */
export interface TaskLoop {
  /** Runs the task now, or again after the run in progress. A task that has failed first waits out its backoff. */
  wake(): void
  /** Like `wake`, but also ends a backoff. */
  runNow(): void
}

export interface PeriodicTask {
  /** Restarts the wait if the interval has changed. */
  reschedule(): void
}

interface TaskEnvironment {
  readonly clock: Clock
  readonly process: Pick<Process, 'fail'>
}

export class TaskScope {
  /** Shared by all scopes of a node. */
  readonly monitor: TaskMonitor
  readonly #environment: TaskEnvironment
  readonly #parent: TaskScope | null
  readonly #sleeper: InterruptibleSleep
  /** The child scopes, loops and timers that end with this scope. */
  readonly #owned = new Set<Timer>()
  #runningCount = 0
  #drained: Deferred<void> | null = null

  constructor(environment: TaskEnvironment, parent: TaskScope | null = null) {
    this.#environment = environment
    this.#parent = parent
    this.#sleeper = new InterruptibleSleep(environment.clock)
    this.monitor = parent?.monitor ?? { totals: new Map(), failing: new Map(), streaks: new Map() }
    parent?.own(this)
  }

  get clock(): Clock {
    return this.#environment.clock
  }

  get isStopped(): boolean {
    return this.#sleeper.isStopped
  }

  /** The tasks in progress, including those of child scopes that have been stopped. */
  get runningCount(): number {
    return this.#runningCount
  }

  /** The parent retains the child until one of them is stopped. */
  child(): TaskScope {
    return new TaskScope(this.#environment, this)
  }

  /** Cancels the resource when this scope stops, or now if it has. */
  own<T extends Timer>(resource: T): T {
    if (this.isStopped) resource.cancel()
    else this.#owned.add(resource)
    return resource
  }

  /** A test cluster can skip time instead of waiting. This listens to those skips until this scope stops, and does nothing elsewhere. */
  listenToSkips(listener: SkipListener): void {
    const skips = timeSkipsOf(this.#environment.clock)
    if (skips !== undefined) this.own(skips.listen(listener))
  }

  /** Resolves early if this scope is woken or stopped. */
  sleep(delayMs: number): Promise<void> {
    return this.#sleeper.sleep(delayMs)
  }

  /** Ends the sleeps, and the backoffs of `spawn` and `retry`, in this scope but not in its children. */
  wake(): void {
    this.#sleeper.wake()
  }

  /** Starts the work before it returns, and repeats it in the background until it does not throw. */
  spawn<E>(task: Task<E>, work: Work<unknown>): void {
    this.retry(task, work).catch((error: unknown) => this.#fail(task, error))
  }

  /** Like `spawn`, after a delay. Cancelling the timer or stopping this scope prevents the start. */
  spawnAfter<E>(task: Task<E>, delayMs: number, work: Work<unknown>): Timer {
    const timer = this.clock.setTimer(delayMs, () => {
      this.#owned.delete(pending)
      this.spawn(task, work)
    })
    const pending: Timer = {
      cancel: () => {
        this.#owned.delete(pending)
        timer.cancel()
      },
    }
    return this.own(pending)
  }

  /** Like `spawn`, for a step of another task. Resolves to null if the scope stops first, and rejects with a fatal error. */
  async retry<T, E>(task: Task<E>, work: Work<T>): Promise<T | null> {
    const run = new TaskRun(task.name, this, this.#environment.clock)
    this.#count(1)
    try {
      while (!this.isStopped) {
        run.outcome = null
        try {
          const result = await work(run)
          if (run.outcome === null) run.recordSuccess()
          return result
        } catch (error) {
          this.#onError(task, run, error)
        }
        await this.sleep(backoffMsOf(task, run)!)
      }
      return null
    } finally {
      this.monitor.failing.delete(run)
      this.#count(-1)
    }
  }

  /** Runs the work an interval from now, and then an interval after each run has ended. */
  every<E>(task: Task<E>, intervalMs: () => number, work: Work<void>): PeriodicTask {
    let waitMs = NEVER
    const loop = this.#loop(task, work, () => {
      waitMs = intervalMs()
      return waitMs
    })
    const reschedule = (): void => {
      if (intervalMs() === waitMs) return
      waitMs = intervalMs()
      loop.runAfter(waitMs)
    }
    reschedule()
    return { reschedule }
  }

  /** The work returns the time after which it runs again without being woken. After a failed run, a backoff replaces that time. */
  whenWoken<E>(task: Task<E>, work: Work<number>): TaskLoop {
    return this.#loop(task, work, (delayMs) => delayMs)
  }

  /** Stops this scope and its children without waiting. The parent's `stop` still waits for their tasks. */
  cancel(): void {
    if (this.isStopped) return
    this.#sleeper.stop()
    for (const resource of this.#owned) resource.cancel()
    this.#owned.clear()
    if (this.#parent !== null) this.#parent.#owned.delete(this)
  }

  /** Resolves once every task has ended, so a task must not await it. */
  async stop(): Promise<void> {
    this.cancel()
    if (this.#runningCount === 0) return
    this.#drained ??= deferred()
    await this.#drained.promise
  }

  /**
   * A loop is either running or idle. `wake` starts `runWhileDue`, which repeats the work while further runs are asked for. It then sets
   * the timer for the next run: after the backoff if the last run has failed, and otherwise after `delayAfter` of its result.
   * `delayAfter` is called in the tick that sets the timer, so that a change of the interval cannot fall between the two.
   */
  #loop<T, E>(
    task: Task<E>,
    work: Work<T>,
    delayAfter: (result: T) => number,
  ): TaskLoop & { runAfter(delayMs: number): void } {
    const { clock } = this.#environment
    const run = new TaskRun(task.name, this, clock)
    let timer: Timer | null = null
    let isRunning = false
    // Both ask for another run. `isWoken` waits out a backoff; `skipsBackoff`, which `runNow` and the timer set, does not.
    let isWoken = false
    let skipsBackoff = false
    const isDue = (): boolean =>
      !this.isStopped && (skipsBackoff || (isWoken && backoffMsOf(task, run) === null))
    const runAfter = (delayMs: number): void => {
      timer?.cancel()
      timer = isRunning || this.isStopped || delayMs === NEVER ? null : clock.setTimer(delayMs, runNow)
    }
    const runWhileDue = async (): Promise<void> => {
      let delayMs = NEVER
      while (isDue()) {
        isWoken = false
        skipsBackoff = false
        run.outcome = null
        try {
          delayMs = delayAfter(await work(run))
          if (run.outcome === null) run.recordSuccess()
        } catch (error) {
          this.#onError(task, run, error)
        }
      }
      isRunning = false
      runAfter(backoffMsOf(task, run) ?? delayMs)
    }
    const wake = (): void => {
      isWoken = true
      if (isRunning || !isDue()) return
      isRunning = true
      timer?.cancel()
      this.#count(1)
      runWhileDue().then(
        () => this.#count(-1),
        (error: unknown) => {
          this.#count(-1)
          this.#fail(task, error)
        },
      )
    }
    const runNow = (): void => {
      skipsBackoff = true
      wake()
    }
    this.own({
      cancel: () => {
        timer?.cancel()
        this.monitor.failing.delete(run)
      },
    })
    if (task.isCleanup)
      this.listenToSkips({
        cleanUp: wake,
        activity: () => (isRunning ? { what: `${task.name} runs` } : null),
      })
    return { wake, runNow, runAfter }
  }

  /** Rethrows the error unless the task retries it. */
  #onError<E>({ onError }: Task<E>, run: TaskRun, error: unknown): void {
    if (onError === 'fatal' || error instanceof AssertionError || !(error instanceof onError.retry))
      throw error
    run.recordFailure(error)
    if (!this.isStopped) onError.onFailure?.(error)
  }

  #fail<E>({ name }: Task<E>, error: unknown): void {
    this.#environment.process.fail(`the background task ${name} stopped`, error)
  }

  #count(change: 1 | -1): void {
    this.#runningCount += change
    if (this.#runningCount === 0) this.#drained?.resolve()
    if (this.#parent !== null) this.#parent.#count(change)
  }
}

/** null unless the last run has failed and the task has a backoff. */
function backoffMsOf<E>({ onError }: Task<E>, { outcome, failureCount }: TaskRun): number | null {
  if (onError === 'fatal' || outcome !== 'failed') return null
  return typeof onError.backoff === 'number' ? onError.backoff : backoffDelayMs(onError.backoff, failureCount)
}

/** The totals of all tasks with one name. */
export interface TaskTotals {
  failures: number
  /** Wall time; null before the first success. */
  lastSuccessAtMs: number | null
}

interface TaskFailure {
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

/** The outcomes of a node's background tasks, for metrics and health checks. */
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
