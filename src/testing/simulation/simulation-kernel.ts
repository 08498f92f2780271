// The event loop of a simulation: virtual time that jumps from one event to the next.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { StepRunner } from '../../platform/node/node-fence.ts'
import { EventQueue, type SimulatedEvent } from './event-queue.ts'

const EVENTS_PER_TURN = 64
const PRIORITY_LIMIT = 2 ** 32
/** The run fails after this many events at one instant, which indicates a zero-delay timer loop. */
const EVENTS_PER_INSTANT_MAX = 200_000

export interface SimulationKernelOptions {
  /** Decides the order of events that are due at the same time. */
  readonly random: Random
  readonly fence: StepRunner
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
  #sequence = 0
  #events = 0
  #eventsThisInstant = 0
  #isRunning = false
  #isInTurn = false

  constructor(options: SimulationKernelOptions) {
    this.#options = options
  }

  /** Virtual milliseconds since the start. It never goes back. */
  get nowMs(): number {
    return this.#nowMs
  }

  get events(): number {
    return this.#events
  }

  get waiting(): number {
    return this.#queue.size
  }

  /**
   * @param atMs virtual time; a time in the past means now
   * @param order among simultaneous events: at a random position, or after all others
   */
  schedule(atMs: number, run: () => void, order: 'random' | 'last' = 'random'): SimulatedEvent {
    assert(Number.isFinite(atMs), 'the time of an event is not a number')
    if (this.#isRunning && !this.#isInTurn) this.#options.onStray?.()
    const event: SimulatedEvent = {
      atMs: Math.max(atMs, this.#nowMs),
      priority: order === 'last' ? PRIORITY_LIMIT : this.#options.random.u32(),
      sequence: ++this.#sequence,
      run,
      isDone: false,
    }
    this.#queue.add(event)
    return event
  }

  cancel(event: SimulatedEvent): void {
    this.#queue.cancel(event)
  }

  /**
   * Runs events until a stop condition holds.
   * @throws any error from an event or `afterEvent`; AssertionError if virtual time stops advancing
   */
  run(options: RunOptions): Promise<StopReason> {
    assert(!this.#isRunning, 'the kernel runs already')
    this.#isRunning = true
    return new Promise((resolve, reject) => {
      const run = new EventLoopDriver({
        options,
        next: () => this.#next(options),
        fence: this.#options.fence,
        onTurn: (isBeginning) => this.#turn(isBeginning),
        onEnd: (end) => {
          this.#isRunning = false
          if (end.error === null) resolve(end.reason)
          else reject(end.error.thrown)
        },
      })
      run.start()
    })
  }

  #turn(isBeginning: boolean): void {
    const { onTurn } = this.#options
    this.#isInTurn = isBeginning
    if (isBeginning) onTurn?.begin()
    else onTurn?.end()
  }

  /** Runs the next event and returns null, or returns the reason to stop. */
  #next({ untilMs, eventsMax }: RunOptions): StopReason | null {
    const event = this.#queue.peek()
    if (event === null || event.atMs > untilMs) {
      this.#nowMs = Math.max(this.#nowMs, untilMs)
      return event === null ? 'idle' : 'time'
    }
    if (eventsMax !== undefined && this.#events >= eventsMax) return 'events'
    this.#queue.take()
    this.#eventsThisInstant = event.atMs > this.#nowMs ? 0 : this.#eventsThisInstant + 1
    assert(
      this.#eventsThisInstant < EVENTS_PER_INSTANT_MAX,
      `time stands still at ${this.#nowMs} ms: something keeps starting itself anew without a delay`,
    )
    this.#nowMs = event.atMs
    this.#events++
    event.run()
    return null
  }
}

interface RunParts {
  readonly options: RunOptions
  readonly next: () => StopReason | null
  readonly fence: StepRunner
  readonly onTurn: (isBeginning: boolean) => void
  readonly onEnd: (end: {
    readonly reason: StopReason
    readonly error: { readonly thrown: unknown } | null
  }) => void
}

/** Drives one call of `SimulationKernel.run`, with up to EVENTS_PER_TURN events per turn of the real event loop. */
class EventLoopDriver {
  readonly #parts: RunParts
  readonly #steps: readonly (() => void)[]
  #reason: StopReason | null = null
  #error: { readonly thrown: unknown } | null = null
  #isFirstStep = true

  constructor(parts: RunParts) {
    this.#parts = parts
    const step = (): void => this.#step()
    this.#steps = [
      ...Array.from({ length: EVENTS_PER_TURN }, () => step),
      () => this.#checkLastEvent(),
      // End the event loop turn in a separate callback, so that microtasks queued by the last `afterEvent` run first.
      () => this.#endTurn(),
    ]
  }

  start(): void {
    this.#parts.fence(this.#steps)
  }

  get #isOver(): boolean {
    return this.#reason !== null || this.#error !== null
  }

  #step(): void {
    if (this.#isOver) return
    try {
      if (this.#isFirstStep) this.#parts.onTurn(true)
      else if (this.#parts.options.afterEvent?.() === true) {
        this.#reason = 'condition'
        return
      }
      this.#isFirstStep = false
      this.#reason = this.#parts.next()
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  #checkLastEvent(): void {
    if (this.#isOver) return
    try {
      if (this.#parts.options.afterEvent?.() === true) this.#reason = 'condition'
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  #endTurn(): void {
    this.#isFirstStep = true
    this.#parts.onTurn(false)
    if (this.#isOver) this.#parts.onEnd({ reason: this.#reason ?? 'condition', error: this.#error })
    else this.#parts.fence(this.#steps)
  }
}
