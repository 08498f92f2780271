// Not every offset of a log has a record for a consumer, and no index says how many lack one. The two tools here read batches to find out,
// only where the log may have such offsets, and within a budget of bytes. Offsets that were not read count as records.
//
// - The *scan* (`scanHiddenOffsets`) counts the *hidden* offsets of a range: those of transaction markers, aborted batches and empty
//   batches. With `countsErased`, it adds those of erased records, unless the topic is compacted. It does not look for the gaps that
//   compaction leaves, so most of those count as records.
// - The *walk* (`walkRecords`) moves by a number of records, and counts only those that a consumer gets. So it skips the hidden offsets,
//   and also every gap that compaction or an erasure has left.
//
// An *erasure* removes the earlier records of a key on request (ADR 100). A `Replica` reads a partition's log in one *role*, as its leader
// or as a follower, and `hasEnded` once that role is over. `waitsForStore` lets its reads wait for records that are only in the object
// store.

import { totalBytes } from '../../base/bytes.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { baseOffsetOf, batchSizeOf, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import {
  type ConsumerBound,
  hasOnlyRemoteFrom,
  type ReadRequest,
  type ReadResult,
  type Replica,
} from './replica-read.ts'

/** The most that one request reads of a partition to get past hidden offsets. */
export const HIDDEN_SCAN_MAX_BYTES = 16 * 1024 * 1024
/** Most scans need only a marker or one batch. Each read costs at least this much of the budget. */
const FIRST_READ_BYTES = 4 * 1024
/** A scan's reads stay below the size at which a read takes a pooled buffer and starts a read-ahead. */
export const HIDDEN_READ_MAX_BYTES = 32 * 1024

interface HiddenScan extends Pick<ReadRequest, 'waitsForStore'> {
  readonly isolation: ConsumerBound
  readonly fromOffset: Offset
  readonly endOffset: Offset
  readonly maxBytes: number
  /** A smaller budget that replaces `maxBytes` once the scan has met a record that a consumer gets. Default: `maxBytes`. */
  readonly maxBytesWithRecord?: number
  /** Whether the offsets of erased records count too. */
  readonly countsErased?: boolean
}

interface HiddenOffsets {
  readonly count: number
  /** The end of the run of hidden offsets that begins at `fromOffset`, as far as it was read. */
  readonly runEndOffset: Offset
  readonly readBytes: number
}

/** Runs scans one after the other. No budget covers their memory, and a request can ask for one in thousands of partitions. */
export class ScanQueue {
  #last: Promise<unknown> = Promise.resolve()

  run<Result>(scan: () => Promise<Result>): Promise<Result> {
    const result = this.#last.then(scan)
    this.#last = result.catch(() => {})
    return result
  }
}

/**
 * Whether there may be transaction markers or aborted records from the offset on. Every aborted record precedes a marker, so there are none
 * after the last marker. The markers of records that are only in the object store are unknown, so those records may always have some.
 */
export function mayHideOffsetsFrom({ log }: Pick<Replica, 'log'>, offset: Offset): boolean {
  return offset <= log.transactions.lastMarkerOffset || hasOnlyRemoteFrom(log, offset)
}

/**
 * Whether erased records may have left gaps from the offset on. Despite its name, `compactedBelow` is the offset below which records may
 * have been removed for any reason, and an erasure raises it too. On a compacted topic, where it cannot tell the two apart, this is false.
 */
export function mayHaveErasedFrom({ log }: Pick<Replica, 'log'>, offset: Offset): boolean {
  return offset < log.compaction.compactedBelow && !log.compaction.isEnabled
}

/**
 * Counts the hidden offsets from `fromOffset` to `endOffset`, as far as the budget lasts.
 * @throws VltavaError as `Replica.read` does
 */
export async function scanHiddenOffsets(replica: Replica, scan: HiddenScan): Promise<HiddenOffsets> {
  const { isolation, fromOffset, endOffset, waitsForStore, maxBytesWithRecord = scan.maxBytes } = scan
  const found = { count: 0, runEndOffset: fromOffset, readBytes: 0 }
  let offset = fromOffset
  const mayHaveErased = (): boolean => scan.countsErased === true && mayHaveErasedFrom(replica, offset)
  while (offset < endOffset && (mayHideOffsetsFrom(replica, offset) || mayHaveErased())) {
    const hasMetRecord = offset > found.runEndOffset
    if (found.readBytes >= (hasMetRecord ? maxBytesWithRecord : scan.maxBytes)) break
    // The next role may have truncated the log below this one's bounds.
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const maxBytes = offset === fromOffset ? FIRST_READ_BYTES : HIDDEN_READ_MAX_BYTES
    const read = await replica.read({ offset, isolation, maxBytes, atLeastOneBatch: true, waitsForStore })
    if (read.batches.length === 0) break
    found.readBytes += Math.max(FIRST_READ_BYTES, totalBytes(read.batches))
    const aborted = new AbortedBatches(read.aborted)
    for (const part of read.batches)
      for (let at = 0; at < part.length && offset < endOffset; at += batchSizeOf(part, at)) {
        const nextOffset = Math.min(nextOffsetOf(part, at), endOffset)
        if (aborted.isHidden(part, at)) {
          found.count += nextOffset - offset
          if (offset === found.runEndOffset) found.runEndOffset = nextOffset
        } else if (mayHaveErased())
          found.count += countMissing(
            replica,
            part.subarray(at, at + batchSizeOf(part, at)),
            offset,
            nextOffset,
          )
        offset = nextOffset
      }
  }
  return found
}

/** The offsets in a range of the batch that have no record. */
function countMissing({ log }: Replica, batch: Uint8Array, fromOffset: Offset, endOffset: Offset): number {
  const [baseOffset, nextOffset] = [baseOffsetOf(batch, 0), nextOffsetOf(batch, 0)]
  const missing = nextOffset - baseOffset - recordsCountOf(batch, 0)
  if (missing === 0 || (fromOffset === baseOffset && endOffset === nextOffset)) return missing
  const cursor = new RecordCursor(batch, decompressRecords(batch, log.context.cpu))
  let count = endOffset - fromOffset
  while (cursor.next()) if (fromOffset <= cursor.offset && cursor.offset < endOffset) count--
  return count
}

export interface Walk extends Pick<ReadRequest, 'waitsForStore'> {
  /** With 'lastStableOffset', aborted records do not count. Those of open transactions always do. */
  readonly isolation: ConsumerBound
  readonly fromOffset: Offset
  /** Where the walk ends at the latest. It goes backward if this is below `fromOffset`. */
  readonly untilOffset: Offset
  readonly count: number
  readonly maxBytes: number
}

export interface Walked {
  /** Forward, the offset after the last record that was passed. Backward, that record's own offset. */
  readonly offset: Offset
  /** The records that were passed. A backward walk does not count those that it is sure to pass on its way to `untilOffset`. */
  readonly records: number
  /** False if the budget ended first. */
  readonly isComplete: boolean
}

/** A backward walk gives up a range once it has this many records too many, and tries a shorter one. */
const SURPLUS_RECORDS_MAX = 1024

/** False if every offset from this one on has a record, so that a walk needs no read. */
export function mayHaveGapsFrom(replica: Replica, offset: Offset): boolean {
  return (
    mayHideOffsetsFrom(replica, offset) ||
    offset < replica.log.compaction.compactedBelow ||
    // Reads leave out erased records even while the log still has them.
    replica.hidesErasedFrom?.(offset) === true
  )
}

/**
 * Moves through a log by records instead of offsets, for "the last N" and "shift by N".
 * @throws VltavaError as `Replica.read` does
 */
export function walkRecords(replica: Replica, walk: Walk): Promise<Walked> {
  const walker = new Walker(replica, walk)
  const { fromOffset, untilOffset, count } = walk
  return untilOffset < fromOffset ? walker.backward() : walker.forward(fromOffset, untilOffset, count)
}

/** Where the walk leads if each offset that it has not reached counts as a record. */
export function estimatedEnd({ fromOffset, untilOffset, count }: Walk, walked: Walked): Offset {
  const rest = walked.isComplete ? 0 : count - walked.records
  return untilOffset < fromOffset
    ? Math.max(untilOffset, walked.offset - rest)
    : Math.min(untilOffset, walked.offset + rest)
}

class Walker {
  readonly #replica: Replica
  readonly #walk: Walk
  #bytesLeft: number

  constructor(replica: Replica, walk: Walk) {
    this.#replica = replica
    this.#walk = walk
    this.#bytesLeft = walk.maxBytes
  }

  /**
   * A log can only be read forward, so this steps back one range of offsets at a time, and counts each range's records with `forward`. The
   * first range is a single batch, so that even a small budget makes progress. Each further one is twice as long, which crosses a gap of
   * any length in few steps. But after a range that had records, the next has at most as many offsets as records are still needed.
   */
  async backward(): Promise<Walked> {
    const { fromOffset, untilOffset, count } = this.#walk
    // So far, `records` were counted from `endOffset` to `fromOffset`. The next range has the `rangeSize` offsets before `endOffset`.
    let [endOffset, records, rangeSize] = [fromOffset, 0, 1]
    for (;;) {
      const lowest = Math.max(untilOffset, this.#replica.log.logStartOffset)
      const stillNeeded = count - records
      // The walk must go back at least one offset for each record that it still needs, and exactly one if the log has no gaps there.
      if (endOffset - stillNeeded <= lowest) return { offset: lowest, records, isComplete: true }
      if (stillNeeded === 0 || !mayHaveGapsFrom(this.#replica, endOffset - stillNeeded))
        return { offset: endOffset - stillNeeded, records: count, isComplete: true }
      // A range that has grown while crossing a gap may reach into far more records than are needed, so its count is cut off.
      const giveUpAt = rangeSize > stillNeeded ? stillNeeded + SURPLUS_RECORDS_MAX : Number.POSITIVE_INFINITY
      const range = await this.forward(Math.max(lowest, endOffset - rangeSize), endOffset, giveUpAt, lowest)
      if (!range.isComplete) return { offset: endOffset, records, isComplete: false }
      // A range whose count was cut off is tried again shorter. One with too few records is added, and the walk goes on before it.
      if (range.records === giveUpAt) rangeSize = stillNeeded
      else if (range.records < stillNeeded) {
        endOffset = range.startOffset
        records += range.records
        rangeSize = range.records === 0 ? 2 * rangeSize : Math.min(2 * rangeSize, count - records)
      } else {
        // The result lies in this range: read it again, past the surplus records and then one more, which is the wanted one. For example,
        // if it has records at 10, 12, 15, 16 and 19, and 2 are needed, pass 5 - 2 + 1 = 4. That ends at 17, just after the result, 16.
        // The budget is lifted, because the range was just read within it, so this at most doubles the cost.
        const bytesLeft = this.#bytesLeft
        this.#bytesLeft = Number.POSITIVE_INFINITY
        const found = await this.forward(range.startOffset, endOffset, range.records - stillNeeded + 1)
        if (this.#replica.log.logStartOffset <= range.startOffset)
          return { offset: found.offset - 1, records: count, isComplete: true }
        // Retention has shortened the range, so its count is out of date.
        this.#bytesLeft = bytesLeft
      }
    }
  }

  /** @param lowest the walk begins with the whole batch of `fromOffset`, but not below this offset */
  async forward(
    fromOffset: Offset,
    untilOffset: Offset,
    count: number,
    lowest: Offset = fromOffset,
  ): Promise<Walked & { readonly startOffset: Offset }> {
    const replica = this.#replica
    let [startOffset, offset, records] = [fromOffset, fromOffset, 0]
    while (offset < untilOffset && records < count) {
      if (!mayHaveGapsFrom(replica, offset)) {
        const passed = Math.min(untilOffset - offset, count - records)
        return { startOffset, offset: offset + passed, records: records + passed, isComplete: true }
      }
      const read = this.#bytesLeft > 0 ? await this.#read(offset, offset === fromOffset) : { batches: [] }
      if (read === null) {
        offset = Math.min(untilOffset, replica.log.logStartOffset)
        continue
      }
      if (read.batches.length === 0) return { startOffset, offset, records, isComplete: false }
      if (offset === fromOffset) {
        startOffset = Math.max(lowest, Math.min(offset, baseOffsetOf(read.batches[0]!, 0)))
        offset = startOffset
      }
      const aborted = new AbortedBatches(read.aborted)
      for (const part of read.batches)
        for (
          let at = 0;
          at < part.length && offset < untilOffset && records < count;
          at += batchSizeOf(part, at)
        ) {
          const endOffset = Math.min(nextOffsetOf(part, at), untilOffset)
          const passed = aborted.isHidden(part, at)
            ? { offset: endOffset, records: 0 }
            : this.#passRecords(
                part.subarray(at, at + batchSizeOf(part, at)),
                offset,
                endOffset,
                count - records,
              )
          offset = passed.offset
          records += passed.records
        }
    }
    return { startOffset, offset, records, isComplete: true }
  }

  /** Returns null if retention has deleted the offset. */
  async #read(offset: Offset, isFirst: boolean): Promise<Pick<ReadResult, 'batches' | 'aborted'> | null> {
    const replica = this.#replica
    // The next role may have truncated the log below this one's bounds.
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    try {
      const read = await replica.read({
        offset,
        isolation: offset < replica.bounds.lastStableOffset ? this.#walk.isolation : 'highWatermark',
        maxBytes: isFirst ? FIRST_READ_BYTES : HIDDEN_READ_MAX_BYTES,
        atLeastOneBatch: true,
        waitsForStore: this.#walk.waitsForStore,
      })
      const readBytes = totalBytes(read.batches)
      this.#bytesLeft -= Math.max(FIRST_READ_BYTES, readBytes)
      return read
    } catch (thrown) {
      if (thrown instanceof VltavaError && replica.log.logStartOffset > offset) return null
      throw thrown
    }
  }

  /** Passes up to `count` of the batch's records in a range of offsets. */
  #passRecords(
    batch: Uint8Array,
    fromOffset: Offset,
    endOffset: Offset,
    count: number,
  ): Pick<Walked, 'offset' | 'records'> {
    const [baseOffset, nextOffset] = [baseOffsetOf(batch, 0), nextOffsetOf(batch, 0)]
    const recordsCount = recordsCountOf(batch, 0)
    if (recordsCount === nextOffset - baseOffset) {
      const startOffset = Math.min(endOffset, Math.max(fromOffset, baseOffset))
      const records = Math.min(endOffset - startOffset, count)
      return { offset: startOffset + records, records }
    }
    if (recordsCount === 0 || (fromOffset <= baseOffset && nextOffset === endOffset && recordsCount < count))
      return { offset: endOffset, records: recordsCount }
    const { cpu } = this.#replica.log.context
    const cursor = new RecordCursor(batch, decompressRecords(batch, cpu))
    let records = 0
    while (cursor.next() && cursor.offset < endOffset)
      if (cursor.offset >= fromOffset && ++records === count) return { offset: cursor.offset + 1, records }
    return { offset: endOffset, records }
  }
}
