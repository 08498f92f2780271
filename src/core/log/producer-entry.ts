// How a batch or a truncation changes what a log remembers about one idempotent producer: its epoch, its next sequence number and its last
// five batches. Entries are immutable, so a change makes a new one.

import {
  baseOffsetOf,
  baseSequenceOf,
  baseTimestampOf,
  isLogAppendTime,
  lastOffsetDeltaOf,
  leaderEpochOf,
  logAppendTimeOf,
  maxTimestampOf,
  producerEpochOf,
} from '../../formats/record/batch-format.ts'
import { NO_SEQUENCE, sequenceAfter } from '../../formats/record/batch-sequence.ts'
import { readMarker } from '../../formats/record/transaction-marker.ts'
import type { Offset } from '../../model/ids.ts'
import { BATCHES_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { BatchMetadata, ProducerEntry } from './producer-table.ts'

export interface AppliedBatch {
  readonly bytes: Uint8Array
  /** The position of the batch in `bytes`. */
  readonly at: number
  readonly nowMs: number
  /** The fallback timestamp for a batch that compaction has emptied. */
  readonly wallMs: number
}

/**
 * Returns the entry after a batch of the producer. Batches arrive in offset order, except when a repair puts back a batch that was corrupt.
 * Such an older batch does not move the next sequence. If it also has another producer epoch than the entry, it changes only the two times,
 * `seenAtMs` and `maxTimestampMs`.
 */
export function entryWithBatch(entry: ProducerEntry | undefined, applied: AppliedBatch): ProducerEntry {
  const { bytes, at } = applied
  const baseSequence = baseSequenceOf(bytes, at)
  if (baseSequence === NO_SEQUENCE) return entryWithUnsequencedBatch(entry, applied)
  const batch = {
    baseSequence,
    count: lastOffsetDeltaOf(bytes, at) + 1,
    baseOffset: baseOffsetOf(bytes, at),
    leaderEpoch: leaderEpochOf(bytes, at),
    logAppendTimeMs: logAppendTimeOf(bytes, at),
  }
  const epoch = producerEpochOf(bytes, at)
  const seenAtMs = Math.floor(applied.nowMs)
  const timestampMs = producerTimestampOf(bytes, at)
  const maxTimestampMs = Math.max(entry?.maxTimestampMs ?? 0, timestampMs < 0 ? applied.wallMs : timestampMs)
  if (entry !== undefined && entry.epoch !== epoch && batch.baseOffset <= lastOffsetOf(entry))
    return { ...entry, seenAtMs, maxTimestampMs }
  const known = entry?.epoch === epoch ? entry.batches : []
  const isLatest = entry === undefined || batch.baseOffset > (known.at(-1)?.baseOffset ?? -1)
  return {
    epoch,
    nextSequence: isLatest ? sequenceAfter(baseSequence, batch.count) : entry.nextSequence,
    batches: lastBatchesWith(known, batch),
    seenAtMs,
    maxTimestampMs,
    coordinatorEpoch: entry?.coordinatorEpoch,
    markerOffset: entry?.markerOffset,
  }
}

/** For a producer of which only the epoch is known. */
export function entryWithoutSequence(epoch: number, nowMs: number): ProducerEntry {
  return {
    epoch,
    nextSequence: NO_SEQUENCE,
    batches: [],
    seenAtMs: Math.floor(nowMs),
    maxTimestampMs: 0,
    coordinatorEpoch: -1,
    markerOffset: -1,
  }
}

/**
 * Applies a batch that a coordinator wrote for the producer, such as a transaction marker, which has no sequence number. It counts as
 * activity of the producer (TX-23), and changes the next sequence only if it raises the epoch.
 */
function entryWithUnsequencedBatch(
  known: ProducerEntry | undefined,
  { bytes, at, nowMs }: AppliedBatch,
): ProducerEntry {
  const epoch = producerEpochOf(bytes, at)
  const marker = readMarker(bytes, at)
  const entry = known ?? entryWithoutSequence(epoch, nowMs)
  const isNewEpoch = epoch > entry.epoch
  return {
    epoch: isNewEpoch ? epoch : entry.epoch,
    nextSequence: isNewEpoch ? 0 : entry.nextSequence,
    batches: isNewEpoch ? [] : entry.batches,
    seenAtMs: Math.floor(nowMs),
    maxTimestampMs: entry.maxTimestampMs,
    coordinatorEpoch: Math.max(entry.coordinatorEpoch ?? -1, marker?.coordinatorEpoch ?? -1),
    markerOffset: Math.max(entry.markerOffset ?? -1, marker === null ? -1 : baseOffsetOf(bytes, at)),
  }
}

/**
 * Undoes the batches from `endOffset` on. The producer continues at its first truncated sequence. Older batches need not be read again,
 * because a producer never retries a batch that five others have followed. The producer epoch and the coordinator epoch stay, because
 * whoever they fenced is still fenced at the coordinator.
 */
export function entryTruncatedTo(entry: ProducerEntry, endOffset: Offset): ProducerEntry {
  if (lastOffsetOf(entry) < endOffset) return entry
  const { markerOffset } = entry
  const batches = entry.batches.filter(({ baseOffset }) => baseOffset < endOffset)
  return {
    ...entry,
    nextSequence: entry.batches[batches.length]?.baseSequence ?? entry.nextSequence,
    batches,
    markerOffset: markerOffset === undefined ? undefined : Math.min(markerOffset, endOffset - 1),
  }
}

/** The base offset of the producer's last batch or marker; -1 if none is known. */
function lastOffsetOf({ batches, markerOffset = -1 }: ProducerEntry): Offset {
  return Math.max(batches.at(-1)?.baseOffset ?? -1, markerOffset)
}

/**
 * The largest timestamp in the batch's header that is by the producer's clock. Once a producer's entry has been evicted from memory, a
 * retry is recognised by this timestamp. So it must not be the append time, which is new for each attempt.
 */
export function producerTimestampOf(bytes: Uint8Array, position: number): number {
  return isLogAppendTime(bytes, position) ? baseTimestampOf(bytes, position) : maxTimestampOf(bytes, position)
}

function lastBatchesWith(known: readonly BatchMetadata[], batch: BatchMetadata): readonly BatchMetadata[] {
  const { baseOffset } = batch
  if (known.length === 0 || known[known.length - 1]!.baseOffset < baseOffset) {
    // Shifting frees the slot for the push, which would otherwise grow the array to four times its size.
    const batches = known.slice(-BATCHES_IN_FLIGHT_MAX)
    if (batches.length === BATCHES_IN_FLIGHT_MAX) batches.shift()
    batches.push(batch)
    return batches
  }
  const before = known.filter((other) => other.baseOffset < baseOffset)
  const after = known.filter((other) => other.baseOffset > baseOffset)
  return [...before, batch, ...after].slice(-BATCHES_IN_FLIGHT_MAX)
}
