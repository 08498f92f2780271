import { expect, it, onTestFinished } from 'vitest'
import { ClockExcludingEventLoopStalls } from '../../../src/cli/stories/stage.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

it('ClockExcludingEventLoopStalls: idle time counts, a stall does not', () => {
  const real = new ManualClock()
  const unstalled = real.monotonicMs.bind(real)
  const clock = new ClockExcludingEventLoopStalls(real)
  onTestFinished(() => clock.stop())
  real.advance(1_000)
  expect(clock.monotonicMs()).toBe(1_000)
  real.monotonicMs = () => unstalled() + 60_000
  expect(clock.monotonicMs()).toBe(1_050)
})
