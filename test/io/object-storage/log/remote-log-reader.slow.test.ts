import { expect, test, vi } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import {
  REMOTE_LOADS_MAX,
  REMOTE_QUEUED_LOADS_MAX,
} from '../../../../src/model/object-storage/object-limits.ts'
import { DAMAGED, DIRECTORY, KIB, MIB, StoredLog, UNAVAILABLE } from './stored-log.ts'

test('read: limits of size and offset -> whole batches from the one that contains the offset', async () => {
  const log = await new StoredLog().produce(10, { timestamps: [1, 2] }).upload()
  const { length } = log.batches[0]!
  expect(await log.read(3, { maxBytes: 1 })).toEqual({
    batches: [log.batches[1]],
    nextOffset: 4,
    aborted: [],
  })
  expect(await log.read(3, { maxBytes: 1, atLeastOneBatch: false })).toMatchObject({
    batches: [],
    nextOffset: 3,
  })
  expect(await log.read(3, { maxBytes: 3 * length })).toMatchObject({ nextOffset: 8 })
  expect(await log.read(3, { maxBytes: 3 * length - 1 })).toMatchObject({ nextOffset: 6 })
  expect(await log.read(3, { endOffset: 11 })).toMatchObject({ nextOffset: 10 })
  expect(await log.read(2, { endOffset: 3 })).toMatchObject({ batches: [], nextOffset: 2 })
  await log.update({ startOffset: 5 })
  for (const offset of [4, 20])
    await expect(log.read(offset)).rejects.toMatchObject({ code: 'OFFSET_NOT_AVAILABLE' })
})

test('OBJ-14: read: two point reads that nobody awaits -> one block is fetched, and the next read is synchronous', async () => {
  const log = await new StoredLog().produce(100, { valueBytes: 16 * KIB }).upload()
  log.resetReader()
  log.bucket.faults.delayMs = 5_000
  expect(log.startRead(50, { maxBytes: 1 })).toBeInstanceOf(Promise)
  expect(log.startRead(50, { maxBytes: 1 })).toBeInstanceOf(Promise)
  await log.pass(20_000)
  expect(log.startRead(50, { maxBytes: 1 })).toMatchObject({ nextOffset: 51 })
  expect(log.bucket.requests.get).toBe(3)
  expect(log.reader.stats).toMatchObject({ hits: 1, misses: 2, fetchedBytes: 8 * log.batches[0]!.length })
})

test.each([
  { objects: 'large', batches: 768, maxBytes: 12 * MIB, roundTripsMax: 12 },
  { objects: 'small', batches: 200, maxBytes: 1, roundTripsMax: 40 },
])(
  'scan: $objects objects in a distant store -> GETs overlap, and no byte is fetched twice',
  async ({ batches, maxBytes, roundTripsMax }) => {
    const log = new StoredLog().produce(batches, { valueBytes: 64 * KIB })
    log.fanOut = 128
    await log.upload({ maxBytes })
    log.resetReader()
    const roundTrips = new Set<number>()
    log.bucket.intercept = () => void roundTrips.add(log.clock.monotonicMs())
    expect(await log.isReadable()).toBe(true)
    expect(roundTrips.size).toBeLessThanOrEqual(roundTripsMax)
    expect(log.reader.stats.fetchedBytes).toBe(log.range.sizeBytes)
  },
)

test('OBJ-13: read: 30 partitions at different speeds through a small cache -> it holds its limit, and hardly fetches twice', async () => {
  const log = await new StoredLog().produce(128, { valueBytes: 16 * KIB }).upload({ maxBytes: MIB })
  const source = { store: log.store, directory: DIRECTORY, leaderEpoch: 1 }
  log.resetReader(16 * MIB)
  log.bucket.faults.jitterMs = 50
  let peakBytes = 0
  log.bucket.intercept = () => {
    peakBytes = Math.max(peakBytes, log.reader.stats.cachedBytes)
    return undefined
  }
  const consume = async (partition: number): Promise<number> => {
    const objects = new PartitionObjects({ store: null, directory: `${partition}/`, source })
    let bytes = 0
    for await (const { batches } of log.reader.scan(objects, log.range)) {
      bytes += batches[0]!.length
      await new Promise<void>((resolve) => log.clock.setTimer(partition * 20, resolve))
    }
    return bytes
  }
  const sizes = await log.run(Promise.all(Array.from({ length: 30 }, (_, i) => consume(i))))
  expect(new Set(sizes)).toEqual(new Set([log.range.sizeBytes]))
  expect(peakBytes).toBeLessThanOrEqual(16 * MIB)
  expect(log.reader.stats.fetchedBytes).toBeLessThan(1.1 * 30 * log.range.sizeBytes)
})

test('OBJ-13: read: more cold partitions than the queue holds -> limited GETs in flight, and a retriable error for the rest', async () => {
  const log = await new StoredLog().produce(1).upload()
  const source = { store: log.store, directory: DIRECTORY, leaderEpoch: 1 }
  log.resetReader()
  const lookups = Array.from({ length: REMOTE_LOADS_MAX + REMOTE_QUEUED_LOADS_MAX + 1 }, (_, i) =>
    log.reader.objectAt(new PartitionObjects({ store: null, directory: `${i}/`, source }), log.range, 0),
  )
  expect(log.bucket.requests.get).toBe(REMOTE_LOADS_MAX)
  const results = await log.run(Promise.allSettled(lookups))
  expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: UNAVAILABLE }])
})

test.each([1, 300 * KIB, 4 * MIB])(
  'OBJ-19: read: a cache of %i bytes and a store that often fails -> every batch arrives once',
  async (cacheBytes) => {
    const log = await new StoredLog().produce(100, { valueBytes: 40 * KIB }).upload({ maxBytes: 400 * KIB })
    log.resetReader(cacheBytes)
    Object.assign(log.bucket.faults, { failPercent: 20, jitterMs: 20 })
    const received: Uint8Array[] = []
    for (let offset = 0, attempt = 0; offset < 100 && attempt < 1_000; attempt++) {
      const read = await log.read(offset).catch((error: unknown) => {
        expect(error).toMatchObject(UNAVAILABLE)
        return null
      })
      received.push(...(read?.batches ?? []))
      offset = read?.nextOffset ?? offset
    }
    expect(Buffer.concat(received).equals(Buffer.concat(log.batches))).toBe(true)
    expect(log.reader.stats.cachedBytes).toBeLessThanOrEqual(Math.max(cacheBytes, 200 * KIB))
  },
)

test.each(['.log', '.index', '.manifest'])(
  'OBJ-20: read: a %s object is damaged in any byte, cut short or missing -> an error until it is back',
  async (extension) => {
    const log = await new StoredLog().produce(2).upload()
    const key = log.keys(extension)[0]!
    const intact = log.bucket.peek(key)!
    const flipped = Array.from(intact, (byte, i) => intact.with(i, byte ^ 1))
    log.resetReader()
    for (const bytes of [...flipped, intact.subarray(0, -1), new Uint8Array(0), null]) {
      if (bytes === null) log.bucket.remove(key)
      else log.bucket.set(key, bytes)
      await expect(log.read(0)).rejects.toMatchObject({ ...DAMAGED, message: expect.stringContaining(key) })
    }
    log.bucket.set(key, intact)
    expect(await log.isReadable()).toBe(true)
  },
)

test('OBJ-20: read: one damaged block -> reads stop before it, fail in it, and work after it', async () => {
  const log = await new StoredLog().produce(6, { valueBytes: 64 * KIB }).upload()
  log.bucket.flipBit(log.keys('.log')[0]!)
  expect((await log.read(0)).nextOffset).toBe(2)
  await expect(log.read(2)).rejects.toThrow('is damaged within the offsets 2 to 3')
  expect((await log.read(4)).nextOffset).toBe(6)
})

test('OBJ-16: read: abort markers are objects later or not uploaded -> the index of the object has them', async () => {
  const log = new StoredLog().produce(8)
  log.fanOut = 128
  const early = { producerId: 7, firstOffset: 0, lastOffset: 6 }
  const late = { producerId: 2 ** 50, firstOffset: 3, lastOffset: 99 }
  log.aborted.push(late, early)
  await log.upload({ maxBytes: 100 })
  for (const [offset, aborted] of [
    [0, [early]],
    [2, [early]],
    [3, [early, late]],
    [6, [early, late]],
    [7, [late]],
  ] as const) {
    log.resetReader()
    expect((await log.read(offset, { maxBytes: 1 })).aborted).toEqual(aborted)
    expect(log.bucket.requests.get).toBe(3)
  }
})

test('lookup by time: unordered timestamps and random bounds -> as a search of all records', async () => {
  const random = seededRandom(5)
  const log = new StoredLog()
  const records = Array.from({ length: 300 }, (_, offset) => ({
    offset,
    timestampMs: offset + random.below(100),
  }))
  for (let i = 0; i < 300; i += 3)
    log.produce(1, {
      valueBytes: 12 * KIB,
      timestamps: records.slice(i, i + 3).map(({ timestampMs }) => timestampMs),
    })
  await log.upload({ maxBytes: 300 * KIB })
  await log.update({ startOffset: 31 })
  for (let i = 0; i < 300; i++) {
    const search = {
      startOffset: random.below(200),
      endOffset: 3 * random.below(110),
      timestampMs: random.below(400),
    }
    const within = records.slice(Math.max(31, search.startOffset), search.endOffset)
    expect(await log.run(log.reader.findTimestamp(log.objects, log.range, search))).toEqual(
      within.find(({ timestampMs }) => timestampMs >= search.timestampMs) ?? null,
    )
    expect(await log.run(log.reader.maxTimestamp(log.objects, log.range, search))).toBe(
      Math.max(-1, ...within.map(({ timestampMs }) => timestampMs)),
    )
  }
  log.resetReader()
  await log.run(log.reader.findTimestamp(log.objects, log.range, { timestampMs: 250 }))
  expect(log.bucket.requests.get).toBe(5)
})

test('read: a slow consumer and a full cache -> what was read ahead stays until it is consumed', async () => {
  const log = await new StoredLog().produce(80, { valueBytes: 128 * KIB }).upload()
  log.resetReader(4 * MIB)
  for (let offset = 0; offset < log.endOffset; offset++) {
    await log.read(offset, { maxBytes: 1 })
    await log.pass(3_000)
  }
  expect(log.reader.stats.fetchedBytes).toBe(log.range.sizeBytes)
})

test('scan: a log of many times the cache -> the GETs reuse the buffers of evicted chunks', async () => {
  const log = await new StoredLog().produce(200, { valueBytes: 130 * KIB }).upload()
  log.resetReader(2 * MIB)
  const get = vi.spyOn(log.store, 'get')
  const scan = async (): Promise<void> => {
    for await (const { batches } of log.reader.scan(log.objects, log.range)) log.buffers.recycle(batches)
  }
  await log.run(scan())
  expect(get.mock.calls.length).toBeGreaterThan(80)
  expect(new Set(get.mock.calls.flatMap(([, range]) => range?.into?.buffer ?? [])).size).toBeLessThan(20)
})

test.each([1, 300 * KIB, 2 * MIB])(
  'OBJ-19: reads and lookups at once, in a cache of %i bytes -> none sees a recycled buffer',
  async (cacheBytes) => {
    const log = new StoredLog()
    for (let offset = 0; offset < 30; offset++)
      log.produce(1, { valueBytes: 130 * KIB, timestamps: [offset] })
    await log.upload()
    log.resetReader(cacheBytes)
    const random = seededRandom(cacheBytes)
    const readAtRandom = async (): Promise<void> => {
      for (let count = 0; count < 20; count++) {
        const offset = random.below(30)
        const { batches } = await log.startRead(offset, { maxBytes: 1 })
        const timestampMs = random.below(30)
        const found = await log.reader.findTimestamp(log.objects, log.range, { timestampMs })
        expect([found?.offset, Buffer.compare(batches[0]!, log.batches[offset]!)]).toEqual([timestampMs, 0])
        log.buffers.recycle(batches)
      }
    }
    await log.run(Promise.all(Array.from({ length: 8 }, readAtRandom)))
  },
)

test('OBJ-19: findTimestamp: a read evicts its cached block at any step -> the right record', async () => {
  const log = await new StoredLog().produce(2, { valueBytes: 130 * KIB, timestamps: [5] }).upload()
  for (let steps = 0; steps < 50; steps++) {
    log.resetReader(200 * KIB)
    await log.read(0, { maxBytes: 1 })
    const finding = log.reader.findTimestamp(log.objects, log.range, { timestampMs: 5 })
    for (let step = 0; step < steps; step++) await Promise.resolve()
    await log.read(1, { maxBytes: 1 })
    expect(await log.run(finding)).toEqual({ offset: 0, timestampMs: 5 })
  }
})
