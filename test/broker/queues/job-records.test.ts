import { describe, expect, it } from 'vitest'
import type { ReadRequest, Replica } from '../../../src/broker/partition/replica-read.ts'
import { scanJobRecords } from '../../../src/broker/queues/job-inspector.ts'
import type { OffsetRange } from '../../../src/core/queues/record-ranges.ts'
import { toReadBatches } from '../../../src/core/queues/response-batches.ts'
import { compressBatch } from '../../../src/formats/record/batch-compression.ts'
import { batchOf, cpu, record } from '../../formats/record/batches.ts'

const KEPT = [1, 3, 4, 6]
const single = (offset: number): OffsetRange => ({ firstOffset: offset, lastOffset: offset })

/** Two batches of four offsets, with gaps at their start, middle and end. */
function compactedLog(): Replica {
  const batches = [0, 4].map((baseOffset) => {
    const whole = batchOf(
      ['a', 'b', 'c', 'd'].map((value) => record(value)),
      { baseOffset, leaderEpoch: 0 },
    )
    const [batch] = toReadBatches({ batches: [whole] }, { cpu, onOpened: () => {} })
    const kept = KEPT.filter((offset) => offset >= baseOffset && offset < baseOffset + 4)
    return compressBatch(batch!.cut(kept.map(single)), 'lz4', cpu)
  })
  const read = ({ offset }: ReadRequest) => ({ batches: batches.slice(Math.floor(offset / 4)) })
  return { log: { logStartOffset: 0 }, read } as unknown as Replica
}

describe('scanJobRecords', () => {
  it.each([1, 2, 8])(
    'every set of offsets of a compacted log, %i at a time -> exactly those that have a record',
    async (limit) => {
      const log = compactedLog()
      for (let set = 0; set < 256; set++) {
        const wanted = [0, 1, 2, 3, 4, 5, 6, 7].filter((offset) => set & (1 << offset))
        const scan = {
          ranges: wanted.map(single),
          limit,
          isolation: 'highWatermark',
          showsContent: true,
        } as const
        const { records, nextOffset } = await scanJobRecords(log, cpu, scan)
        const expected = wanted.filter((offset) => KEPT.includes(offset))
        expect([[...records.keys()], expected.filter((offset) => offset >= nextOffset)]).toEqual([
          expected.slice(0, limit),
          expected.slice(limit),
        ])
      }
    },
  )
})
