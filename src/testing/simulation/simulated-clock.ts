import { type Clock, clampTimerDelayMs, type Timer } from '../../base/clock.ts'
import type { SimulatedEvent, SimulationKernel } from './simulation-kernel.ts'

const WALL_START_MS = Date.UTC(2026, 0, 1)

export interface SimulatedClockOptions {
  /** The event queue of the whole simulation. It has the global virtual time, and runs the events in the order of their times. */
  readonly kernel: SimulationKernel
  /** Clock drift: 1.05 runs 5 % fast. Default 1. */
  readonly rate?: number
  /** How far the wall clock initially runs ahead of simulation time. Default 0. */
  readonly wallAheadMs?: number
  /** Called before each timer callback. The process can change state only inside such a callback. */
  readonly onCall?: () => void
}

interface DeferredCall {
  readonly call: () => void
  readonly order: 'random' | 'last'
}

/**
 * The clock of a simulated process. Every call into the process goes through its clock, so pausing the clock pauses the process
 * and halting it kills the process.
 */
export class SimulatedClock implements Clock {
  readonly #kernel: SimulationKernel
  readonly #driftRate: number
  readonly #beforeTimerCallback: (() => void) | undefined
  #wallClockOffsetMs: number
  #state: 'running' | 'paused' | 'halted' = 'running'
  #callsDeferredByPause: DeferredCall[] = []
  readonly #pendingEvents = new Set<SimulatedEvent>()

  constructor(options: SimulatedClockOptions) {
    this.#kernel = options.kernel
    this.#driftRate = options.rate ?? 1
    this.#beforeTimerCallback = options.onCall
    this.#wallClockOffsetMs = options.wallAheadMs ?? 0
  }

  get isHalted(): boolean {
    return this.#state === 'halted'
  }

  get isPaused(): boolean {
    return this.#state === 'paused'
  }

  monotonicMs(): number {
    return this.#kernel.nowMs * this.#driftRate
  }

  wallMs(): number {
    return Math.floor(WALL_START_MS + this.#kernel.nowMs * this.#driftRate + this.#wallClockOffsetMs)
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    return this.#schedule(
      this.#toKernelTime(this.monotonicMs() + clampTimerDelayMs(delayMs)),
      callback,
      'random',
    )
  }

  afterPendingIo(callback: () => void): Timer {
    return this.#schedule(this.#kernel.nowMs, callback, 'last')
  }

  /** Moves the wall clock forward, or back with a negative number. Timers are not affected. */
  jumpWall(ms: number): void {
    this.#wallClockOffsetMs += ms
  }

  /** Like SIGSTOP. Callbacks that become due are deferred until `resume`. */
  pause(): void {
    if (this.#state === 'running') this.#state = 'paused'
  }

  /** Like SIGCONT. Deferred callbacks run now, in random order. */
  resume(): void {
    if (this.#state !== 'paused') return
    this.#state = 'running'
    const held = this.#callsDeferredByPause
    this.#callsDeferredByPause = []
    for (const { call, order } of held) this.#kernel.schedule(this.#kernel.nowMs, call, order)
  }

  /** Like SIGKILL. No callback runs afterwards. */
  halt(): void {
    this.#state = 'halted'
    this.#callsDeferredByPause = []
    for (const event of this.#pendingEvents) this.#kernel.cancel(event)
    this.#pendingEvents.clear()
  }

  /** Converts this drifting clock's time to global simulation time, rounding up so that no timer fires early. */
  #toKernelTime(monotonicMs: number): number {
    let atMs = monotonicMs / this.#driftRate
    while (atMs * this.#driftRate < monotonicMs) atMs += atMs * Number.EPSILON
    return atMs
  }

  #schedule(atMs: number, callback: () => void, order: 'random' | 'last'): Timer {
    if (this.#state === 'halted') return NOOP_TIMER
    let isCancelled = false
    const call = (): void => {
      this.#pendingEvents.delete(event)
      if (isCancelled || this.#state === 'halted') return
      if (this.#state === 'paused') {
        this.#callsDeferredByPause.push({ call, order })
        return
      }
      this.#beforeTimerCallback?.()
      callback()
    }
    const event: SimulatedEvent = this.#kernel.schedule(atMs, call, order)
    this.#pendingEvents.add(event)
    return {
      cancel: () => {
        isCancelled = true
        this.#pendingEvents.delete(event)
        this.#kernel.cancel(event)
      },
    }
  }
}

const NOOP_TIMER: Timer = { cancel() {} }
