import { onTestFinished } from 'vitest'
import { ClockExcludingEventLoopStalls } from '../../src/cli/stories/stage.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { createWebClock } from '../../src/io/platform/web/web-platform.ts'
import { clockContract, untilSettled } from './clock-contract.ts'

clockContract('attended', () => {
  const clock = new ClockExcludingEventLoopStalls(createNodeClock())
  onTestFinished(() => clock.stop())
  return { clock, until: untilSettled }
})

clockContract('web', () => ({ clock: createWebClock(), until: untilSettled }))
