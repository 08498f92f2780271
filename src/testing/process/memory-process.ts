// Fakes of a machine, of a process on it, and of that process's clock, with which a test can kill a node that runs inside the test's own
// process.
import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Process, ProcessIdentity } from '../../base/process.ts'

/** A fake machine that tracks which `MemoryProcess` instances are running. */
export class MemoryMachine {
  #bootCount = 1
  #processesStarted = 0
  readonly #startTimeByPid = new Map<number, string>()

  /**
   * Registers a running process.
   * @param pid a free process id; default: a new one
   */
  start(pid?: number): ProcessIdentity {
    this.#processesStarted++
    const identity = {
      bootId: this.#bootId,
      pid: pid ?? 1000 + this.#processesStarted,
      startTime: String(this.#processesStarted),
    }
    assert(!this.#startTimeByPid.has(identity.pid), `process ${identity.pid} runs already`)
    this.#startTimeByPid.set(identity.pid, identity.startTime)
    return identity
  }

  /** Marks a process as terminated. */
  stop(identity: ProcessIdentity): void {
    if (this.isRunning(identity)) this.#startTimeByPid.delete(identity.pid)
  }

  /** Whether a process was started since the last reboot, and not stopped. */
  isRunning(identity: ProcessIdentity): boolean {
    return identity.bootId === this.#bootId && this.#startTimeByPid.get(identity.pid) === identity.startTime
  }

  /** Terminates all processes and changes the boot id. */
  reboot(): void {
    this.#startTimeByPid.clear()
    this.#bootCount++
  }

  get #bootId(): string {
    return `boot-${this.#bootCount}`
  }
}

export interface ProcessFailure {
  readonly reason: string
  readonly error: unknown
}

interface MemoryProcessOptions {
  /** Default: a new machine. */
  readonly machine?: MemoryMachine
  /** Called once, when the process exits through `fail`. The callback must halt the node, as a real exit would. */
  readonly onFail?: (failure: ProcessFailure) => void
  /** The file descriptor limit. Default: none. */
  readonly descriptorsMax?: number
}

/** A fake process. Instead of exiting, `fail` records the error and marks the process as terminated. */
export class MemoryProcess implements Process {
  readonly identity: ProcessIdentity
  readonly descriptorsMax: number
  readonly memoryMaxBytes = Number.POSITIVE_INFINITY
  /** All calls to `fail`. The first one terminated the process. */
  readonly failures: ProcessFailure[] = []
  readonly #machine: MemoryMachine
  readonly #onFail: ((failure: ProcessFailure) => void) | undefined

  constructor(options: MemoryProcessOptions = {}) {
    this.#machine = options.machine ?? new MemoryMachine()
    this.#onFail = options.onFail
    this.descriptorsMax = options.descriptorsMax ?? Number.POSITIVE_INFINITY
    this.identity = this.#machine.start()
  }

  isRunning(identity: ProcessIdentity): boolean {
    return this.#machine.isRunning(identity)
  }

  fail(reason: string, error: unknown): void {
    const failure = { reason, error }
    const wasRunning = this.isRunning(this.identity)
    this.failures.push(failure)
    this.kill()
    if (wasRunning) this.#onFail?.(failure)
  }

  /** Marks the process as terminated, like SIGKILL. */
  kill(): void {
    this.#machine.stop(this.identity)
  }
}

/** Once halted, this clock fires no more callbacks, as if the process had been killed. */
export class HaltableClock implements Clock {
  readonly #clock: Clock
  /** Pending timers. `halt` cancels them, because they would keep Node's event loop alive. */
  readonly #timers = new Set<Timer>()
  #isHalted = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** After a clean shutdown this must be 0, or a real process would not exit (SIM-14). */
  get pendingTimers(): number {
    return this.#timers.size
  }

  get isHalted(): boolean {
    return this.#isHalted
  }

  halt(): void {
    this.#isHalted = true
    for (const timer of this.#timers) timer.cancel()
    this.#timers.clear()
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs()
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#trackTimer(callback, (fire) => this.#clock.setTimer(delayMs, fire))
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#trackTimer(callback, (fire) => this.#clock.afterPendingIo(fire))
  }

  #trackTimer(callback: () => void, start: (fire: () => void) => Timer): Timer {
    if (this.#isHalted) return { cancel() {} }
    const started = start(() => {
      this.#timers.delete(timer)
      callback()
    })
    const timer: Timer = {
      cancel: () => {
        this.#timers.delete(timer)
        started.cancel()
      },
    }
    this.#timers.add(timer)
    return timer
  }
}
