// The time that the nodes and clients of one test cluster share, and the clocks through which they see it. `advanceTime` moves it with
// "skips". A skip moves the wall clock, but not the monotonic clock or its timers, so no session or timeout notices it. Code that must
// notice skips, such as a delay or a backoff, registers a `SkipListener`. The wall clock follows `Date` until a test "takes control" of it,
// which `advanceTime` does.
import type { Clock, SkipListener, SkippableClock, Timer, TimeSkips } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'

/** Allows for corrections of the system clock, and for the fake time that a test runner adds while it polls. */
const DATE_DRIFT_MAX_MS = 5_000

interface ClockOwner {
  /** null for a client. */
  readonly nodeId: NodeId | null
  /** A killed process cannot cancel its listeners, so they are dropped once this returns false. */
  readonly isAlive: () => boolean
}

export class ClusterTime {
  /** The underlying real or virtual clock, without skips. */
  readonly clock: Clock
  readonly #start: { readonly wallMs: number; readonly monotonicMs: number }
  readonly #listeners = new Map<SkipListener, ClockOwner>()
  /** Wall time minus monotonic time, fixed by `takeControl`. */
  #wallOffsetMs: number | null = null
  #totalMs = 0

  constructor(clock: Clock) {
    this.clock = clock
    this.#start = { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }

  /** The sum of all skips. */
  get totalMs(): number {
    return this.#totalMs
  }

  get isControlled(): boolean {
    return this.#wallOffsetMs !== null
  }

  /** False once a test has moved a faked `Date` that the brokers still follow. */
  get canTakeControl(): boolean {
    const movedMs = this.clock.wallMs() - this.#start.wallMs
    const elapsedMs = this.clock.monotonicMs() - this.#start.monotonicMs
    return this.isControlled || (movedMs >= -DATE_DRIFT_MAX_MS && movedMs <= elapsedMs + DATE_DRIFT_MAX_MS)
  }

  wallMs(): number {
    if (this.#wallOffsetMs === null) return this.clock.wallMs()
    return Math.floor(this.clock.monotonicMs() + this.#wallOffsetMs) + this.#totalMs
  }

  /** Stops following `Date`, so that a test can set a faked one to the cluster's time without moving the cluster again. */
  takeControl(): void {
    if (this.isControlled) return
    if (!this.canTakeControl)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'advanceTime: Date has been moved since the cluster started, and the brokers have moved with it. Set the fake time before startCluster(), or call advanceTime(0) before you move it.',
      )
    this.#wallOffsetMs = Math.ceil(this.clock.wallMs() - this.clock.monotonicMs())
  }

  skip(ms: number): void {
    this.#totalMs += ms
    for (const listener of this.listeners()) listener.onSkip?.(ms)
  }

  /** The listeners of all clients, and of the nodes that pass the filter. */
  listeners(includesNode: (id: NodeId) => boolean = () => true): SkipListener[] {
    const found: SkipListener[] = []
    for (const [listener, { nodeId, isAlive }] of this.#listeners) {
      if (!isAlive()) this.#listeners.delete(listener)
      else if (nodeId === null || includesNode(nodeId)) found.push(listener)
    }
    return found
  }

  /** Wraps the clock of a process, so that its wall time includes the skips and its code can listen for them. */
  clockFor(clock: Clock, owner: ClockOwner = { nodeId: null, isAlive: () => true }): SkippableClock {
    return {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => this.wallMs(),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
      afterPendingIo: (callback) => clock.afterPendingIo(callback),
      timeSkips: createTimeSkips(this, clock, (listener) => {
        this.#listeners.set(listener, owner)
        return { cancel: () => void this.#listeners.delete(listener) }
      }),
    }
  }
}

function createTimeSkips(time: ClusterTime, clock: Clock, listen: TimeSkips['listen']): TimeSkips {
  return {
    get totalMs() {
      return time.totalMs
    },
    get isControlled() {
      return time.isControlled
    },
    unskippedClock: clock,
    listen,
    // Unlike the clock's own timers, this one counts skipped time. A skip drops the jitter, so that skipping exactly the delay fires it.
    // `dueInMs` tells `advanceTime` where a skip must stop.
    setTimer(delayMs, jitterMs, callback): Timer {
      const dueMs = clock.monotonicMs() + time.totalMs + delayMs
      const dueInMs = (): number => dueMs - clock.monotonicMs() - time.totalMs
      const fire = (): void => {
        listening.cancel()
        callback()
      }
      let timer = clock.setTimer(delayMs + jitterMs, fire)
      const listening = listen({
        dueInMs,
        onSkip() {
          timer.cancel()
          timer = clock.setTimer(dueInMs(), fire)
        },
      })
      return {
        cancel() {
          timer.cancel()
          listening.cancel()
        },
      }
    },
  }
}
