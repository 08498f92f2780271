// Transactional batches, and a naive model of what a log must derive from them.
import { expect } from 'vitest'
import { concatBytes } from '../../../../src/base/bytes.ts'
import type { AbortedTransaction } from '../../../../src/core/log/aborted-transactions.ts'
import {
  lastOffsetDeltaOf,
  withProducer,
  writeBaseOffsetAndEpoch,
} from '../../../../src/formats/record/batch-format.ts'
import { buildMarker } from '../../../../src/formats/record/special-batches.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { batchOf, cpu, LOG_PATH, openTestLog, type TestLogOptions } from '../fixtures.ts'

export const SNAPSHOT = `${LOG_PATH}/producer-state`

export function data(
  producerId: number,
  { epoch = 0, sequence = 0, records = 1, paddingBytes = 0 } = {},
): Uint8Array {
  const batch = batchOf({ text: 'v', key: 'k', records, paddingBytes })
  return withProducer(batch, {
    producerId,
    producerEpoch: epoch,
    baseSequence: sequence,
    isTransactional: true,
    cpu,
  })
}

function markerOf(commit: boolean) {
  return (producerId: number, { epoch = 0, coordinatorEpoch = 0, timestampMs = 1_000 } = {}): Uint8Array =>
    buildMarker({ producerId, producerEpoch: epoch, commit, coordinatorEpoch }, timestampMs, cpu)
}

export const commit = markerOf(true)
export const abort = markerOf(false)
export const plain = (): Uint8Array => batchOf({ text: 'v', key: 'k' })

/** Transactions of two offsets each. */
export function aborts(count: number, producerId = 1): Uint8Array[] {
  const pair = [data(producerId), abort(producerId)]
  return Array.from({ length: 2 * count }, (_, i) => pair[i % 2]!.slice())
}

export async function open(disk: MemoryFileSystem, options: TestLogOptions = {}): Promise<PartitionLog> {
  return (await openTestLog(disk, { toleratesCorruption: true, ...options })).log
}

/** Stamps the batches in place, and appends them at once as a follower does. */
export function replicate(log: PartitionLog, batches: readonly Uint8Array[], leaderEpoch = 1): Promise<void> {
  let baseOffset = log.logEndOffset
  for (const batch of batches) {
    writeBaseOffsetAndEpoch(batch, 0, { baseOffset, leaderEpoch })
    baseOffset += lastOffsetDeltaOf(batch, 0) + 1
  }
  return log.appendAsFollower(concatBytes(batches)).written
}

export function stableOffset(log: PartitionLog): number {
  return log.transactions.lastStableOffset(log.logEndOffset)
}

/** Such as "1: 0-2", for producer 1 with its first batch at 0 and its marker at 2. */
export async function abortedOf(
  log: PartitionLog,
  from = log.logStartOffset,
  end = log.logEndOffset,
): Promise<string[]> {
  const aborted = await log.transactions.abortedIn(from, end)
  return aborted.map(
    ({ producerId, firstOffset, lastOffset }) => `${producerId}: ${firstOffset}-${lastOffset}`,
  )
}

export function indexFilesOf(disk: MemoryFileSystem, path = LOG_PATH): string[] {
  return disk.peekNames(path).filter((name) => name.includes('.txnindex'))
}

/** One for each offset. */
export type ModelBatch = readonly [kind: 'data' | 'commit' | 'abort' | 'plain', producerId: number]

const TEMPLATES = Array.from({ length: 10 }, (_, id) => ({
  data: data(id),
  commit: commit(id),
  abort: abort(id),
  plain: plain(),
}))

/** For the producers 0 to 9. */
export function build([kind, producerId]: ModelBatch): Uint8Array {
  return TEMPLATES[producerId]![kind].slice()
}

/** An open transaction ends at Infinity. */
function transactionsOf(model: readonly ModelBatch[], startOffset: number): AbortedTransaction[] {
  const all: { producerId: number; firstOffset: number; lastOffset: number }[] = []
  const openById = new Map<number, (typeof all)[number]>()
  for (let offset = startOffset; offset < model.length; offset++) {
    const [kind, producerId] = model[offset]!
    const current = openById.get(producerId)
    if (kind === 'data' && current === undefined) {
      all.push({ producerId, firstOffset: offset, lastOffset: Number.POSITIVE_INFINITY })
      openById.set(producerId, all.at(-1)!)
    } else if ((kind === 'commit' || kind === 'abort') && current !== undefined) {
      current.lastOffset = offset
      openById.delete(producerId)
    }
  }
  return all
}

/** A log may or may not remember the batches below its start. While it starts at 0, both bounds are the same. */
export async function expectToMatch(
  log: PartitionLog,
  model: readonly ModelBatch[],
  probeOffset: number,
): Promise<void> {
  const { logStartOffset, logEndOffset, transactions } = log
  const [remaining, ever] = [transactionsOf(model, logStartOffset), transactionsOf(model, 0)]
  const stableAt = (known: readonly AbortedTransaction[], highWatermark: number): number => {
    const oldest = known.find(({ lastOffset }) => lastOffset >= highWatermark)
    return Math.max(logStartOffset, Math.min(highWatermark, oldest?.firstOffset ?? highWatermark))
  }
  expect(logEndOffset).toBe(model.length)
  expect(stableOffset(log)).toBeGreaterThanOrEqual(stableAt(ever, logEndOffset))
  for (const highWatermark of [probeOffset, logEndOffset])
    expect(transactions.lastStableOffset(highWatermark)).toBeLessThanOrEqual(
      stableAt(remaining, highWatermark),
    )

  const coveredOffsets = (ranges: readonly AbortedTransaction[], from: number, end: number): string => {
    const offsets: number[] = []
    for (const { producerId, firstOffset, lastOffset } of ranges) {
      for (let offset = Math.max(from, firstOffset); offset < Math.min(end, lastOffset); offset++)
        if (model[offset]![0] === 'data' && model[offset]![1] === producerId) offsets.push(offset)
    }
    return offsets.sort((a, b) => a - b).join()
  }
  const aborted = remaining.filter(({ lastOffset }) => model[lastOffset]?.[0] === 'abort')
  for (const [from, end] of [
    [logStartOffset, probeOffset],
    [probeOffset, logEndOffset],
  ] as const)
    expect(coveredOffsets(await transactions.abortedIn(from, end), from, end)).toBe(
      coveredOffsets(aborted, from, end),
    )
  const actualOpen = transactions.openTransactions().map((each) => ({ ...each, lastOffset: logEndOffset }))
  const expectedOpen = remaining.filter(({ lastOffset }) => lastOffset > logEndOffset)
  expect(coveredOffsets(actualOpen, logStartOffset, logEndOffset)).toBe(
    coveredOffsets(expectedOpen, logStartOffset, logEndOffset),
  )
}
