import { describe, expect, it } from 'vitest'
import { buildTombstones } from '../../../src/core/timers/stored-timer.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { cpu } from './timer-batches.ts'
import { checkRandomRecords, keyOf, newIndex, TARGETS } from './timer-index-fixtures.ts'

describe('TimerIndex', () => {
  it.each([1])(
    'seed %i: plain and transactional records of few ids -> the last committed one counts, and a later open one holds it',
    checkRandomRecords,
  )

  it("knows the broker's open transactions, and does not count them against the clients' limit", () => {
    const index = newIndex()
    index.addBatch(
      buildTombstones([keyOf(TARGETS[0]!, 'a')], 0, cpu, { producerId: 4, producerEpoch: 0, number: 12 }),
    )
    expect([index.openPublishers, index.uncommittedCount]).toEqual([[12], 0])
    index.addMarker({ producerId: 4, commit: false })
    expect([index.openPublishers, index.sizeBytes]).toEqual([[], 0])
  })

  it('a record of a later format -> refuses to load, instead of losing the timer', () => {
    const builder = new BatchBuilder({ cpu, maxBytes: 1_000 })
    builder.tryAppend({ key: keyOf(TARGETS[0]!, 'a'), value: new Uint8Array(20).fill(3), timestampMs: 0 })
    expect(() => newIndex().addBatch(builder.build())).toThrow('a format that this release cannot read')
  })
})
