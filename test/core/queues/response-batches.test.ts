import { describe, expect, it } from 'vitest'
import {
  type AcquireMode,
  ResponseBatches,
  toReadBatches,
} from '../../../src/core/queues/response-batches.ts'
import { compressBatch, decompressRecords } from '../../../src/formats/record/batch-compression.ts'
import { filterRecords } from '../../../src/formats/record/batch-filter.ts'
import { writeBaseOffsetAndEpoch } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { validateBatch } from '../../../src/formats/record/batch-validation.ts'
import {
  buildMarker,
  EMPTY_BATCH_OFFSETS_MAX,
  emptyBatch,
} from '../../../src/formats/record/special-batches.ts'
import { batchOf, cpu, record } from '../../formats/record/batches.ts'
import { offsetsOf, Queue } from './partitions.ts'

const recordsFrom = (baseOffset: number, count: number, header = {}) =>
  batchOf(
    Array.from({ length: count }, (_, i) => record(`value of record ${baseOffset + i}`)),
    { baseOffset, leaderEpoch: 0, ...header },
  )

function logOf(
  batches: readonly Uint8Array[],
  aborted: NonNullable<Parameters<typeof toReadBatches>[0]['aborted']> = [],
) {
  const opened: number[] = []
  const read = toReadBatches({ batches, aborted }, { cpu, onOpened: (bytes) => opened.push(bytes) })
  const fetch = (queue: Queue, mode: AcquireMode, maxRecords: number, maxBytes = 1e6) => {
    const batchAt = (offset: number) => read.find(({ lastOffset }) => offset <= lastOffset) ?? null
    const response = new ResponseBatches({ mode, maxBytes, mayExceed: true, batchAt })
    const acquired = offsetsOf(queue.acquire('a', maxRecords, response))
    const sent = response.build().flatMap((batch) => {
      validateBatch(batch, 0, { cpu, maxBytes: 1e7, origin: 'log' })
      return readRecords(batch, { cpu })
    })
    for (const { offset, value } of sent) expect(cpu.decodeUtf8(value!)).toBe(`value of record ${offset}`)
    return { acquired, sent: sent.map(({ offset }) => offset) }
  }
  return { fetch, opened }
}

describe.each(['none', 'gzip', 'lz4'] as const)('batches in %s', (compression) => {
  const compressed = (batch: Uint8Array) => compressBatch(batch, compression, cpu)
  const two = () => logOf([compressed(recordsFrom(0, 3)), compressed(recordsFrom(3, 3))])

  it.each([
    ['batch', 4, 1e6, [0, 1, 2, 3, 4, 5], [0, 1, 2, 3, 4, 5]],
    ['exact', 4, 1e6, [0, 1, 2, 3], [0, 1, 2, 3, 4, 5]],
    ['cut', 4, 1e6, [0, 1, 2, 3], [0, 1, 2, 3]],
    ['batch', 9, 1, [0, 1, 2], [0, 1, 2]],
    ['cut', 9, 1, [0], [0]],
    ['cut', 9, 110, [0, 1], [0, 1]],
  ] as const)(
    'Q-15: mode %s, %i records, %i bytes -> acquires %j and sends %j',
    (mode, maxRecords, maxBytes, acquired, sent) => {
      expect(two().fetch(new Queue(0), mode, maxRecords, maxBytes)).toEqual({ acquired, sent })
    },
  )

  it('Q-16: a large batch goes out one record at a time -> each response has that record, and the batch is opened once', () => {
    const { fetch, opened } = logOf([compressed(recordsFrom(0, 10_000))])
    const queue = new Queue(0)
    for (let offset = 0; offset < 100; offset++) expect(fetch(queue, 'cut', 1).sent).toEqual([offset])
    expect(opened).toHaveLength(1)
  })

  it.each(['exact', 'cut'] as const)(
    '%s: redeliveries and new records of one batch -> it is sent once',
    (mode) => {
      const [log, queue] = [two(), new Queue(0)]
      log.fetch(queue, mode, 2)
      queue.ack('a', 'release', 0)
      expect(log.fetch(queue, mode, 2)).toEqual({
        acquired: [0, 2],
        sent: mode === 'cut' ? [0, 2] : [0, 1, 2],
      })
    },
  )

  it.each(['batch', 'exact', 'cut'] as const)(
    'Q-13: %s, released records were compacted away -> only the rest is delivered',
    (mode) => {
      const batch = compressed(recordsFrom(0, 6))
      const queue = new Queue(6)
      queue.take('a', 6)
      queue.ack('a', 'release', 0, 5)
      const keeps = ({ offset }: { offset: number }) => [1, 2, 4].includes(offset)
      const compacted = filterRecords(batch, { cpu, decompressed: decompressRecords(batch, cpu), keeps })!
      expect(logOf([compacted]).fetch(queue, mode, 9)).toEqual({ acquired: [1, 2, 4], sent: [1, 2, 4] })
      expect(queue.core.summary).toMatchObject({ startOffset: 1, availableCount: 0, acquiredCount: 3 })
    },
  )
})

it('Q-13: an empty batch of 2^31-1 offsets -> passed in one step', () => {
  const nextOffset = EMPTY_BATCH_OFFSETS_MAX
  const log = logOf([
    emptyBatch({ baseOffset: 0, nextOffset, leaderEpoch: 0 }, cpu),
    recordsFrom(nextOffset, 1),
  ])
  expect(log.fetch(new Queue(0), 'batch', 9).acquired).toEqual([nextOffset])
})

it('Q-14: aborted records, and a log that ends in a marker -> none is delivered or becomes a letter, and nothing is left', () => {
  const producer = { producerId: 7, producerEpoch: 0 }
  const marker = buildMarker({ ...producer, commit: false, coordinatorEpoch: 0 }, 0, cpu)
  writeBaseOffsetAndEpoch(marker, 0, { baseOffset: 3, leaderEpoch: 0 })
  const batches = [
    recordsFrom(0, 2, { ...producer, baseSequence: 0, isTransactional: true }),
    recordsFrom(2, 1),
    marker,
  ]
  const queue = new Queue(0)
  const log = logOf(batches, [{ producerId: 7, firstOffset: 0, lastOffset: 3 }])
  expect(log.fetch(queue, 'batch', 9)).toEqual({ acquired: [2], sent: [2] })
  queue.ack('a', 'accept', 2)
  expect(queue.core.summary).toMatchObject({ startOffset: 4, endOffset: 4, archivingCount: 0 })
})
