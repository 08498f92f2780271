import { describe, expect, it } from 'vitest'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { ReadBuffers } from '../../../../src/io/storage/segment/read-buffers.ts'
import { ENTRY_OVERHEAD_BYTES, TailCacheBudget } from '../../../../src/io/storage/segment/tail-cache.ts'
import { baseOffsetsOf, openTestLog, readFile, segmentPath, writeFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { compact, keyedBatch, type Pair, produce } from '../upkeep/compaction-fixtures.ts'

const KIB = 1024
/** Two batches fit into one read. */
const READ_BYTES = 64 * KIB
const HELD_BYTES = READ_BYTES + ENTRY_OVERHEAD_BYTES
const BATCHES = 16

const pairOf = (key: number, fill = 'a'): Pair => [`k${key + 10}`, fill.repeat(30_000)]
const BATCH_BYTES = keyedBatch([pairOf(0)]).length

function read(log: PartitionLog, offset: number, limits = {}): Uint8Array[] | Promise<Uint8Array[]> {
  return log.read({
    offset,
    endOffset: log.logEndOffset,
    maxBytes: READ_BYTES,
    atLeastOneBatch: true,
    ...limits,
  })
}

/** A log that is only in its files, with eight batches in each segment. Offset 12 replaces the key of offset 4. */
async function coldLog() {
  const fileSystem = memoryDisk()
  const settings = { segmentBytes: 8 * BATCH_BYTES, indexIntervalBytes: 0, cleanupCompacts: true }
  const first = await openTestLog(fileSystem, { settings })
  await produce(
    first.log,
    Array.from({ length: BATCHES + 1 }, (_, i) => [pairOf(i === 12 ? 4 : i)]),
  )
  await first.log.close()
  const { log, environment } = await openTestLog(fileSystem, { settings, recoveryPoint: BATCHES + 1 })
  const flipBit = async (offset: number): Promise<void> => {
    const bytes = await readFile(fileSystem, segmentPath(0))
    bytes[offset * BATCH_BYTES + 1_000]! ^= 1
    await writeFile(fileSystem, segmentPath(0), bytes)
  }
  /** Leaves offsets 4 and 5 read ahead. The last, small read gives the read-ahead time to complete. */
  const readUpToFour = async (limits = {}): Promise<void> => {
    for (const offset of [0, 2]) await read(log, offset, limits)
    await read(log, 0, { maxBytes: 1 })
  }
  return { log, budget: environment.tailCacheBudget, buffers: environment.readBuffers, flipBit, readUpToFour }
}

describe('read-ahead', () => {
  it('the second read in a row -> the third is served from memory, which counts until the log closes', async () => {
    const { log, budget, flipBit, readUpToFour } = await coldLog()
    await read(log, 8)
    expect(budget.usedBytes).toBe(0)
    await readUpToFour()
    expect(budget.usedBytes).toBe(HELD_BYTES)
    await flipBit(4)
    expect(baseOffsetsOf(await read(log, 4))).toEqual([4, 5])
    await log.close()
    expect(budget.usedBytes).toBe(0)
  })

  it('two readers that recycle their buffers -> each gets every batch, across segments', async () => {
    const { log, buffers } = await coldLog()
    const readers: number[][] = [[], [0, 1, 2]]
    while (readers[0]!.length <= BATCHES)
      for (const seen of readers) {
        const batches = await read(log, seen.length)
        seen.push(...baseOffsetsOf(batches))
        for (const { buffer } of batches) new Uint8Array(buffer).fill(0xff)
        buffers.recycle(batches)
      }
    for (const seen of readers) expect(seen).toEqual(Array.from({ length: BATCHES + 1 }, (_, i) => i))
  })

  it.each([
    ['a lower end offset', {}, { endOffset: 5 }, [4]],
    ['a higher end offset', { endOffset: 5 }, {}, [4, 5]],
    ['a larger size', {}, { maxBytes: 2 * READ_BYTES }, [4, 5, 6, 7]],
  ])(
    'the reader comes back with %s -> the limits of its read apply',
    async (_name, before, after, expected) => {
      const { log, readUpToFour } = await coldLog()
      await readUpToFour(before)
      expect(baseOffsetsOf(await read(log, 4, after))).toEqual(expected)
    },
  )

  it.each([
    [
      'a truncation and new records',
      async (log: PartitionLog) => {
        await log.truncateTo(5)
        await produce(log, [[pairOf(5, 'b')], [pairOf(6, 'b')]], 2)
      },
    ],
    ['a compaction', (log: PartitionLog) => compact(log)],
  ])('%s -> the batches from before are not served', async (_name, change) => {
    const { log, readUpToFour } = await coldLog()
    const hexOf = async (): Promise<string> => Buffer.concat(await read(log, 4)).toString('hex')
    const before = await hexOf()
    await readUpToFour()
    await change(log)
    const served = await hexOf()
    expect([served === before, served === (await hexOf())]).toEqual([false, true])
  })

  it('corruption is found after it -> the corrupt range is not served', async () => {
    const { log, flipBit, readUpToFour } = await coldLog()
    await readUpToFour()
    await flipBit(5)
    await expect(read(log, 5)).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
    expect(baseOffsetsOf(await read(log, 4))).toEqual([4])
  })

  it('it meets corruption -> the reader gets the error', async () => {
    const { log, flipBit, readUpToFour } = await coldLog()
    await flipBit(4)
    await readUpToFour()
    await expect(read(log, 4)).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
  })
})

describe('ReadBuffers', () => {
  it('recycling -> a lent buffer is used again once, and a foreign one never', () => {
    const buffers = new ReadBuffers(new TailCacheBudget(16 * READ_BYTES))
    const lent = buffers.take(READ_BYTES)
    const foreign = new Uint8Array(READ_BYTES)
    buffers.recycle([foreign, lent.subarray(1, 2), lent])
    const taken = [buffers.take(READ_BYTES).buffer, buffers.take(READ_BYTES).buffer]
    expect(taken.map((one) => [lent.buffer, foreign.buffer].indexOf(one))).toEqual([0, -1])
  })

  it.each([
    [65_535, 65_535],
    [65_536, 65_536],
    [65_537, 73_728],
    [1_000_000, 1_048_576],
    [4_194_305, 4_718_592],
  ])('a view of %i bytes -> a buffer of %i', (sizeBytes, bufferBytes) => {
    const view = new ReadBuffers(new TailCacheBudget(0)).takeView(sizeBytes)
    expect([view.length, view.buffer.byteLength]).toEqual([sizeBytes, bufferBytes])
  })

  it('a quarter of the budget is held -> only a stale read-ahead gives way', () => {
    const budget = new TailCacheBudget(8 * READ_BYTES)
    const buffers = new ReadBuffers(budget)
    const evicted: number[] = []
    const hold = (id: number): boolean =>
      buffers.holdForReadAhead(READ_BYTES, () => evicted.push(id)) !== null
    expect([1, 2, 3].map(hold)).toEqual([true, true, false])
    buffers.recycle([buffers.take(READ_BYTES)])
    for (let i = 0; i < 256; i++) buffers.take(READ_BYTES)
    expect([hold(4), evicted, budget.usedBytes]).toEqual([true, [1], 2 * HELD_BYTES])
  })

  it('appends fill the tail cache -> they evict the read-ahead, and the reader reads the file', async () => {
    const { log, budget, flipBit, readUpToFour } = await coldLog()
    await readUpToFour()
    await produce(
      log,
      Array.from({ length: 40 }, (_, i) => [pairOf(i)]),
    )
    expect(budget.usedBytes).toBeLessThanOrEqual(budget.limitBytes)
    await flipBit(5)
    expect(baseOffsetsOf(await read(log, 4))).toEqual([4])
  })
})
