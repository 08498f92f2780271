import { describe, expect, it } from 'vitest'
import { never } from '../../support/promises.ts'
import { staged } from './stage.ts'

describe('GroupConsumer: positions', () => {
  it(
    'TXN-12: a crash in the body of a loop -> that record comes again, and none before it',
    staged({}, async (stage, sim) => {
      await stage.fill(5)
      const worker = sim.process('worker', async (own) => {
        for await (const { offset } of own.client().consumer(stage.options())) if (offset === 3) await never()
      })
      await sim.sleep(3_000)
      worker.crash()
      expect(await stage.resumesAt()).toEqual([3])
    }),
  )
})
