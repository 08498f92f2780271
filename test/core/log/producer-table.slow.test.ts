import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { type ProducerEntry, ProducerTable } from '../../../src/core/log/producer-table.ts'

const EXTREMES = [0, 1, 63, 64, 2 ** 31 - 1, 2 ** 31, 2 ** 40, Number.MAX_SAFE_INTEGER]

describe('producer table', () => {
  it.each([1, 2, 3, 4, 5])(
    'random changes, seed %i -> the same entries in the same order as a Map',
    (seed) => {
      const random = seededRandom(seed)
      const value = () => EXTREMES[random.below(EXTREMES.length)]!
      const table = new ProducerTable()
      const model = new Map<number, ProducerEntry>()
      for (let step = 0; step < 3_000; step++) {
        const producerId = random.below(4) * 2 ** 50 + random.below(10 * seed ** 2)
        expect(table.get(producerId)).toEqual(model.get(producerId))
        const batches = Array.from({ length: random.below(6) }, () => ({
          baseSequence: value(),
          count: Math.max(1, value()),
          logAppendTimeMs: random.below(2) === 0 ? value() : undefined,
          baseOffset: value(),
          leaderEpoch: value(),
        }))
        const entry = {
          epoch: value(),
          nextSequence: value(),
          seenAtMs: -1 - step,
          maxTimestampMs: value(),
          batches,
        }
        table.set(producerId, entry)
        model.delete(producerId)
        model.set(producerId, entry)
        if (random.below(200) !== 0) continue
        const copy = table.copy()
        const before = [...model]
        const removed = new Set([...model.keys()].slice(0, random.below(model.size + 1)))
        table.removeOldest((id) => removed.has(id))
        for (const id of removed) model.delete(id)
        expect([[...table], table.size, [...copy]]).toEqual([[...model], model.size, before])
      }
      table.removeOldest(() => true)
      expect([table.size, table.sizeBytes]).toEqual([0, 0])
    },
  )

  it('producers with one batch each -> less than 50 bytes for each', () => {
    const table = new ProducerTable()
    let worstBytes = 0
    for (let i = 0; i < 20_000; i++) {
      const batches = [{ baseSequence: 0, count: 1, baseOffset: 5_000_000 + i, leaderEpoch: 3 }]
      table.set(2 ** 30 + i, {
        epoch: 47,
        nextSequence: 1,
        seenAtMs: 86_400_000,
        maxTimestampMs: 1.8e12,
        batches,
      })
      if (i >= 100) worstBytes = Math.max(worstBytes, table.sizeBytes / table.size)
    }
    expect(worstBytes).toBeLessThan(50)
  })
})
