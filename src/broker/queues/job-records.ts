// Reads the records of some ranges of offsets, to show them as jobs. It bypasses the cache of `ShareLogReader`, so that an operator who
// looks at a queue evicts nothing that its workers need.

import { equalBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { idHeaderOf } from '../../core/keys/index-batches.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import type { OffsetRange } from '../../core/queues/record-ranges.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { describeQueueJob } from '../../formats/protocol/queues/queue-jobs.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { batchSizeOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { ID_MAX_BYTES } from '../../model/keys.ts'
import { JOB_KEY_PREVIEW_BYTES, JOB_VALUE_PREVIEW_BYTES } from '../../model/limits.ts'
import { HIDDEN_READ_MAX_BYTES } from '../partition/hidden-offsets.ts'
import type { ConsumerBound, ReadResult, Replica } from '../partition/replica-read.ts'

/** What one request reads and decompresses before it responds with what it has. The last batch may exceed it. */
const SCAN_MAX_BYTES = 4 * 1024 * 1024

/** If no other wanted job follows within this number of offsets, only the job's own batch is read. */
const NEARBY_OFFSETS = 100

export type JobRecord = Pick<ResponseOf<typeof describeQueueJob>, 'timestampMs' | 'preview'> & {
  readonly id?: Uint8Array
}

export interface JobScan {
  /** Ascending. */
  readonly ranges: readonly OffsetRange[]
  readonly limit: number
  readonly isolation: ConsumerBound
  readonly showsContent: boolean
  /** Leaves out the records with another key. */
  readonly key?: Uint8Array | null
  /** Whether a read waits for records that are only in the object store. Default false. */
  readonly waitsForStore?: boolean
}

export interface ScannedJobs {
  /** Ascending. Transaction markers, aborted records and deleted ones are missing. */
  readonly records: ReadonlyMap<Offset, JobRecord>
  /** The first offset of the ranges that was not examined; infinite if all were. */
  readonly nextOffset: Offset
}

/**
 * Returns the timestamp, and with `showsContent` a preview, of each record in the ranges. It stops after `limit` records or
 * `SCAN_MAX_BYTES`.
 * @throws VltavaError as `Replica.read` does
 */
export async function scanJobRecords(
  replica: Pick<Replica, 'log' | 'hasEnded' | 'read'>,
  cpu: ChecksumsAndCodecs,
  { ranges, limit, isolation, showsContent, key = null, waitsForStore }: JobScan,
): Promise<ScannedJobs> {
  const records = new Map<Offset, JobRecord>()
  let index = 0
  const firstWanted = (from: Offset): Offset => {
    while (index < ranges.length && ranges[index]!.lastOffset < from) index++
    return Math.max(from, ranges[index]?.firstOffset ?? Number.POSITIVE_INFINITY)
  }
  let offset = firstWanted(replica.log.logStartOffset)
  let spentBytes = 0
  while (index < ranges.length && spentBytes < SCAN_MAX_BYTES) {
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const isAlone =
      ranges[index]!.lastOffset === offset &&
      (ranges[index + 1]?.firstOffset ?? Infinity) > offset + NEARBY_OFFSETS
    const limits = { maxBytes: isAlone ? 1 : HIDDEN_READ_MAX_BYTES, atLeastOneBatch: true }
    const read = await replica.read({ offset, isolation, waitsForStore, ...limits })
    if (read.batches.length === 0)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${offset} is not readable yet; try again.`)
    for (const { batch, isHidden } of batchesOf(read)) {
      if (spentBytes >= SCAN_MAX_BYTES) break
      spentBytes += batch.length
      const endOffset = nextOffsetOf(batch, 0)
      if (endOffset <= offset) continue
      if (!isHidden) {
        const decompressed = decompressRecords(batch, cpu)
        spentBytes += decompressed?.length ?? 0
        const cursor = new RecordCursor(batch, decompressed)
        while (offset < endOffset && cursor.next()) {
          offset = firstWanted(Math.max(offset, cursor.offset))
          if (offset !== cursor.offset) continue
          if (key !== null && (cursor.keyBytes < 0 || !equalBytes(cursor.key()!, key))) continue
          records.set(offset, toJobRecord(cursor, showsContent))
          if (records.size === limit) return { records, nextOffset: firstWanted(offset + 1) }
        }
      }
      offset = firstWanted(Math.max(offset, endOffset))
    }
  }
  return { records, nextOffset: offset }
}

/** Splits a read into its batches. A batch is hidden if it is a transaction marker, or belongs to an aborted transaction. */
export function* batchesOf(
  read: ReadResult,
): Iterable<{ readonly batch: Uint8Array; readonly isHidden: boolean }> {
  const aborted = new AbortedBatches(read.aborted)
  for (const part of read.batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at))
      yield { batch: part.subarray(at, at + batchSizeOf(part, at)), isHidden: aborted.isHidden(part, at) }
}

function toJobRecord(cursor: RecordCursor, showsContent: boolean): JobRecord {
  const { timestampMs } = cursor
  if (!showsContent) return { timestampMs, preview: null }
  // A view would keep the whole batch in memory.
  const copy = (bytes: Uint8Array | null, maxBytes: number): Uint8Array | null =>
    bytes && new Uint8Array(bytes.subarray(0, maxBytes))
  const preview = {
    key: copy(cursor.key(), JOB_KEY_PREVIEW_BYTES),
    keyBytes: Math.max(0, cursor.keyBytes),
    value: copy(cursor.value(), JOB_VALUE_PREVIEW_BYTES),
    valueBytes: Math.max(0, cursor.valueBytes),
  }
  const id = copy(idHeaderOf(cursor), ID_MAX_BYTES)
  return { timestampMs, preview, ...(id && { id }) }
}
