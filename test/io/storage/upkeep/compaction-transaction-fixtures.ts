// Transactions in compacted test logs: how they are written, copied and read.
import { expect } from 'vitest'
import { hasMissedRemovals } from '../../../../src/core/log/compaction.ts'
import {
  isControl,
  isTransactional,
  producerIdOf,
  updateCrc,
  writeProducerFields,
} from '../../../../src/formats/record/batch-format.ts'
import {
  buildMarker,
  clipLeadingEmptyBatch,
  readMarker,
} from '../../../../src/formats/record/special-batches.ts'
import type { FetchRepairBatches } from '../../../../src/io/storage/partition-log/log-repair.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { cpu, joined } from '../fixtures.ts'
import {
  batchesOf,
  type KeyedRecord,
  keyedBatch,
  lastOf,
  type Pair,
  recordsIn,
} from './compaction-fixtures.ts'

/** Builds the batches of one producer. Without sequences they are those that a group coordinator writes for it. */
export class TransactionalBatches {
  readonly #producerId: number
  #producerEpoch = 0
  #sequence: number

  constructor(producerId: number, { hasSequences = true } = {}) {
    this.#producerId = producerId
    this.#sequence = hasSequences ? 0 : -1
  }

  data(...pairs: readonly Pair[]): Uint8Array {
    const batch = keyedBatch(pairs)
    const producer = { producerId: this.#producerId, producerEpoch: this.#producerEpoch }
    writeProducerFields(batch, 0, { ...producer, baseSequence: this.#sequence, isTransactional: true })
    if (this.#sequence >= 0) this.#sequence += pairs.length
    return updateCrc(batch, cpu)
  }

  end(outcome: 'commit' | 'abort', { raisesEpoch = false } = {}): Uint8Array {
    if (raisesEpoch) {
      this.#producerEpoch++
      this.#sequence = Math.min(this.#sequence, 0)
    }
    const producer = { producerId: this.#producerId, producerEpoch: this.#producerEpoch }
    return buildMarker({ ...producer, commit: outcome === 'commit', coordinatorEpoch: 0 }, 1_000, cpu)
  }
}

export async function append(log: PartitionLog, ...batches: readonly Uint8Array[]): Promise<void> {
  for (const batch of batches) await log.appendAsLeader(batch.slice(), 1).written
  await log.flush()
}

export async function markerOffsets(log: PartitionLog): Promise<number[]> {
  return (await batchesOf(log)).filter(({ bytes }) => isControl(bytes, 0)).map(({ baseOffset }) => baseOffset)
}

export function valuesByKey(records: readonly KeyedRecord[]): Record<string, string> {
  return Object.fromEntries(
    [...lastOf(records)].flatMap(([key, { value }]) => (value === null ? [] : [[key, value]])),
  )
}

/** What read_committed returns. Also checks that the index agrees with the markers, from which a copy would rebuild it. */
export async function committedRecords(log: PartitionLog): Promise<KeyedRecord[]> {
  const lastStableOffset = log.transactions.lastStableOffset(log.logEndOffset)
  const aborted = await log.transactions.abortedIn(log.logStartOffset, lastStableOffset)
  const batches = await batchesOf(log)
  const committed = batches.filter(({ bytes, baseOffset }, i) => {
    if (baseOffset >= lastStableOffset || isControl(bytes, 0)) return false
    if (!isTransactional(bytes, 0)) return true
    const id = producerIdOf(bytes, 0)
    const marker = batches
      .slice(i)
      .map((later) => readMarker(later.bytes, 0))
      .find((found) => found?.producerId === id)
    const isAborted = aborted.some(
      ({ producerId, firstOffset, lastOffset }) =>
        producerId === id && firstOffset <= baseOffset && baseOffset < lastOffset,
    )
    expect(marker?.commit, `the marker of the batch at ${baseOffset}`).toBe(!isAborted)
    return !isAborted
  })
  return recordsIn(committed)
}

/** Copies up to `count` batches with the steps of a follower. */
export async function copyBatches(
  follower: PartitionLog,
  leader: PartitionLog,
  count = Number.POSITIVE_INFINITY,
): Promise<void> {
  if (follower.logEndOffset >= leader.logEndOffset) return
  const { compactedBelow, removedBelow } = leader.compaction
  const own = { logEndOffset: follower.logEndOffset, removedBelow: follower.compaction.removedBelow }
  if (hasMissedRemovals(own, { removedBelow, highWatermark: leader.logEndOffset }))
    await follower.truncateFullyAndStartAt(0)
  await follower.compaction.recordLeaderCompaction({ compactedBelow, removedBelow })
  for (const { bytes } of (await batchesOf(leader, follower.logEndOffset)).slice(0, count))
    await follower.appendAsFollower(clipLeadingEmptyBatch(bytes, follower.logEndOffset, cpu)[0]!).written
  await follower.flush()
}

export function repairSource(log: PartitionLog): FetchRepairBatches {
  return async (offset) => {
    const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
    return { bytes: joined(parts), compactedBelow: log.compaction.compactedBelow, ...log.compaction.level }
  }
}
