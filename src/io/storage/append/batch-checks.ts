// A leader assigns offsets to appended batches; a follower checks that they continue its log.
import { assert } from '../../../base/assert.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  isControl,
  lastOffsetDeltaOf,
  leaderEpochOf,
  nextOffsetOf,
  writeBaseOffsetAndEpoch,
} from '../../../formats/record/batch-format.ts'
import { MARKER_BYTES } from '../../../formats/record/transaction-marker.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import type { Append } from './append-queue.ts'

/** Writes offsets and leader epoch into whole validated batches, in place. Returns the offset after the last record. */
export function assignOffsetsAndEpoch(
  bytes: Uint8Array,
  start: { readonly baseOffset: Offset; readonly leaderEpoch: LeaderEpoch },
): Offset {
  const { leaderEpoch } = start
  let baseOffset = start.baseOffset
  let at = 0
  while (at < bytes.length) {
    writeBaseOffsetAndEpoch(bytes, at, { baseOffset, leaderEpoch })
    baseOffset += lastOffsetDeltaOf(bytes, at) + 1
    const sizeBytes = batchSizeOf(bytes, at)
    assert(
      sizeBytes >= HEADER_BYTES && sizeBytes <= BATCH_ABSOLUTE_MAX_BYTES,
      'a validated batch has a valid size',
    )
    at += sizeBytes
  }
  assert(at === bytes.length, 'an append holds whole batches only')
  assert(Number.isSafeInteger(baseOffset), 'the log has come to its last offset')
  return baseOffset
}

/**
 * Checks that validated batches from the leader are contiguous with the end of the follower's log.
 * @returns the append, without batches more than 2^31 offsets after the first, which one segment could not index.
 * @throws VltavaError CORRUPT_MESSAGE on an offset gap, a decreasing leader epoch, or an incomplete batch.
 */
export function checkContiguous(
  bytes: Uint8Array,
  end: { readonly offset: Offset; readonly leaderEpoch: LeaderEpoch },
): Append {
  let { offset, leaderEpoch } = end
  let firstOffset: Offset | undefined
  let newEpochs: EpochEntry[] | undefined
  let at = 0
  while (at < bytes.length) {
    const leftBytes = bytes.length - at
    const sizeBytes = leftBytes < HEADER_BYTES ? 0 : batchSizeOf(bytes, at)
    if (sizeBytes < HEADER_BYTES || sizeBytes > Math.min(leftBytes, BATCH_ABSOLUTE_MAX_BYTES)) {
      throw notContiguousError(`${leftBytes} bytes at offset ${offset} are no whole batch`)
    }
    const baseOffset = baseOffsetOf(bytes, at)
    if (baseOffset !== offset) {
      throw notContiguousError(
        `the next batch has the base offset ${baseOffset}, but the log ends at ${offset}`,
      )
    }
    firstOffset ??= baseOffset
    if (at > 0 && nextOffsetOf(bytes, at) - firstOffset > RELATIVE_OFFSET_MAX) break
    const epoch = leaderEpochOf(bytes, at)
    if (epoch < leaderEpoch || epoch < 0) {
      throw notContiguousError(
        `the batch at offset ${offset} has the leader epoch ${epoch} after ${leaderEpoch}`,
      )
    }
    if (epoch > leaderEpoch) {
      newEpochs ??= []
      newEpochs.push({ epoch, startOffset: baseOffset })
      leaderEpoch = epoch
    }
    offset = nextOffsetOf(bytes, at)
    if (offset <= baseOffset || !Number.isSafeInteger(offset)) {
      throw notContiguousError(`the batch at offset ${baseOffset} ends before it begins`)
    }
    at += sizeBytes
  }
  return {
    bytes: at === bytes.length ? bytes : bytes.subarray(0, at),
    baseOffset: firstOffset ?? offset,
    endOffset: offset,
    newEpochs: newEpochs ?? NO_EPOCHS,
  }
}

/** Whether the bytes consist only of transaction markers. The bytes need not be whole batches. */
export function hasOnlyMarkers(bytes: Uint8Array): boolean {
  if (bytes.length % MARKER_BYTES !== 0) return false
  for (let at = 0; at < bytes.length; at += MARKER_BYTES)
    if (!isControl(bytes, at) || batchSizeOf(bytes, at) !== MARKER_BYTES) return false
  return true
}

const NO_EPOCHS: readonly EpochEntry[] = Object.freeze([])

function notContiguousError(problem: string): VltavaError {
  return new VltavaError('CORRUPT_MESSAGE', `The batches do not continue the log: ${problem}.`)
}
