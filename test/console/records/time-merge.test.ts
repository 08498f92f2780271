import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { BUFFER_MAX_BYTES, READ_MAX_BYTES } from '../../../console/records/logic/limits.ts'
import { type LogSource, PartitionCursor } from '../../../console/records/logic/partition-cursor.ts'
import { copyRecord, RowBuffer } from '../../../console/records/logic/row-buffer.ts'
import { TimeMerge } from '../../../console/records/logic/time-merge.ts'
import { type ConsumerRecord, VltavaError } from '../../../src/client/browser.ts'
import { sample } from './sample.ts'

const END = 1e9
const WHOLE = { partition: 0, start: 0, end: END }
const all = (): boolean => true
const offsetsOf = (records: readonly ConsumerRecord[]): number[] => records.map(({ offset }) => offset)
const logOf = (length: number): ConsumerRecord[] => Array.from({ length }, (_, offset) => sample({ offset }))

function sourceOf(log: readonly ConsumerRecord[], { fitting = END, start = 0 } = {}): LogSource {
  return {
    logStart: async () => start,
    read: async (partition, firstOffset, limit) => {
      if (firstOffset < start) throw new VltavaError('OFFSET_OUT_OF_RANGE')
      const records = log
        .filter((one) => one.partition === partition && one.offset >= firstOffset)
        .slice(0, Math.min(limit, fitting))
      return { records, nextOffset: (records.at(-1)?.offset ?? firstOffset - 1) + 1, highWatermark: END }
    },
  }
}

async function drain(
  merge: TimeMerge,
  onError: (error: unknown) => void = (error) => expect.fail(String(error)),
): Promise<ConsumerRecord[]> {
  const rows: ConsumerRecord[] = []
  for (let turn = 0; !merge.isDone && turn < 100_000; turn++) {
    const record = merge.take()
    if (record === null) await merge.advance().catch(onError)
    else rows.push(record)
  }
  expect(merge.unreadOffsets).toBe(0)
  return rows
}

describe.each([false, true])('merge by time, backward: %s', (isBackward) => {
  const directed = (records: readonly ConsumerRecord[]): number[] =>
    offsetsOf(isBackward ? records.toReversed() : records)

  it('gaps, short reads and failing reads -> each match once, in the order of time', async () => {
    const writes = fc.array(fc.tuple(fc.nat(8), fc.constantFrom(1, 1, 2, 100_000)), {
      maxLength: 300,
      size: 'max',
    })
    const property = fc.asyncProperty(
      writes,
      fc.integer({ min: 1, max: 40 }),
      fc.constantFrom(1, 3, 50),
      async (written, fitting, each) => {
        let [offset, reads] = [0, 0]
        const log = written.map(([partition, gap], timestampMs) => {
          offset += gap
          return sample({ partition, offset, timestampMs })
        })
        const sound = sourceOf(log, { fitting })
        const source: LogSource = {
          ...sound,
          read: (...args) => (++reads % 97 === 5 ? Promise.reject('lost') : sound.read(...args)),
        }
        const filter = ({ timestampMs }: ConsumerRecord): boolean => timestampMs % each === 0
        const merge = new TimeMerge(
          Array.from({ length: 9 }, (_, partition) => ({ ...WHOLE, partition })),
          { source, filter, isBackward },
        )
        expect(offsetsOf(await drain(merge, (error) => expect(error).toBe('lost')))).toEqual(
          directed(log.filter(filter)),
        )
      },
    )
    await fc.assert(property, { seed: 1, numRuns: 40 })
  })

  it('retention passes the search, and records follow its end -> the records between', async () => {
    const log = logOf(500)
    const merge = new TimeMerge([{ ...WHOLE, end: 450 }], {
      source: sourceOf(log, { start: 100 }),
      filter: all,
      isBackward,
    })
    expect(offsetsOf(await drain(merge))).toEqual(directed(log.slice(100, 450)))
  })

  it('a log that has lost its end -> an error, not a silent gap', async () => {
    const merge = new TimeMerge([{ ...WHOLE, end: END + 1 }], {
      source: sourceOf([]),
      filter: all,
      isBackward,
    })
    await expect(merge.advance()).rejects.toThrow('now ends at offset')
  })

  it('more matches than a cursor may hold -> it reads the rest again', async () => {
    const log = logOf(6)
    const cursor = new PartitionCursor(
      { ...WHOLE, end: 6 },
      { source: sourceOf(log), filter: all, isBackward, firstStep: 6, heldMaxBytes: 200 },
    )
    for (const at of [0, 2, 4]) {
      await cursor.advance()
      expect(offsetsOf([cursor.take(), cursor.take()])).toEqual(directed(log).slice(at, at + 2))
      expect(cursor.hasMatch).toBe(false)
    }
  })
})

describe('held rows', () => {
  it.each([
    [1, 1_000],
    [BUFFER_MAX_BYTES / 4, 3],
    [BUFFER_MAX_BYTES, 1],
  ])('values of %d bytes -> the last %d', (bytes, kept) => {
    const held = new RowBuffer()
    const value = new Uint8Array(bytes)
    for (const record of logOf(1_500)) held.add({ ...record, value })
    expect([held.added, offsetsOf(held.rows)]).toEqual([1_500, offsetsOf(logOf(1_500).slice(-kept))])
  })

  it('a record of a large message -> keeps only its own bytes', () => {
    const view = new Uint8Array(1_000).subarray(0, 2)
    const { key, value, headers } = copyRecord(
      sample({ key: view, value: view, headers: [{ key: 'h', value: view }] }),
    )
    expect([key, value, headers[0]!.value].map((bytes) => bytes!.buffer.byteLength)).toEqual([2, 2, 2])
  })
})

describe('a search backward', () => {
  it('records that fill a read by their bytes -> few are read twice', async () => {
    const value = new Uint8Array(READ_MAX_BYTES / 100)
    const sound = sourceOf(
      logOf(5_000).map((record) => ({ ...record, value })),
      { fitting: 100 },
    )
    let fetched = 0
    const read: LogSource['read'] = async (...args) => {
      const page = await sound.read(...args)
      fetched += page.records.length
      return page
    }
    await drain(
      new TimeMerge([{ ...WHOLE, end: 5_000 }], {
        source: { ...sound, read },
        filter: () => false,
        isBackward: true,
      }),
    )
    expect(fetched).toBeLessThan(5_500)
  })
})
