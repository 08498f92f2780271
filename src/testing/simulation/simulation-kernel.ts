// The event loop of a simulation: virtual time that jumps from one event to the next.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { Fence } from '../../platform/node/node-fence.ts'
import { EventQueue, type SimulatedEvent } from './event-queue.ts'

/** The number of events between two turns of the real event loop. */
const EVENTS_PER_TURN = 64
const PRIORITY_LIMIT = 2 ** 32
/** After this many events without progress of time the run fails: a timer keeps restarting itself. */
const EVENTS_PER_INSTANT_MAX = 200_000

export interface SimulationKernelOptions {
  /** Draws the order of events of the same moment. */
  readonly random: Random
  readonly fence: Fence
  /** Called before and after every turn in which simulated code runs (see `NodePoison`). */
  readonly onTurn?: { begin(): void; end(): void } | undefined
  /** Called when an event is scheduled between two turns: something real has called simulated code. */
  readonly onStray?: (() => void) | undefined
}

export interface RunOptions {
  /** The virtual time at which to stop. Later events wait. */
  readonly untilMs: number
  /** Called after each event and all promise reactions that it caused. true stops the run. */
  readonly afterEvent?: () => boolean
  /** Stops at this total number of events since the kernel was made. Default: no limit. */
  readonly eventsMax?: number
}

/** The reason why a run stopped. */
export type RunEnd = 'time' | 'condition' | 'events' | 'idle'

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

  /** The number of events that have run. */
  get events(): number {
    return this.#events
  }

  /** The number of waiting events. */
  get waiting(): number {
    return this.#queue.size
  }

  /**
   * Schedules an event.
   * @param atMs virtual milliseconds; a past time counts as now
   * @param order `drawn`: in random order among the events of its moment; `last`: behind all of them
   */
  schedule(atMs: number, run: () => void, order: 'drawn' | 'last' = 'drawn'): SimulatedEvent {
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
   * @throws what an event or `afterEvent` throws; AssertionError when time does not go on any more.
   */
  run(options: RunOptions): Promise<RunEnd> {
    assert(!this.#isRunning, 'the kernel runs already')
    this.#isRunning = true
    return new Promise((resolve, reject) => {
      const run = new Run({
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

  /** Runs one event, or returns the reason why none may run. */
  #next({ untilMs, eventsMax }: RunOptions): RunEnd | null {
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
  readonly next: () => RunEnd | null
  readonly fence: Fence
  readonly onTurn: (isBeginning: boolean) => void
  readonly onEnd: (end: {
    readonly reason: RunEnd
    readonly error: { readonly thrown: unknown } | null
  }) => void
}

/** One call of `run`. It consists of turns with many events each. */
class Run {
  readonly #parts: RunParts
  readonly #steps: readonly (() => void)[]
  #reason: RunEnd | null = null
  #error: { readonly thrown: unknown } | null = null
  #isFirst = true

  constructor(parts: RunParts) {
    this.#parts = parts
    const step = (): void => this.#step()
    this.#steps = [
      ...Array.from({ length: EVENTS_PER_TURN }, () => step),
      () => this.#lastLook(),
      // A separate step, so that all reactions to the last look belong to this turn.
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
      if (this.#isFirst) this.#parts.onTurn(true)
      else if (this.#parts.options.afterEvent?.() === true) {
        this.#reason = 'condition'
        return
      }
      this.#isFirst = false
      this.#reason = this.#parts.next()
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  /** Calls `afterEvent` for the last event of the turn. */
  #lastLook(): void {
    if (this.#isOver) return
    try {
      if (this.#parts.options.afterEvent?.() === true) this.#reason = 'condition'
    } catch (thrown) {
      this.#error = { thrown }
    }
  }

  #endTurn(): void {
    this.#isFirst = true
    this.#parts.onTurn(false)
    if (this.#isOver) this.#parts.onEnd({ reason: this.#reason ?? 'condition', error: this.#error })
    else this.#parts.fence(this.#steps)
  }
}
