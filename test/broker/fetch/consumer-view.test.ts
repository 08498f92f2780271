import { describe, expect, it } from 'vitest'
import { toConsumerView } from '../../../src/broker/fetch/consumer-view.ts'
import { RefCountedResponseBuffer, readFetchedBatches } from '../../../src/client/consumer/consumer-batch.ts'
import { abortedInBatches } from '../../../src/core/log/aborted-transactions.ts'
import {
  producerIdOf,
  recordsCountOf,
  writeBaseOffsetAndEpoch,
} from '../../../src/formats/record/batch-format.ts'
import { buildMarker, emptyBatch } from '../../../src/formats/record/special-batches.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { cpu } from '../../io/storage/fixtures.ts'

const data = (producerId: number, value: string, baseSequence = 0): Uint8Array =>
  batchOf([record(value)], { producerId, producerEpoch: 0, baseSequence, isTransactional: true })
const marker = (producerId: number, commit: boolean): Uint8Array =>
  buildMarker({ producerId, producerEpoch: 0, commit, coordinatorEpoch: 0 }, 1, cpu)

/** Each batch takes one offset. */
function logOf(...batches: Uint8Array[]): Buffer {
  for (const [baseOffset, batch] of batches.entries())
    writeBaseOffsetAndEpoch(batch, 0, { baseOffset, leaderEpoch: 0 })
  return Buffer.concat(batches)
}

/** Validates the view as a consumer does. Returns the offset range and the record count of each batch. */
function rangesOf(view: readonly Uint8Array[]): number[][] {
  const fetched = { fetchOffset: 0, leaderEpoch: 0, frame: new RefCountedResponseBuffer(0), cpu }
  return readFetchedBatches(Buffer.concat(view), fetched).map((batch) => [
    batch.firstOffset,
    batch.nextOffset,
    recordsCountOf(batch.bytes, 0),
  ])
}

const aborted = [{ producerId: 1, firstOffset: 0, lastOffset: 1 }]

describe('toConsumerView', () => {
  it.each([true, false])(
    'a buffer that is lent: %s -> no aborted byte, and only a lent buffer is overwritten',
    (isLent) => {
      const stored = logOf(
        data(1, 'secret'),
        marker(1, false),
        data(1, 'a'.repeat(500)),
        data(1, 'b'),
        marker(1, true),
      )
      const before = Buffer.from(stored)
      const view = toConsumerView(
        { batches: [stored], aborted },
        { cpu, readBuffers: { isLent: () => isLent } as never },
      )
      expect(rangesOf(view)).toEqual([
        [0, 2, 0],
        [2, 3, 1],
        [3, 5, 1],
      ])
      expect(Buffer.concat(view).includes('secret')).toBe(false)
      expect([view[0]!.buffer === stored.buffer, stored.equals(before)]).toEqual([isLent, !isLent])
    },
  )

  it('nothing to hide -> no copy', () => {
    const batches = [logOf(data(2, 'a'), data(2, 'b'))]
    expect(toConsumerView({ batches, aborted }, { cpu })).toBe(batches)
  })

  it.each([
    [9, 9],
    [2 ** 31, 1],
  ])('hidden offsets follow up to %i -> the last batch ends at %i', (hiddenUntil, nextOffset) => {
    expect(rangesOf(toConsumerView({ batches: [logOf(data(2, 'a'))] }, { cpu, hiddenUntil }))).toEqual([
      [0, nextOffset, 1],
    ])
  })

  it("a group coordinator's batch, which has no sequence -> names no producer", () => {
    const view = toConsumerView({ batches: [logOf(data(2, 'a', -1))] }, { cpu })
    expect([rangesOf(view), producerIdOf(view[0]!, 0)]).toEqual([[[0, 1, 1]], -1])
  })
})

it('TX-16: compaction has emptied an aborted transaction and its marker -> it is not listed', () => {
  const emptied = (): Uint8Array =>
    emptyBatch({ baseOffset: 0, nextOffset: 1, leaderEpoch: 0 }, cpu, {
      producerId: 1,
      producerEpoch: 0,
      baseSequence: 0,
    })
  expect(abortedInBatches([logOf(emptied(), emptied(), data(1, 'a'), marker(1, true))], aborted)).toEqual([])
})
