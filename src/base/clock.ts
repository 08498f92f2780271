// All time and timers come from this interface, so that the simulator can substitute virtual time.
import { assert } from './assert.ts'

/** A pending timer. Cancelling one that has fired or was cancelled does nothing. */
export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds from an arbitrary start; never goes backwards. Use it for every deadline and interval. */
  monotonicMs(): number
  /** Milliseconds since the Unix epoch; may jump either way. Use it for record timestamps and messages only. */
  wallMs(): number
  /** Calls back once, not earlier than `delayMs` from now. The delay is clamped to 0..2^31-1. */
  setTimer(delayMs: number, callback: () => void): Timer
  /** Calls back once after pending I/O events are handled. */
  afterPendingIo(callback: () => void): Timer
}

/** The longest delay that setTimeout supports, about 24.8 days. */
export const TIMER_DELAY_MAX_MS = 2 ** 31 - 1

export function clampTimerDelayMs(delayMs: number): number {
  // Node treats NaN as 1 ms, which would turn a miscalculation into a busy loop.
  assert(!Number.isNaN(delayMs), 'the delay of a timer is not a number')
  return Math.min(Math.max(0, delayMs), TIMER_DELAY_MAX_MS)
}
