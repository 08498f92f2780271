import { describe, expect, it } from 'vitest'
import { newKernel } from './kernels.ts'

describe('SimulationKernel run', () => {
  it('events with the least progress of time: as many -> no assertion', async () => {
    const kernel = newKernel()
    let left = 250_000
    const again = (): void => {
      if (--left > 0) kernel.schedule(kernel.nowMs + 0.001, again)
    }
    kernel.schedule(0, again)
    expect(await kernel.run({ untilMs: 1_000 })).toBe('idle')
    expect(kernel.executedEventCount).toBe(250_000)
  })
})
