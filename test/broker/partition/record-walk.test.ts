import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { estimatedEnd, type Walk, walkRecords } from '../../../src/broker/partition/hidden-offsets.ts'
import type { Replica } from '../../../src/broker/partition/replica-read.ts'
import { filterRecords } from '../../../src/formats/record/batch-filter.ts'
import { nextOffsetOf, writeBaseOffsetAndEpoch } from '../../../src/formats/record/batch-format.ts'
import { buildMarker, emptyBatch } from '../../../src/formats/record/special-batches.ts'
import { cpu, stamped } from '../../io/storage/fixtures.ts'
import { hostedPartition } from '../hosted-partition.ts'

const SEARCH = {
  isolation: 'lastStableOffset',
  fromOffset: 5,
  untilOffset: 0,
  count: 3,
  maxBytes: 99_999,
} as const

const offsetOfLastRecords = async (replica: Replica, walk: Walk): Promise<number> =>
  estimatedEnd(walk, await walkRecords(replica, walk))

/** Five committed records. The hint alone decides whether the log is scanned. */
async function leaderWith(lastMarkerOffset: number) {
  const hosted = await hostedPartition(1, { tailCacheBytes: 0 })
  const { partition } = hosted
  hosted.followerReaches(5)
  vi.spyOn(partition.log.transactions, 'lastMarkerOffset', 'get').mockReturnValue(lastMarkerOffset)
  return { partition, leader: partition.requireLeader(), read: vi.spyOn(partition.log, 'read') }
}

describe('a walk to the last records', () => {
  it.each([
    ['no marker', -1, SEARCH.maxBytes],
    ['only earlier markers', 1, SEARCH.maxBytes],
    ['no budget', 4, 0],
  ])('%s -> counts offsets, without a read', async (_, lastMarkerOffset, maxBytes) => {
    const { leader, read } = await leaderWith(lastMarkerOffset)
    expect([await offsetOfLastRecords(leader, { ...SEARCH, maxBytes }), read.mock.calls]).toEqual([2, []])
  })

  it('the role has ended -> fails without a read', async () => {
    const { partition, leader, read } = await leaderWith(4)
    await partition.end()
    await expect(offsetOfLastRecords(leader, SEARCH)).rejects.toMatchObject({
      code: 'NOT_LEADER_OR_FOLLOWER',
    })
    expect(read).not.toHaveBeenCalled()
  })

  it('the records are deleted during the search -> the log start offset', async () => {
    const { leader, read } = await leaderWith(4)
    read.mockImplementationOnce((range) =>
      leader.log.deleteRecordsBefore(4).then(() => leader.log.read(range)),
    )
    expect(await offsetOfLastRecords(leader, SEARCH)).toBe(4)
  })
})

type Part = 'marker' | { gap: number } | { kept: boolean[] }

/** A compacted log of these parts, with the offsets of its records. A read returns two batches. */
function logOf(parts: readonly Part[]) {
  const batches: Uint8Array[] = []
  const offsets: number[] = []
  let endOffset = 0
  for (const part of parts) {
    const baseOffset = endOffset
    const gap = (count: number) =>
      emptyBatch({ baseOffset, nextOffset: baseOffset + count, leaderEpoch: 0 }, cpu)
    if (part === 'marker') {
      batches.push(
        buildMarker({ producerId: 1, producerEpoch: 0, commit: true, coordinatorEpoch: 0 }, 0, cpu),
      )
      writeBaseOffsetAndEpoch(batches.at(-1)!, 0, { baseOffset, leaderEpoch: 0 })
    } else if ('gap' in part) batches.push(gap(part.gap))
    else {
      const whole = stamped({ text: 'a', records: part.kept.length, offset: baseOffset, leaderEpoch: 0 })
      const keeps = ({ offset }: { offset: number }) => part.kept[offset - baseOffset]!
      batches.push(filterRecords(whole, { cpu, keeps }) ?? gap(part.kept.length))
      offsets.push(...part.kept.flatMap((isKept, i) => (isKept ? [baseOffset + i] : [])))
    }
    endOffset = nextOffsetOf(batches.at(-1)!, 0)
  }
  const read = vi.fn(({ offset }: { offset: number }) => {
    const first = batches.findIndex((batch) => nextOffsetOf(batch, 0) > offset)
    return { batches: batches.slice(first, first + 2) }
  })
  const log = {
    ...{ logStartOffset: 0, remoteRange: null, transactions: { lastMarkerOffset: -1 } },
    ...{ compaction: { compactedBelow: endOffset }, context: { cpu } },
  }
  const replica = { log, read, bounds: { lastStableOffset: endOffset } } as unknown as Replica
  return { replica, read, offsets, endOffset }
}

describe('a walk through markers and what compaction has left', () => {
  const part = fc.oneof(
    fc.constant('marker' as const),
    fc.record({ gap: fc.constantFrom(1, 7, 1e9) }),
    fc.record({ kept: fc.array(fc.boolean(), { minLength: 1, maxLength: 12 }) }),
    fc.record({ kept: fc.constantFrom(1, 5, 1_500).map((length) => Array<boolean>(length).fill(true)) }),
  )

  it('any log, direction and budget -> continued until it is complete, it passes exactly that many records', async () => {
    const cases = fc.record({
      parts: fc.array(part, { minLength: 1, maxLength: 25 }),
      start: fc.nat(),
      count: fc.oneof(fc.nat(20), fc.nat(4_000)),
      isForward: fc.boolean(),
      maxBytes: fc.constantFrom(1, 20_000, 1e9),
    })
    const property = fc.asyncProperty(cases, async ({ parts, start, count, isForward, maxBytes }) => {
      const { replica, offsets, endOffset } = logOf(parts)
      const starts = [0, endOffset, ...offsets.map((offset) => offset + 1)]
      const fromOffset = start % 3 === 0 ? endOffset : starts[start % starts.length]!
      const untilOffset = isForward ? endOffset : 0
      let walked = { offset: fromOffset, records: 0, isComplete: false }
      for (let left = count, steps = 0; !walked.isComplete; left -= walked.records) {
        expect(steps++).toBeLessThanOrEqual(parts.length)
        const walk = { ...SEARCH, fromOffset: walked.offset, untilOffset, count: left, maxBytes }
        walked = await walkRecords(replica, walk)
      }
      const [low, high] = isForward ? [fromOffset, walked.offset] : [walked.offset, fromOffset]
      const available = offsets.filter((offset) => offset >= fromOffset === isForward).length
      expect(offsets.filter((offset) => low <= offset && offset < high)).toHaveLength(
        Math.min(count, available),
      )
    })
    await fc.assert(property, { seed: 113, numRuns: 400 })
  })

  it('a long gap in many batches after many records -> the walk back reads few of those records', async () => {
    const records = Array.from({ length: 200 }, () => ({ kept: Array<boolean>(500).fill(true) }))
    const { replica, read, endOffset } = logOf([...records, ...Array<Part>(20).fill({ gap: 10_000 })])
    const walked = await walkRecords(replica, { ...SEARCH, fromOffset: endOffset, maxBytes: 1e9 })
    expect(walked).toMatchObject({ offset: 99_997, isComplete: true })
    expect(read.mock.calls.length).toBeLessThan(100)
  })
})
