// The races and limits that whole clusters rarely reach. test/scenarios/history/ has the rest.
import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { TaskScope } from '../../../../src/base/async/task-scope.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { seededRandom } from '../../../../src/base/random.ts'
import type { RemoteReadContext } from '../../../../src/broker/object-storage/reads/object-stores.ts'
import { RemoteReads } from '../../../../src/broker/object-storage/reads/remote-reads.ts'
import { type Replica, readReplica } from '../../../../src/broker/partition/replica-read.ts'
import { findTimestamp } from '../../../../src/broker/partition/timestamp-search.ts'
import { EMPTY_IMAGE } from '../../../../src/core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../../src/core/object-storage/object-names.ts'
import { baseOffsetOf } from '../../../../src/formats/record/batch-format.ts'
import { updateRange, writeObject } from '../../../../src/io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { RemoteLogReader } from '../../../../src/io/object-storage/log/remote-log-reader.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { type PartitionKey, partitionKey } from '../../../../src/model/ids.ts'
import {
  REMOTE_LOADING_POSITIONS_MAX,
  REMOTE_WAITING_MAX_BYTES,
} from '../../../../src/model/object-storage/object-limits.ts'
import { emptyRange } from '../../../../src/model/object-storage/remote-log.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { MemoryProcess } from '../../../../src/testing/process/memory-process.ts'
import { batchOf, cpu, record } from '../../../formats/record/batches.ts'

const DIRECTORY = partitionDirectory('cluster', 'topic', 0)
const END = 20
const BATCHES = Array.from({ length: END }, (_, offset) => {
  const batch = batchOf([record('x'.repeat(900), { timestampMs: 100 + offset })])
  const header = new DataView(batch.buffer, batch.byteOffset)
  header.setBigInt64(0, BigInt(offset))
  header.setInt32(12, 0)
  return batch
})
const REQUEST = { offset: 0, endOffset: END, maxBytes: 1_000, atLeastOneBatch: true }

/** One object, and a replica that still has it on a disk whose reads the test completes. */
async function setUp(cacheBytes = 2 ** 20) {
  const store = new MemoryObjectStore()
  const clock = new ManualClock()
  const environment = {
    cpu,
    clock,
    random: seededRandom(1),
    log: silentLog,
    process: { fail: expect.unreachable },
  }
  const objects = new PartitionObjects({ store, directory: DIRECTORY })
  const reader = new RemoteLogReader(environment.cpu, environment.clock, cacheBytes)
  const context = { objects, reader, environment, tag: { leaderEpoch: 0, version: 1 } }
  const source = {
    baseOffset: 0,
    endOffset: END,
    maxBytes: 2 ** 20,
    read: () => BATCHES,
    abortedIn: () => [],
  }
  const remoteRange = await updateRange(context, emptyRange(0), {
    append: [await writeObject(context, source)],
  })
  let woken = deferred<void>()
  const wokenKeys: PartitionKey[] = []
  const remoteReads = new RemoteReads(
    {
      environment,
      reader,
      tasks: new TaskScope({ clock: environment.clock, process: new MemoryProcess() }),
      stores: { own: store },
      newestImage: () => ({ ...EMPTY_IMAGE, clusterId: 'cluster' }),
      onDamage: () => {},
    } as unknown as RemoteReadContext,
    (key) => {
      wokenKeys.push(key)
      woken.resolve()
      woken = deferred()
    },
  )
  const disk = deferred<unknown>()
  const starts = { logStartOffset: 0, localLogStartOffset: 0, firstReadableOffset: 0 }
  const log = {
    topicId: 'topic',
    partition: 0,
    remoteRange,
    ...starts,
    transactions: {},
    read: () => disk.promise,
    offsetForTimestamp: () => disk.promise,
  }
  const replica: Replica = {
    log: log as unknown as PartitionLog,
    remoteReads,
    bounds: { ...starts, lastStableOffset: END, highWatermark: END, logEndOffset: END },
    hasEnded: false,
    truncations: 0,
    read: (request) => readReplica(replica, request),
  }
  return {
    bucket: store.bucket,
    reader,
    remoteReads,
    log,
    replica,
    disk,
    wokenKeys,
    nextWake: () => woken.promise,
  }
}

describe('RemoteReads', () => {
  it('local retention overtakes a read -> it goes on in the store, and is not out of range', async () => {
    const { replica, log, disk } = await setUp()
    const reading = replica.read({ ...REQUEST, isolation: 'highWatermark', waitsForStore: true })
    log.firstReadableOffset = END
    disk.reject(new VltavaError('OFFSET_OUT_OF_RANGE'))
    expect((await reading).batches).toEqual([BATCHES[0]])
  })

  it('local retention overtakes a lookup by time -> the record in the store, not a later local one', async () => {
    const { replica, log, disk } = await setUp()
    const finding = findTimestamp(replica, { timestampMs: 103, endOffset: END })
    log.firstReadableOffset = 10
    disk.resolve({ offset: 10, timestampMs: 110 })
    expect(await finding).toEqual({ offset: 3, timestampMs: 103 })
  })

  it('a gap between the tiers -> a lookup by time fails instead of passing over it', async () => {
    const { replica, log } = await setUp()
    Object.assign(log, { firstReadableOffset: END + 5, hasGap: true })
    const finding = findTimestamp(replica, { timestampMs: 100 + END, endOffset: END + 10 })
    await expect(finding).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
  })

  it('OBJ-12: the manifest is replaced and deleted during a read -> a retry, not damage', async () => {
    const { remoteReads, log, bucket } = await setUp()
    bucket.remove(`${DIRECTORY}${log.remoteRange.manifest}`)
    const reading = remoteReads.read(log, REQUEST)
    log.remoteRange = emptyRange(END)
    await expect(reading).rejects.toMatchObject({ code: 'OFFSET_NOT_AVAILABLE' })
  })

  it('OBJ-13: a cache that keeps nothing -> each fetch gets its load, and retains no more than its batch', async () => {
    const { remoteReads, log, nextWake } = await setUp(1)
    for (let offset = 0; offset < 3; offset++) {
      expect(() => remoteReads.readCached(log, { ...REQUEST, offset })).toThrow(remoteReads.wouldWait)
      await nextWake()
      const { batches } = remoteReads.readCached(log, { ...REQUEST, offset })
      expect(batches.map((part) => [baseOffsetOf(part, 0), part.buffer.byteLength])).toEqual([
        [offset, BATCHES[0]!.length],
      ])
    }
  })

  it('OBJ-13: fetches with different limits share a load -> each gets what fits its own', async () => {
    const { remoteReads, log, nextWake } = await setUp()
    const count = (limits: Partial<typeof REQUEST>): number =>
      (remoteReads.readCached(log, { ...REQUEST, ...limits }).batches[0]?.length ?? 0) / BATCHES[0]!.length
    expect(() => count({ maxBytes: 2 ** 20 })).toThrow(remoteReads.wouldWait)
    await nextWake()
    expect(count({ maxBytes: 2 ** 20, endOffset: 5 })).toBe(5)
    expect(count({ maxBytes: 2_000 })).toBe(2)
    expect(count({ maxBytes: 1 })).toBe(1)
    expect(count({ maxBytes: 1, atLeastOneBatch: false })).toBe(0)
  })

  it('a fetch without space starts a load, and others overwrite their results -> each gets intact batches', async () => {
    const { remoteReads, log, nextWake } = await setUp()
    const full = { ...REQUEST, maxBytes: 1, atLeastOneBatch: false }
    expect(() => remoteReads.readCached(log, full)).toThrow(remoteReads.wouldWait)
    await nextWake()
    for (const offset of [0, 0, 1, 1]) {
      expect(remoteReads.readCached(log, { ...full, offset }).batches).toEqual([])
      const { batches } = remoteReads.readCached(log, { ...REQUEST, offset })
      expect(batches).toEqual([BATCHES[offset]])
      batches[0]!.fill(0)
    }
  })

  it('more positions than may load -> the others are woken as loads end, before those that had their turn', async () => {
    const { remoteReads, log, wokenKeys, nextWake } = await setUp()
    const max = REMOTE_LOADING_POSITIONS_MAX
    for (let partition = 0; partition < max + 3; partition++)
      expect(() => remoteReads.readCached({ ...log, partition }, REQUEST)).toThrow('being loaded')
    while (wokenKeys.length < max) await nextWake()
    const [first, second, third] = [0, 1, 2].map((i) => partitionKey(log.topicId, max + i))
    expect(wokenKeys.slice(0, 4)).toEqual([first, expect.anything(), second, third])
  })

  it('OBJ-13: the store hangs -> loads and waiting requests stay within their limits', async () => {
    const { remoteReads, reader, log, bucket } = await setUp()
    const store = deferred<void>()
    bucket.intercept = () => ({ until: store.promise })
    for (let partition = 0; partition < REMOTE_LOADING_POSITIONS_MAX + 10; partition++)
      expect(() => remoteReads.readCached({ ...log, partition }, REQUEST)).toThrow('being loaded')
    expect(reader.stats.misses).toBe(REMOTE_LOADING_POSITIONS_MAX)
    const read = () => remoteReads.withMemory(REMOTE_WAITING_MAX_BYTES, () => remoteReads.read(log, REQUEST))
    const first = read()
    await expect(read()).rejects.toMatchObject({ code: 'SERVER_BUSY' })
    store.resolve()
    await first
    expect((await read()).batches).toEqual([BATCHES[0]])
  })
})
