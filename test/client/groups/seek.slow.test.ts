import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { offsetsOf, staged, work } from './stage.ts'

describe('GroupConsumer: seek with concurrency', () => {
  it.each([1, 4])(
    'concurrency %i, a seek past a record in its backoff -> its key and the commit go on',
    (concurrency) =>
      staged({}, async (stage, sim) => {
        await stage.fill(['a', 'b', 'a'])
        const consumer = stage.member({
          onStalled: ({ record }) => consumer.seek(record!, record!.offset + 1),
        })
        const retry = { backoffMs: 3_600_000 }
        const { done } = work(consumer, ({ offset }) => offset === 0 && Promise.reject(new Error('no')), {
          concurrency,
          retry,
        })
        await sim.until(() => stage.committed['orders/0'] === 3)
        expect(new Set(offsetsOf(done))).toEqual(new Set([1, 2]))
      })(),
  )

  it(
    'a seek to the results of endOffsets -> skips the records that no handler has received',
    staged({}, async (stage, sim) => {
      await stage.fill(Array.from({ length: 50 }, () => 'k'))
      const gate = deferred<void>()
      const { consumer, done } = work(stage.member(), () => gate.promise, { concurrency: 4 })
      await sim.sleep(2_000)
      for (const end of await consumer.endOffsets()) consumer.seek(end, end.offset)
      gate.resolve()
      await sim.until(() => stage.committed['orders/0'] === 50)
      expect(offsetsOf(done)).toEqual([0])
    }),
  )
})
