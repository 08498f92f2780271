import { deferred } from '../../src/base/async/promises.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { type ClockHarness, clockContract, untilSettled } from './clock-contract.ts'

clockContract('node', () => ({ clock: createNodeClock(), until: untilSettled }))

clockContract('manual', (): ClockHarness => {
  const clock = new ManualClock({ monotonicMs: 0.75 })
  return {
    clock,
    async until(promise) {
      let isSettled = false
      const settled = deferred<void>()
      promise.then(
        () => {
          isSettled = true
          settled.resolve()
        },
        (error: unknown) => settled.reject(error),
      )
      while (!isSettled) {
        clock.advance(0.5)
        await Promise.resolve()
      }
      await settled.promise
    },
  }
})
