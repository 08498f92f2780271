// The event loop of a simulation. Virtual time jumps from one queued event to the next, and the seed orders simultaneous events. Each event
// runs in a real macrotask of its own, so that the promises it settles run before the next event. A batch of these macrotasks shares one
// turn of Node's event loop.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { SequentialMacrotaskRunner } from '../../io/platform/node/node-clock.ts'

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

interface RunOptions {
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
      // A turn is a fixed list of macrotasks: the steps, a last check, and `endTurn`. Each step first checks the result of the previous
      // event, whose microtasks have run by then. Once `end` is set, the remaining steps do nothing.
      let end: StopReason | { readonly thrown: unknown } | null = null
      let isFirstEventOfTurn = true
      const checkStopCondition = (): void => {
        try {
          if (end === null && options.afterEvent?.() === true) end = 'condition'
        } catch (thrown) {
          end = { thrown }
        }
      }
      const step = (): void => {
        if (!isFirstEventOfTurn) checkStopCondition()
        if (end !== null) return
        try {
          if (isFirstEventOfTurn) this.#setInEventLoopTurn(true)
          isFirstEventOfTurn = false
          end = this.#runNextEvent(options)
        } catch (thrown) {
          end = { thrown }
        }
      }
      // The turn ends in a callback of its own, so that microtasks queued by the last `afterEvent` run first.
      const endTurn = (): void => {
        isFirstEventOfTurn = true
        this.#setInEventLoopTurn(false)
        if (end === null) {
          this.#options.runInOneLoopTurn(turn)
          return
        }
        this.#isRunning = false
        if (typeof end === 'string') resolve(end)
        else reject(end.thrown)
      }
      const turn = [
        ...Array.from({ length: EVENTS_PER_EVENT_LOOP_TURN }, () => step),
        checkStopCondition,
        endTurn,
      ]
      this.#options.runInOneLoopTurn(turn)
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

export interface SimulatedEvent {
  readonly atMs: number
  /** Breaks ties between simultaneous events. It is random, so that different seeds explore different orders. */
  readonly priority: number
  readonly sequence: number
  readonly run: () => void
  /** True once the event has been dequeued or cancelled. */
  isDone: boolean
}

/** A binary heap of events by time, then priority, then the order in which they were added. */
export class EventQueue {
  readonly #heap: SimulatedEvent[] = []
  #cancelledCount = 0

  get size(): number {
    return this.#heap.length - this.#cancelledCount
  }

  add(event: SimulatedEvent): void {
    const heap = this.#heap
    let at = heap.length
    heap.push(event)
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!isBefore(event, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = event
  }

  cancel(event: SimulatedEvent): void {
    if (event.isDone) return
    event.isDone = true
    this.#cancelledCount++
    // Purge cancelled events in bulk: every request sets and cancels a timeout, and these would fill the heap.
    if (this.#cancelledCount > 1_024 && this.#cancelledCount > this.#heap.length / 2)
      this.#purgeCancelledEvents()
  }

  peek(): SimulatedEvent | null {
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (!first.isDone) return first
      this.#removeFirst()
      this.#cancelledCount--
    }
    return null
  }

  take(): SimulatedEvent | null {
    const first = this.peek()
    if (first === null) return null
    this.#removeFirst()
    first.isDone = true
    return first
  }

  #removeFirst(): void {
    const heap = this.#heap
    const last = heap.pop()!
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!isBefore(heap[child]!, last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
  }

  #purgeCancelledEvents(): void {
    const live = this.#heap.filter((event) => !event.isDone)
    this.#heap.length = 0
    this.#cancelledCount = 0
    for (const event of live) this.add(event)
  }
}

function isBefore(a: SimulatedEvent, b: SimulatedEvent): boolean {
  if (a.atMs !== b.atMs) return a.atMs < b.atMs
  return a.priority === b.priority ? a.sequence < b.sequence : a.priority < b.priority
}
