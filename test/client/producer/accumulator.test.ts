import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import type { OnSettled } from '../../../src/client/common/records.ts'
import {
  Accumulator,
  type PartitionQueue,
  type PendingRecord,
  TopicQueue,
} from '../../../src/client/producer/accumulator.ts'
import type { ProducerContext } from '../../../src/client/producer/producer-context.ts'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import { recordSizeBytes } from '../../../src/formats/record/batch-builder.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { VltavaError } from '../../../src/model/errors.ts'

const cpu = createNodeCpu(null)
const LOST = new VltavaError('CONNECTION_LOST')
const random = seededRandom(1)

function newAccumulator(given: ProducerOptions = {}): Accumulator {
  const options = {
    compression: 'none',
    batchBytes: 512,
    bufferBytes: 100_000,
    lingerMs: 0,
    deliveryTimeoutMs: 10_000,
    ...given,
  }
  return new Accumulator({ environment: { cpu, random }, options } as ProducerContext)
}

function taken(value: string, enqueuedAtMs = 0, onSettled: OnSettled = () => {}): PendingRecord {
  const record = { key: null, value: cpu.encodeUtf8(value), timestampMs: enqueuedAtMs }
  return { record, recordBytes: recordSizeBytes(record), partition: null, enqueuedAtMs, onSettled }
}

function newQueue(partition = 0): PartitionQueue {
  const topic = new TopicQueue('orders')
  const view = {
    ...{
      name: 'orders',
      topicId: 'topic00000000000000001',
      partitions: [],
      available: [],
      configs: new Map(),
      allConfigs: new Map(),
    },
    ...{ maxMessageBytes: 10_000, isCompacted: false, metadataOffset: 1, refreshedAtMs: 0 },
  }
  topic.setView(view, 10_000)
  return topic.queue(partition)
}

const valuesOf = (bytes: Uint8Array): readonly string[] =>
  readRecords(bytes, { cpu }).map(({ value }) => cpu.decodeUtf8(value!))

describe('accumulator', () => {
  it('append: fills a batch, then the next', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    for (let i = 0; i < 12; i++) accumulator.append(queue, taken(`${i}`.padEnd(80)))
    expect(queue.batches.map(({ recordsCount }) => recordsCount)).toEqual([5, 5, 2])
    expect(queue.batches.every(({ sizeBytes }) => sizeBytes <= 512)).toBe(true)
    expect([accumulator.bufferedRecords, accumulator.bufferedBytes]).toEqual([12, queue.bufferedBytes])
  })

  it('append: a record larger than a batch goes alone; one that is too large changes nothing', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    accumulator.append(queue, taken('small'))
    accumulator.append(queue, taken('x'.repeat(5_000)))
    const before = [accumulator.bufferedBytes, accumulator.bufferedRecords]
    expect(() => accumulator.append(queue, taken('y'.repeat(10_000)))).toThrowError(
      expect.objectContaining({ code: 'RECORD_TOO_LARGE' }),
    )
    accumulator.append(queue, taken('small again'))
    expect(queue.batches.map(({ recordsCount }) => recordsCount)).toEqual([1, 1, 1])
    expect(accumulator.bufferedBytes).toBeGreaterThan(before[0]!)
  })

  it('append: a record that is too large leaves the open batch open', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    accumulator.append(queue, taken('a'))
    expect(() => accumulator.append(queue, taken('y'.repeat(10_000)))).toThrowError(VltavaError)
    accumulator.append(queue, taken('b'))
    expect(queue.batches.map(({ recordsCount }) => recordsCount)).toEqual([2])
  })

  it('append: a batch takes records for a twentieth of the delivery timeout, no longer', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    for (const atMs of [0, 500, 501, 900, 1_002]) accumulator.append(queue, taken('v', atMs))
    expect(queue.batches.map(({ recordsCount, deadlineMs }) => [recordsCount, deadlineMs])).toEqual([
      [2, 10_000],
      [2, 10_501],
      [1, 11_002],
    ])
  })

  it('take: one batch without numbers at a time, sealed, with the same bytes each time', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    accumulator.append(queue, taken('a'))
    const attempt = accumulator.startAttempt(queue, 4)
    const { batch } = attempt
    expect([queue.attempts.length, queue.retryState.lastAttemptEpoch, accumulator.inFlightRecords]).toEqual([
      1, 4, 1,
    ])
    expect([accumulator.sendableQueues.has(queue), accumulator.nonEmptyQueues.has(queue)]).toEqual([
      false,
      true,
    ])
    accumulator.append(queue, taken('b'))
    expect(() => accumulator.startAttempt(queue, 4)).toThrowError(/only a pending queue/)
    const bytes = batch.sealAndEncode()
    expect([accumulator.endAttempt(attempt, LOST), accumulator.endAttempt(attempt, LOST)]).toEqual([
      true,
      false,
    ])
    accumulator.reenqueue(queue, 70)
    expect([queue.attempts.length, accumulator.nextSendAtMs(queue), accumulator.inFlightRecords]).toEqual([
      0, 70, 0,
    ])
    expect(accumulator.startAttempt(queue, 5).batch).toBe(batch)
    expect([batch.sealAndEncode() === bytes, batch.history.attempts]).toEqual([true, 2])
    expect(valuesOf(bytes)).toEqual(['a'])
  })

  it.each([
    [1, true],
    [2, false],
  ])(
    'recycle: acknowledged after %i attempts -> the next batch gets its buffer: %s',
    (attempts, isReused) => {
      const accumulator = newAccumulator()
      const queue = newQueue()
      for (const value of 'abc') accumulator.append(queue, taken(value.repeat(400)))
      accumulator.removeFirstBatch(queue)
      const batch = queue.batches[0]!
      for (let i = 0; i < attempts; i++) batch.history.attemptStarted()
      const { buffer } = batch.sealAndEncode()
      accumulator.recycleBuffer(batch)
      accumulator.removeFirstBatch(queue)
      accumulator.append(queue, taken('d'.repeat(300)))
      const bytes = queue.batches[1]!.sealAndEncode()
      expect([bytes.buffer === buffer, valuesOf(bytes)]).toEqual([isReused, ['d'.repeat(300)]])
    },
  )

  it('remove: gives the room back and lets the next batch go', () => {
    const accumulator = newAccumulator()
    const queue = newQueue()
    accumulator.append(queue, taken('a'))
    accumulator.startAttempt(queue, 0)
    accumulator.append(queue, taken('b'))
    accumulator.removeFirstBatch(queue)
    expect([
      accumulator.bufferedRecords,
      accumulator.sendableQueues.has(queue),
      queue.attempts.length,
    ]).toEqual([1, true, 0])
    accumulator.removeFirstBatch(queue)
    expect([accumulator.bufferedRecords, accumulator.bufferedBytes, queue.bufferedBytes]).toEqual([0, 0, 0])
    expect([accumulator.sendableQueues.size, accumulator.nonEmptyQueues.size]).toEqual([0, 0])
  })

  it.each([
    ['alone', [] as string[], 25],
    ['with a full batch', ['x'.repeat(300), 'y'.repeat(300)], 0],
  ])('dueMs: lingers %s -> %s ms', (_name, values, dueMs) => {
    const accumulator = newAccumulator({ lingerMs: 20 })
    const queue = newQueue()
    accumulator.append(queue, taken('first', 5))
    for (const value of values) accumulator.append(queue, taken(value, 5))
    expect(accumulator.nextSendAtMs(queue)).toBe(dueMs)
  })

  it('dueMs: what is sealed, or tried before, does not linger', () => {
    const accumulator = newAccumulator({ lingerMs: 20 })
    const queue = newQueue()
    accumulator.append(queue, taken('a', 5))
    queue.batches[0]!.isSealed = true
    expect(accumulator.nextSendAtMs(queue)).toBe(0)
    accumulator.reenqueue(queue, 9)
    expect(accumulator.nextSendAtMs(queue)).toBe(9)
  })

  it('expired: the queues whose first batch is too old, once their time has come', () => {
    const accumulator = newAccumulator()
    const [a, b] = [newQueue(0), newQueue(1)]
    accumulator.append(a, taken('a', 0))
    accumulator.append(b, taken('b', 100))
    expect([accumulator.nextDeliveryDeadlineMs, accumulator.queuesWithExpiredBatches(9_999)]).toEqual([
      10_000,
      [],
    ])
    expect(accumulator.queuesWithExpiredBatches(10_000)).toEqual([a])
    accumulator.removeFirstBatch(a)
    expect(accumulator.queuesWithExpiredBatches(10_100)).toEqual([b])
    accumulator.removeFirstBatch(b)
    expect([accumulator.queuesWithExpiredBatches(20_000), accumulator.nextDeliveryDeadlineMs]).toEqual([
      [],
      Number.POSITIVE_INFINITY,
    ])
  })

  it('reserve: counts like a record, without a batch', () => {
    const accumulator = newAccumulator({ bufferBytes: 1_000 })
    accumulator.reserve(900)
    expect([accumulator.hasCapacity(100), accumulator.hasCapacity(101), accumulator.bufferedRecords]).toEqual(
      [true, false, 1],
    )
    accumulator.unreserve(900)
    expect([accumulator.hasCapacity(1_000), accumulator.bufferedRecords]).toEqual([true, 0])
  })

  it('any sequence of steps: order kept, each record settled once with its offset, and the counts agree', () => {
    const step = fc.oneof(
      {
        weight: 5,
        arbitrary: fc.record({ kind: fc.constant('append'), queue: fc.nat(1), size: fc.nat(300) }),
      },
      {
        weight: 2,
        arbitrary: fc.record({ kind: fc.constantFrom('take', 'back', 'ok', 'fail'), queue: fc.nat(1) }),
      },
    )
    fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const accumulator = newAccumulator()
        const queues = [newQueue(0), newQueue(1)]
        const logs: string[][] = [[], []]
        const results = new Map<string, unknown[]>()
        let made = 0
        const settle = (queue: PartitionQueue, isGood: boolean): void => {
          const log = logs[queue.partition]!
          const batch = accumulator.removeFirstBatch(queue)
          if (isGood) {
            batch.succeed({ offset: log.length, leaderEpoch: 0 })
            log.push(...valuesOf(batch.sealAndEncode()))
          } else {
            batch.fail(new VltavaError('CLOSED'))
          }
        }
        for (const { kind, queue: index, ...rest } of steps) {
          const queue = queues[index]!
          if (kind === 'append') {
            const value = `${made++}:`.padEnd((rest as { size: number }).size)
            results.set(value, [])
            const onSettled: OnSettled = (error, receipt) => {
              results.get(value)!.push(error?.code ?? [receipt!.partition, receipt!.offset])
            }
            accumulator.append(queue, taken(value, 0, onSettled))
          } else if (kind === 'take' && queue.attempts.length === 0 && queue.batches.length > 0) {
            accumulator.startAttempt(queue, 0)
          } else if (kind === 'back' && queue.attempts.length !== 0) {
            accumulator.endAttempt(queue.attempts[0]!, LOST)
            accumulator.reenqueue(queue, 1)
          } else if ((kind === 'ok' || kind === 'fail') && queue.attempts.length !== 0) {
            settle(queue, kind === 'ok')
          }
          const waiting = queues.flatMap(({ batches }) => batches)
          expect(accumulator.bufferedRecords).toBe(
            waiting.reduce((sum, batch) => sum + batch.recordsCount, 0),
          )
          expect(accumulator.bufferedBytes).toBe(waiting.reduce((sum, batch) => sum + batch.bufferedBytes, 0))
          expect([...accumulator.nonEmptyQueues]).toEqual(
            expect.arrayContaining(queues.filter((q) => q.batches.length > 0)),
          )
          for (const q of queues) {
            expect(accumulator.sendableQueues.has(q)).toBe(q.batches.length > 0 && q.attempts.length === 0)
          }
        }
        for (const queue of queues) {
          while (queue.batches.length > 0) {
            if (queue.attempts.length === 0) accumulator.startAttempt(queue, 0)
            settle(queue, true)
          }
        }
        for (const [partition, log] of logs.entries()) {
          const numbers = log.map((value) => Number.parseInt(value, 10))
          expect(numbers).toEqual(numbers.toSorted((a, b) => a - b))
          for (const [offset, value] of log.entries())
            expect(results.get(value)).toEqual([[partition, offset]])
        }
        for (const told of results.values()) expect(told.length).toBe(1)
        expect([accumulator.bufferedBytes, accumulator.bufferedRecords, accumulator.inFlightRecords]).toEqual(
          [0, 0, 0],
        )
      }),
      { seed: 5, numRuns: 150 },
    )
  })
})
