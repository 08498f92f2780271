import { expect, it, onTestFinished } from 'vitest'
import { StallFreeClock } from '../../../src/cli/stories/stall-free-clock.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

it('StallFreeClock: idle time counts, a stall does not', () => {
  const real = new ManualClock()
  const unstalled = real.monotonicMs.bind(real)
  const clock = new StallFreeClock(real)
  onTestFinished(() => clock.stop())
  real.advance(1_000)
  expect(clock.monotonicMs()).toBe(1_000)
  real.monotonicMs = () => unstalled() + 60_000
  expect(clock.monotonicMs()).toBe(1_050)
})
