// One log with its key index, on an in-memory disk.
import { expect } from 'vitest'
import { TaskScope } from '../../../../src/base/async/task-scope.ts'
import { silentLog } from '../../../../src/base/log.ts'
import { KeyLookup } from '../../../../src/broker/keys/key-lookup.ts'
import { type Replica, readReplica, replicaBounds } from '../../../../src/broker/partition/replica-read.ts'
import { sliceOf, TOMBSTONE_FLAG } from '../../../../src/core/keys/key-entry.ts'
import { BatchBuilder } from '../../../../src/formats/record/batch-builder.ts'
import { forEachBatch, visitRecords } from '../../../../src/formats/record/batch-reader.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { KeyIndex } from '../../../../src/io/storage/keys/key-index.ts'
import { KeyIndexes } from '../../../../src/io/storage/keys/key-indexes.ts'
import { offsetAfter } from '../../../../src/io/storage/segment/tail-cache.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { cpu, LOG_PATH, openTestLog, seededRandom } from '../fixtures.ts'

export type Pair = readonly [key: string, value: string | null]

export function keyedBatch(pairs: readonly Pair[]): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: 8 * 1024 * 1024 })
  for (const [key, value] of pairs)
    builder.tryAppend({
      key: cpu.encodeUtf8(key),
      value: value === null ? null : cpu.encodeUtf8(value),
      timestampMs: 1,
    })
  return builder.build()
}

export async function openIndexedLog(
  disk: MemoryFileSystem,
  { seed = 1, maxBytes = 16 * 1024, segmentBytes = 2_000 } = {},
) {
  const clock = new ManualClock()
  const settings = { segmentBytes, cleanupCompacts: true, minCleanableDirtyRatio: 0, deleteRetentionMs: 0 }
  const { log } = await openTestLog(disk, { clock, settings, tailCacheBytes: 0 })
  const failures: unknown[] = []
  const environment = {
    clock,
    cpu,
    random: seededRandom(seed),
    log: silentLog,
    process: { fail: (_: string, error: unknown) => failures.push(error) },
  }
  const tasks = new TaskScope(environment as never)
  const indexes = new KeyIndexes({ environment, tasks, maxBytes })
  const index = indexes.open(log, () => log.logEndOffset)
  const lookup = new KeyLookup(environment as never)
  const runClockUntil = async (condition: () => boolean) => {
    for (let turns = 0; !condition(); turns++) {
      if (failures.length > 0 || turns > 100_000) throw failures[0] ?? new Error('The condition never held.')
      clock.runPending()
      await new Promise(setImmediate)
    }
  }
  const done = async <T>(work: Promise<T>): Promise<T> => {
    let isDone = false
    const settle = () => {
      isDone = true
    }
    work.then(settle, settle)
    await runClockUntil(() => isDone)
    return await work
  }
  const { get, history, compareWithScan } = readersOf(index, lookup)
  return {
    log,
    index,
    indexes,
    lookup,
    clock,
    runClockUntil,
    done,
    history,
    get: (key: string) => done(get(key)),
    expectEqualToScan: (keys: readonly string[]) => done(compareWithScan(keys)),
    append: (pairs: readonly Pair[], leaderEpoch = 0) =>
      log.appendAsLeader(keyedBatch(pairs), leaderEpoch).written,
    runFiles: () => disk.peekNames(LOG_PATH).filter((name) => name.includes('.keyindex')),
    /** Lets the periodic check run, and all work that it starts. */
    async settle() {
      clock.advance(1_000)
      await runClockUntil(() => tasks.runningCount === 0)
    },
    async close() {
      await done(indexes.close(index))
      await done(tasks.stop())
      await log.close()
    },
  }
}

function readersOf(index: KeyIndex, lookup: KeyLookup) {
  const { log } = index
  const replica: Replica = {
    log,
    hasEnded: false,
    truncations: 0,
    get bounds() {
      return replicaBounds(log, log.logEndOffset)
    },
    read: (request) => readReplica(replica, request),
  }
  const get = async (key: string) => {
    const value = (
      await lookup.latestRecord(
        { replica, index },
        cpu.encodeUtf8(key),
        log.logEndOffset,
        replica.bounds.lastStableOffset,
      )
    )?.cursor.value()
    return value ? cpu.decodeUtf8(value) : null
  }
  const history = async (keys: readonly string[], limit: number) => {
    const offsets: number[] = []
    for (let startOffset = log.logStartOffset; startOffset < log.logEndOffset; ) {
      const page = await index.history({
        keys: keys.map((key) => cpu.encodeUtf8(key)),
        startOffset,
        endOffset: log.logEndOffset,
        limit,
      })
      offsets.push(...page!.offsets)
      startOffset = page!.endOffset
    }
    return offsets
  }
  const compareWithScan = async (keys: readonly string[]) => {
    const records = await scan(index)
    const expected = keys
      .map((key) => records.findLast((record) => record.key === key))
      .map((last) => (last?.value == null ? [null, null] : [last.value, last.offset]))
    const actual = []
    for (const key of keys) {
      const hash = index.hasher.ofKey(sliceOf(cpu.encodeUtf8(key)))
      const entry = await lookup.latestEntry({ replica, index }, hash, {
        startOffset: 0,
        endOffset: log.logEndOffset,
      })
      actual.push([await get(key), entry === null || entry.flags & TOMBSTONE_FLAG ? null : entry.offset])
    }
    expect(actual).toEqual(expected)
    const some = keys.slice(0, 3)
    const retained = new Set(records.map(({ offset }) => offset))
    expect((await history(some, 5)).filter((offset) => retained.has(offset))).toEqual(
      records.filter(({ key }) => some.includes(key)).map(({ offset }) => offset),
    )
  }
  return { get, history, compareWithScan }
}

async function scan({ log }: KeyIndex) {
  const records: { key: string; value: string | null; offset: number }[] = []
  for (let offset = log.logStartOffset; offset < log.logEndOffset; ) {
    const parts = await log.read({
      offset,
      endOffset: log.logEndOffset,
      maxBytes: 60_000,
      atLeastOneBatch: true,
    })
    for (const part of parts)
      forEachBatch(part, (at, size) =>
        visitRecords(part.subarray(at, at + size), (one) => {
          records.push({
            key: cpu.decodeUtf8(one.key()!),
            value: one.value() && cpu.decodeUtf8(one.value()!),
            offset: one.offset,
          })
        }),
      )
    offset = offsetAfter(parts)
  }
  return records.filter(({ offset }) => offset >= log.logStartOffset)
}
