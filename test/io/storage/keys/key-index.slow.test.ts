import { describe, expect, it } from 'vitest'
import type { KeyHasher } from '../../../../src/core/keys/key-entry.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import { randomPowerLoss } from '../../../../src/io/storage/files/memory-file-system.ts'
import { LOG_PATH, openTestLog, seededRandom, segmentPath } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { compact } from '../upkeep/compaction-fixtures.ts'
import { keyedBatch, openIndexedLog, type Pair } from './indexed-log.ts'
import { keysOf, pairsOf } from './key-index-fixtures.ts'

const SEEDS = Array.from({ length: Number(process.env['KEY_INDEX_SEEDS'] ?? 12) }, (_, i) => i)

describe('a key index', () => {
  it.each(SEEDS)(
    'KEY-09: appends, truncations, compaction, retention and restarts, seed %i -> equal to a scan',
    async (seed) => {
      const random = seededRandom(seed)
      const keys = keysOf(30)
      const onOperation = () =>
        random.below(4) === 0
          ? new Promise<undefined>((resolve) => setImmediate(resolve, undefined))
          : undefined
      let disk = memoryDisk({ onOperation })
      let store = await openIndexedLog(disk, { seed })
      let leaderEpoch = 0
      for (let step = 0; step < 80; step++) {
        const { log, index } = store
        const action = random.below(20)
        const someOffset = log.logStartOffset + random.below(log.logEndOffset - log.logStartOffset + 1)
        const pair = (_: unknown, i: number): Pair => [
          keys[random.below(1 + random.below(30))]!,
          random.below(5) === 0 ? null : `${step}.${i}`,
        ]
        if (action < 11)
          await store.done(
            Promise.all(
              [20, 150].map((max) =>
                store.append(Array.from({ length: 1 + random.below(max) }, pair), leaderEpoch),
              ),
            ),
          )
        else if (action === 11) {
          await store.done(log.truncateTo(someOffset))
          leaderEpoch++
        } else if (action === 12) await store.done(log.deleteSegmentsBefore(someOffset))
        else if (action < 15) await store.done(compact(log))
        else if (action === 15) {
          await store.done(log.flush())
          disk = disk.afterKill({ onOperation })
          store = await openIndexedLog(disk, { seed: random.u32() })
        } else {
          store.clock.advance(1_000)
          await store.runClockUntil(() => index.isCurrent || index.problem !== null)
          if (!index.isCurrent) await store.settle()
          await store.expectEqualToScan(keys)
        }
        expect(store.indexes.budget.usedBytes).toBeLessThanOrEqual(16 * 1024)
        expect(store.indexes.damageCount).toBe(0)
      }
      await store.close()
      expect([disk.openDescriptors, store.indexes.budget.usedBytes]).toEqual([0, 0])
    },
  )

  it('KEY-11: 300,000 records, a third of them of one key -> lookups and a restart take few reads', async () => {
    let reads = 0
    const disk = memoryDisk({ onOperation: ({ kind }) => void (kind === 'read' && reads++) })
    const options = { maxBytes: 8 * 1024 * 1024, segmentBytes: 2 ** 30 }
    const first = await openIndexedLog(disk, options)
    for (let base = 0; base < 300_000; base += 6_000)
      await first.append(
        Array.from(
          { length: 6_000 },
          (_, i): Pair => [i % 3 === 0 ? 'hot' : `k${base + i}`, String(base + i)],
        ),
      )
    await first.settle()
    const files = first.runFiles()
    await first.close()
    const store = await openIndexedLog(disk, options)
    reads = 0
    await store.settle()
    expect([store.index.isCurrent, store.runFiles()]).toEqual([true, files])
    expect(reads).toBeLessThan(40)
    reads = 0
    for (let i = 0; i < 200; i++) expect(await store.get(`absent ${i}`)).toBeNull()
    expect(reads).toBeLessThan(40)
    expect(await store.get('hot')).toBe('299997')
    for (let i = 1; i < 300_000; i += 3_003) expect(await store.get(`k${i}`)).toBe(String(i))
    expect(reads / 100).toBeLessThan(8)
    expect(store.lookup.batchReadCount).toBe(0)
    expect(await store.history(['hot'], 10_000)).toHaveLength(100_000)
  })

  it('KEY-11: more indexes than the budget has space for -> all catch up', async () => {
    const store = await openIndexedLog(memoryDisk())
    const indexes = []
    for (let i = 0; i < 20; i++) {
      const { log } = await openTestLog(memoryDisk())
      indexes.push(store.indexes.open(log, () => log.logEndOffset))
      await log.appendAsLeader(keyedBatch(pairsOf(10 * i + 1)), 0).written
    }
    await store.settle()
    expect(indexes.map(({ lag }) => lag)).toEqual(Array(20).fill(0))
    expect(store.indexes.budget.usedBytes).toBeLessThanOrEqual(16 * 1024)
  })

  it.each(['a wait', 'a refused lookup'])(
    'KEY-11: 40 indexes are behind -> %s puts its index first',
    async (how) => {
      const store = await openIndexedLog(memoryDisk())
      const logs = []
      for (let i = 0; i < 40; i++) {
        const { log } = await openTestLog(memoryDisk())
        await log.appendAsLeader(keyedBatch(pairsOf(300)), 0).written
        logs.push(log)
      }
      const indexes = logs.map((log) => store.indexes.open(log, () => log.logEndOffset))
      const awaited = indexes.at(-1)!
      // The deadline of the wait passes at once, as that of a request can.
      const ended =
        how === 'a wait'
          ? store.indexes.whenAdvanced(awaited, store.clock.monotonicMs() + 1)
          : expect(awaited.latestErasure(null, { startOffset: 0, endOffset: 300 })).rejects.toThrow()
      store.clock.advance(1)
      await ended
      await store.runClockUntil(() => awaited.isCurrent)
      expect(indexes.some(({ isOutrun }) => isOutrun)).toBe(false)
      expect(indexes.filter(({ coveredBelow }) => coveredBelow > 0).length).toBeLessThan(10)
      await store.settle()
      expect(indexes.map(({ lag }) => lag)).toEqual(Array(40).fill(0))
    },
  )

  it('KEY-11: appends have used up the memory -> an index still catches up in one read', async () => {
    const store = await openIndexedLog(memoryDisk(), { maxBytes: 1024 * 1024 })
    const indexes = []
    for (let i = 0; i < 64; i++) {
      const { log } = await openTestLog(memoryDisk())
      indexes.push(store.indexes.open(log, () => log.logEndOffset))
    }
    await store.settle()
    // No background step runs between these appends.
    for (const { log } of indexes) await log.appendAsLeader(keyedBatch(pairsOf(1_000)), 0).written
    const last = indexes.at(-1)!
    expect([last.lag > 900, last.isOutrun]).toEqual([true, true])
    await store.done(store.indexes.whenAdvanced(last, Number.MAX_SAFE_INTEGER))
    expect(last.lag).toBe(0)
    expect(store.indexes.budget.tailBytes).toBeLessThanOrEqual(512 * 1024 + 64 * 1024)
  })

  it('KEY-13: a hash of 4 bits -> no record of another key', async () => {
    const store = await openIndexedLog(memoryDisk())
    await store.settle()
    const real = store.index.hasher
    const weak: KeyHasher = {
      ...real,
      ofKey: (key) => ({ high: real.ofKey(key).high & 15, low: 0, extra: 0 }),
    }
    store.index.open([], weak)
    await store.append([...pairsOf(200), ['k7', null]])
    await store.settle()
    for (const [i, key] of keysOf(220).entries())
      expect(await store.get(key)).toBe(i < 200 && i !== 7 ? `v ${key}` : null)
  })

  it('KEY-06: a write fails -> its records and those queued after it leave the index', async () => {
    let isFull = false
    const disk = memoryDisk({
      onOperation: ({ kind, path }) => (isFull && kind === 'write' ? posixError('ENOSPC', path) : undefined),
    })
    const store = await openIndexedLog(disk)
    await store.append([['a', 'kept']])
    await store.settle()
    isFull = true
    const failing = [store.append([['a', 'lost']]), store.append([['b', 'lost']])]
    expect(store.index.coveredBelow).toBe(3)
    await expect(Promise.all(failing)).rejects.toMatchObject({ code: 'DISK_FULL' })
    isFull = false
    await store.append(pairsOf(2))
    await store.expectEqualToScan(['a', 'b', 'k0', 'k1'])
  })

  it('runs cannot be written -> the log goes on, lookups name the cause, and the index recovers', async () => {
    let isFull = true
    const disk = memoryDisk({
      onOperation: ({ kind, path }) =>
        isFull && kind === 'write' && path.includes('.keyindex') ? posixError('ENOSPC', path) : undefined,
    })
    const store = await openIndexedLog(disk)
    await store.append(pairsOf(500))
    await store.settle()
    await store.settle()
    await expect(store.get('k499')).rejects.toThrow(/of 500. A file operation failed with ENOSPC/)
    expect([store.runFiles(), store.indexes.stallOf(store.index)]).toEqual([
      [],
      expect.stringContaining('ENOSPC'),
    ])
    expect(store.index.isOutrun).toBe(false)
    isFull = false
    await store.settle()
    expect([await store.get('k499'), store.indexes.stallOf(store.index)]).toEqual(['v k499', null])
  })
})

describe('KEY-10: damage', () => {
  const filled = async (disk = memoryDisk()) => {
    const store = await openIndexedLog(disk)
    await store.append(pairsOf(300))
    await store.settle()
    return { disk, store }
  }
  /** Returns how many lookups had to wait for a rebuild. */
  const expectAllFound = async (store: Awaited<ReturnType<typeof openIndexedLog>>) => {
    let rebuilds = 0
    await store.settle()
    for (const key of keysOf(300).filter((_, i) => i % 7 === 0)) {
      let value = await store.get(key).catch((error) => error.code)
      while (value === 'KEY_INDEX_LOADING' && ++rebuilds < 5)
        value = await store
          .settle()
          .then(() => store.get(key))
          .catch((error) => error.code)
      expect(value).toBe(`v ${key}`)
    }
    return rebuilds
  }

  it.each([
    ['the header', 10, 0],
    ['an entry', 4_100, 1],
    ['a checksum', 8_191, 1],
  ])('a flipped bit in %s of a run -> rebuilt', async (_, position, rebuilds) => {
    const { disk, store } = await filled()
    const [name] = store.runFiles()
    await store.close()
    expect(disk.flip(`${LOG_PATH}/${name}`, position, 1)).toBe(true)
    const reopened = await openIndexedLog(disk, { seed: 2 })
    await expectAllFound(reopened)
    expect(reopened.indexes.damageCount).toBe(rebuilds)
    expect(reopened.runFiles()).not.toContain(name)
  })

  it.each([
    ['the value', (bytes: Buffer) => bytes.indexOf('v k150')],
    ['the key', (bytes: Buffer) => bytes.indexOf('k150')],
    ['the timestamp of the batch', () => 34],
  ])('a flipped bit in %s -> an error', async (_, positionIn) => {
    const { disk, store } = await filled()
    disk.flip(segmentPath(0), positionIn(Buffer.from(disk.peek(segmentPath(0))!)), 1)
    await expect(store.get('k150')).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
  })

  it('a bit flips in a run that is in use -> an error, then the record', async () => {
    const { disk, store } = await filled()
    disk.flip(store.index.runs[0]!.path, 4_100, 1)
    expect(await expectAllFound(store)).toBe(1)
  })

  it('a power loss at each file operation of the index -> every key is found', async () => {
    let crashAt = 0
    for (let hasCrashed = true; hasCrashed; ) {
      let count = 0
      crashAt++
      const disk = memoryDisk({
        onOperation: ({ path }) =>
          path.includes('.keyindex') && ++count >= crashAt ? new Promise(() => {}) : undefined,
      })
      const store = await openIndexedLog(disk)
      await store.append(pairsOf(300))
      await store.log.flush()
      await store.runClockUntil(
        () => count >= crashAt || (store.index.isCurrent && store.runFiles().length === 1),
      )
      hasCrashed = count >= crashAt
      await expectAllFound(
        await openIndexedLog(disk.afterPowerLoss(randomPowerLoss(seededRandom(crashAt))), { seed: 2 }),
      )
    }
    expect(crashAt).toBeGreaterThan(20)
  })
})
