import { describe, expect, it } from 'vitest'
import type { LogSegment } from '../../../../src/io/storage/segment/segment.ts'
import { OffsetIndex, TimeIndex } from '../../../../src/io/storage/segment/segment-indexes.ts'
import { readFromSegment } from '../../../../src/io/storage/segment/segment-reader.ts'
import { baseOffsetsOf, batchOf, cpu, joined, openTestLog, stamped } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

describe('LogSegment', () => {
  it('an implementation without a file -> the segment reader serves it', async () => {
    const bytes = joined([10, 11, 12].map((offset) => stamped({ text: 'a', offset, leaderEpoch: 1 })))
    const read = async (target: Uint8Array, position: number): Promise<number> => {
      const part = bytes.subarray(position, position + target.length)
      target.set(part)
      return part.length
    }
    const identity = { baseOffset: 10, path: 'bucket/object' }
    const indexes = {
      offsetIndex: new OffsetIndex(10),
      timeIndex: new TimeIndex(10),
      dropOffsetIndex: async () => {},
    }
    const view = { ...identity, ...indexes, handle: { read }, sizeBytes: bytes.length, maxTimestampMs: 1_000 }
    const segment: LogSegment = {
      ...identity,
      endOffset: 13,
      isActive: false,
      activeView: null,
      timestampBoundMs: 1_000,
      lowerTimestampBound: () => {},
      use: (work) => work(view),
    }
    const batches = await readFromSegment(segment, {
      range: { offset: 11, endOffset: 13, maxBytes: 1_000, atLeastOneBatch: true },
      segmentEndOffset: 13,
      validation: { cpu, epochs: null },
      startAfterCorruption: null,
      allocate: (sizeBytes) => new Uint8Array(sizeBytes),
    })
    expect(baseOffsetsOf(batches)).toEqual([11, 12])
  })
})

describe('localLogStartOffset', () => {
  it('the log start moves inside a segment, to a segment and beyond the log -> never below the log start', async () => {
    const { log } = await openTestLog(memoryDisk(), { settings: { segmentBytes: 150 } })
    for (let i = 0; i < 5; i++) await log.appendAsLeader(batchOf({ text: 'a' }), 1).written
    expect(log.localLogStartOffset).toBe(0)
    for (const offset of [1, 2, 5]) {
      await log.deleteRecordsBefore(offset)
      expect(log.localLogStartOffset).toBe(offset)
    }
    await log.truncateFullyAndStartAt(9)
    expect(log.localLogStartOffset).toBe(9)
  })
})
