import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { silentLog } from '../../../src/base/log.ts'
import { PointGuard } from '../../../src/broker/common/point-guard.ts'
import type { PartitionLog } from '../../../src/io/storage/partition-log/partition-log.ts'
import { partitionKey } from '../../../src/model/ids.ts'

const KEY = partitionKey('t', 0)
const OTHER = partitionKey('t', 1)

function pointAt(endOffset: number) {
  const offsets = { startOffset: endOffset - 5, lastStableOffset: endOffset - 1, endOffset }
  return {
    atMs: endOffset,
    metadataOffset: 1,
    partitions: [{ topicId: 't', partition: 0, leaderEpoch: 0, lastEpoch: 0, ...offsets }],
  }
}

function guardAt(endOffset: number | null, write: () => Promise<void> = async () => {}, fits = true) {
  const changes: string[] = []
  const file = {
    write: () => write().then(() => void changes.push('written')),
    remove: async () => void changes.push('removed'),
    copies: { save: async () => fits && changes.push('copied') > 0 },
  }
  return {
    guard: new PointGuard(
      file,
      endOffset === null ? null : { ...pointAt(endOffset), copies: new Map() },
      silentLog,
    ),
    changes,
  }
}

function reach(guard: PointGuard, endOffset: number) {
  const next = guard.beginNext()
  next.setCut(pointAt(endOffset))
  next.awaited.clear()
  return next
}

describe('the guard of a point', () => {
  it('a cut is requested, arrives and is stored -> the limits hold everything, then the older of the two, and then the new point', async () => {
    const { guard } = guardAt(10)
    const limits = () => [KEY, OTHER].map((key) => guard.limitsOf(key).lastStableOffset)
    expect(limits()).toEqual([9, Infinity])
    const next = guard.beginNext()
    expect(limits()).toEqual([9, 0])
    next.setCut(pointAt(20))
    expect(limits()).toEqual([9, Infinity])
    expect(await guard.store(next, pointAt(20))).toBe(false)
    next.awaited.clear()
    expect(await guard.store(next, pointAt(20))).toBe(true)
    expect(limits()).toEqual([19, Infinity])
  })

  it.each([
    [10, []],
    [9, ['removed']],
  ])('SBY-07: a truncation to %i of a point at 10 -> %j', async (offset, expected) => {
    const { guard, changes } = guardAt(10)
    await guard.beforeDiscard(KEY, offset, 'a test')
    expect(changes).toEqual(expected)
  })

  it('SBY-07: a truncation below the next point while that is written -> it waits, and the new point is removed', async () => {
    const [isWriting, written] = [deferred<void>(), deferred<void>()]
    const { guard, changes } = guardAt(10, () => {
      isWriting.resolve()
      return written.promise
    })
    const stored = guard.store(reach(guard, 20), pointAt(20))
    await isWriting.promise
    const discard = guard.beforeDiscard(KEY, 15, 'a test')
    written.resolve()
    await Promise.all([stored, discard])
    expect([changes, guard.pointAtMs]).toEqual([['written', 'removed'], null])
  })

  it('SBY-07: a write fails, and may have taken effect -> any truncation removes the file', async () => {
    const { guard, changes } = guardAt(null, () => Promise.reject(new Error('full')))
    await expect(guard.store(reach(guard, 20), pointAt(20))).rejects.toThrow('full')
    guard.endNext()
    expect(guard.limitsOf(KEY).startOffset).toBe(0)
    await guard.beforeDiscard(KEY, 15, 'a test')
    expect(changes).toEqual(['removed'])
  })

  it.each([
    ['its copy fits', { fits: true, start: 5, isCancelled: false }, ['copied'], 10],
    ['its copy does not fit', { fits: false, start: 5, isCancelled: false }, ['removed'], null],
    ['it has lost its first records', { fits: true, start: 6, isCancelled: false }, ['removed'], null],
    ['its copy is cancelled', { fits: false, start: 5, isCancelled: true }, [], 10],
  ])('SBY-07: a log is emptied twice, and %s', async (_, { fits, start, isCancelled }, expected, atMs) => {
    const { guard, changes } = guardAt(10, undefined, fits)
    const source = { log: { firstReadableOffset: start } as PartitionLog, isCancelled: () => isCancelled }
    await guard.beforeDiscard(KEY, 0, 'a test', source)
    await guard.beforeDiscard(KEY, 0, 'a test', source)
    expect([changes, guard.pointAtMs]).toEqual([expected, atMs])
  })

  it('a log is copied -> it may delete records, but compacts and erases none until the next point', async () => {
    const { guard } = guardAt(10)
    const log = { firstReadableOffset: 0 } as PartitionLog
    await guard.beforeDiscard(KEY, 0, 'a test', { log, isCancelled: () => false })
    expect(guard.limitsOf(KEY)).toEqual({ startOffset: Infinity, lastStableOffset: 0, endOffset: 0 })
    await guard.store(reach(guard, 20), pointAt(20))
    expect([guard.limitsOf(KEY).lastStableOffset, guard.hasCopies]).toEqual([19, false])
  })

  it('SBY-07: a repair while a cut is pursued -> that cut is never stored', async () => {
    const { guard } = guardAt(null)
    const next = reach(guard, 20)
    await guard.beforeRepair(OTHER, 0)
    expect(await guard.store(next, pointAt(20))).toBe(false)
  })
})
