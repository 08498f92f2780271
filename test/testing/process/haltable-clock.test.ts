import { describe, expect, it } from 'vitest'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { HaltableClock } from '../../../src/testing/process/memory-process.ts'
import { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import { clockContract } from '../../contracts/clock-contract.ts'
import { newKernel } from '../simulation/kernels.ts'

clockContract('haltable, simulated', () => {
  const kernel = newKernel()
  return {
    clock: new HaltableClock(new SimulatedClock({ kernel })),
    async until(promise) {
      let isSettled = false
      const settle = (): void => {
        isSettled = true
      }
      promise.then(settle, settle)
      await kernel.run({ untilMs: kernel.nowMs + 1e6, afterEvent: () => isSettled })
      await promise
    },
  }
})

describe('HaltableClock', () => {
  it('halted: runs no callback, leaves no timer behind, and takes none', () => {
    const manual = new ManualClock()
    const clock = new HaltableClock(manual)
    const calls: string[] = []
    clock.setTimer(5, () => calls.push('before'))
    clock.setTimer(10, () => calls.push('timer'))
    clock.afterPendingIo(() => calls.push('io'))
    manual.advance(5)
    clock.halt()
    expect(manual.pendingTimers).toBe(0)
    clock.setTimer(0, () => calls.push('late'))
    clock.afterPendingIo(() => calls.push('late')).cancel()
    expect(manual.pendingTimers).toBe(0)
    manual.advance(100)
    expect(calls).toEqual(['io', 'before'])
    expect(clock.monotonicMs()).toBe(105)
  })
})

describe('HaltableClock pendingTimers', () => {
  it('SIM-14: timers set, called and cancelled -> counts those that wait', () => {
    const manual = new ManualClock()
    const clock = new HaltableClock(manual)
    expect(clock.pendingTimers).toBe(0)
    const first = clock.setTimer(10, () => {})
    clock.setTimer(20, () => {})
    const io = clock.afterPendingIo(() => {})
    expect(clock.pendingTimers).toBe(3)
    io.cancel()
    expect(clock.pendingTimers).toBe(2)
    manual.advance(15)
    expect(clock.pendingTimers).toBe(1)
    first.cancel()
    first.cancel()
    expect(clock.pendingTimers).toBe(1)
    manual.advance(15)
    expect(clock.pendingTimers).toBe(0)
  })

  it('SIM-14: a timer that sets itself anew -> still waits', () => {
    const manual = new ManualClock()
    const clock = new HaltableClock(manual)
    const again = (): void => void clock.setTimer(10, again)
    again()
    for (let i = 0; i < 5; i++) {
      manual.advance(10)
      expect(clock.pendingTimers).toBe(1)
    }
  })

  it('SIM-14: others use the clock behind it -> not counted; the time is the same', () => {
    const manual = new ManualClock({ monotonicMs: 12, wallMs: 34 })
    const clock = new HaltableClock(manual)
    manual.setTimer(10, () => {})
    expect([clock.pendingTimers, clock.monotonicMs(), clock.wallMs()]).toEqual([0, 12, 34])
  })
})
