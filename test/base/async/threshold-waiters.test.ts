import { describe, expect, it } from 'vitest'
import { ThresholdWaiters } from '../../../src/base/async/waiting.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

describe('ThresholdWaiters', () => {
  it.each([
    ['close', 0],
    ['wakeAll', 1],
  ] as const)('%s ends the waits, and a later wait leaves %i timers', async (method, timers) => {
    const clock = new ManualClock()
    const waiters = new ThresholdWaiters(clock)
    const earlier = waiters.waitUntilReached(1, 1_000)
    waiters[method]()
    await earlier
    const later = waiters.waitUntilReached(1, 1_000)
    expect(clock.pendingTimers).toBe(timers)
    clock.advance(1_000)
    await later
  })
})
