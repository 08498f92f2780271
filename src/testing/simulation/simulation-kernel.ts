// The event loop of a simulation. Virtual time jumps from one queued event to the next, and the seed orders simultaneous events. Each event
// runs in a real macrotask of its own, so that the promises it settles run before the next event. A batch of these macrotasks shares one
// turn of Node's event loop.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { SequentialMacrotaskRunner } from '../../io/platform/node/node-fence.ts'
import { EventQueue, type SimulatedEvent } from './event-queue.ts'

const EVENTS_PER_EVENT_LOOP_TURN = 64
const RUN_LAST_PRIORITY = 2 ** 32
/** The run fails after this many events at one instant, which indicates a zero-delay timer loop. */
const EVENTS_PER_INSTANT_MAX = 200_000

export interface SimulationKernelOptions {
  /** Decides the order of events that are due at the same time. */
  readonly random: Random
  readonly runInOneLoopTurn: SequentialMacrotaskRunner
  /** Called around each real event loop turn that runs simulated code, to forbid real timers and I/O during it. */
  readonly onTurn?: { begin(): void; end(): void } | undefined
  /** Called if an event is scheduled while no simulated code should run: real I/O or a real timer has leaked in. */
  readonly onStray?: (() => void) | undefined
}

export interface RunOptions {
  /** The virtual time at which to stop. Later events stay queued. */
  readonly untilMs: number
  /** Called after each event and the microtasks that it caused. Return true to stop the run. */
  readonly afterEvent?: () => boolean
  /** Stops once the kernel has run this many events in total. Default: no limit. */
  readonly eventsMax?: number
}

export type StopReason = 'time' | 'condition' | 'events' | 'idle'

export class SimulationKernel {
  readonly #options: SimulationKernelOptions
  readonly #queue = new EventQueue()
  #nowMs = 0
  #lastEventSequence = 0
  #executedEventCount = 0
  #eventsThisInstant = 0
  #isRunning = false
  #isInEventLoopTurn = false

  constructor(options: SimulationKernelOptions) {
    this.#options = options
  }

  /** Virtual milliseconds since the start. It never goes back. */
  get nowMs(): number {
    return this.#nowMs
  }

  get executedEventCount(): number {
    return this.#executedEventCount
  }

  get queuedEventCount(): number {
    return this.#queue.size
  }

  /** An `atMs` in the past means now. `order` places the event among simultaneous ones: at random, or after all others. */
  schedule(atMs: number, run: () => void, order: 'random' | 'last' = 'random'): SimulatedEvent {
    assert(Number.isFinite(atMs), 'the time of an event is not a number')
    if (this.#isRunning && !this.#isInEventLoopTurn) this.#options.onStray?.()
    const event: SimulatedEvent = {
      atMs: Math.max(atMs, this.#nowMs),
      priority: order === 'last' ? RUN_LAST_PRIORITY : this.#options.random.u32(),
      sequence: ++this.#lastEventSequence,
      run,
      isDone: false,
    }
    this.#queue.add(event)
    return event
  }

  cancel(event: SimulatedEvent): void {
    this.#queue.cancel(event)
  }

  /** Runs events until a stop condition holds. Rejects if an event or `afterEvent` throws, or if virtual time stops advancing. */
  run(options: RunOptions): Promise<StopReason> {
    assert(!this.#isRunning, 'the kernel runs already')
    this.#isRunning = true
    return new Promise((resolve, reject) => {
      const driver = new EventLoopDriver({
        afterEvent: options.afterEvent,
        runNextEvent: () => this.#runNextEvent(options),
        runInOneLoopTurn: this.#options.runInOneLoopTurn,
        onLoopTurnBoundary: (isBeginning) => this.#setInEventLoopTurn(isBeginning),
        onEnd: (end) => {
          this.#isRunning = false
          if (end.error === null) resolve(end.reason)
          else reject(end.error.thrown)
        },
      })
      driver.start()
    })
  }

  #setInEventLoopTurn(isBeginning: boolean): void {
    const { onTurn } = this.#options
    this.#isInEventLoopTurn = isBeginning
    if (isBeginning) onTurn?.begin()
    else onTurn?.end()
  }

  /** Runs the next event and returns null, or returns the reason to stop. */
  #runNextEvent({ untilMs, eventsMax }: RunOptions): StopReason | null {
    const event = this.#queue.peek()
    if (event === null || event.atMs > untilMs) {
      this.#nowMs = Math.max(this.#nowMs, untilMs)
      return event === null ? 'idle' : 'time'
    }
    if (eventsMax !== undefined && this.#executedEventCount >= eventsMax) return 'events'
    this.#queue.take()
    this.#eventsThisInstant = event.atMs > this.#nowMs ? 0 : this.#eventsThisInstant + 1
    assert(
      this.#eventsThisInstant < EVENTS_PER_INSTANT_MAX,
      `time stands still at ${this.#nowMs} ms: something keeps starting itself anew without a delay`,
    )
    this.#nowMs = event.atMs
    this.#executedEventCount++
    event.run()
    return null
  }
}

type CaughtError = { readonly thrown: unknown }

interface EventLoopDriverOptions {
  readonly afterEvent: RunOptions['afterEvent']
  readonly runNextEvent: () => StopReason | null
  readonly runInOneLoopTurn: SequentialMacrotaskRunner
  readonly onLoopTurnBoundary: (isBeginning: boolean) => void
  readonly onEnd: (end: { readonly reason: StopReason; readonly error: CaughtError | null }) => void
}

/** Drives one call of `SimulationKernel.run` on the real event loop. */
class EventLoopDriver {
  readonly #options: EventLoopDriverOptions
  readonly #loopTurnCallbacks: readonly (() => void)[]
  #stopReason: StopReason | null = null
  #error: CaughtError | null = null
  #isFirstEventOfTurn = true

  constructor(options: EventLoopDriverOptions) {
    this.#options = options
    const step = (): void => this.#checkAndRunNextEvent()
    this.#loopTurnCallbacks = [
      ...Array.from({ length: EVENTS_PER_EVENT_LOOP_TURN }, () => step),
      () => this.#checkStopCondition(),
      // End the event loop turn in a separate callback, so that microtasks queued by the last `afterEvent` run first.
      () => this.#endEventLoopTurn(),
    ]
  }

  start(): void {
    this.#options.runInOneLoopTurn(this.#loopTurnCallbacks)
  }

  get #hasStopped(): boolean {
    return this.#stopReason !== null || this.#error !== null
  }

  #checkAndRunNextEvent(): void {
    if (!this.#isFirstEventOfTurn) this.#checkStopCondition()
    if (this.#hasStopped) return
    try {
      if (this.#isFirstEventOfTurn) this.#options.onLoopTurnBoundary(true)
      this.#isFirstEventOfTurn = false
      this.#stopReason = this.#options.runNextEvent()
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  #checkStopCondition(): void {
    if (this.#hasStopped) return
    try {
      if (this.#options.afterEvent?.() === true) this.#stopReason = 'condition'
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  #endEventLoopTurn(): void {
    this.#isFirstEventOfTurn = true
    this.#options.onLoopTurnBoundary(false)
    if (this.#hasStopped) this.#options.onEnd({ reason: this.#stopReason ?? 'condition', error: this.#error })
    else this.#options.runInOneLoopTurn(this.#loopTurnCallbacks)
  }
}
