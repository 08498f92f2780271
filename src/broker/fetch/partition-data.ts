// The result of reading one partition for a fetch, and its conversion to the response.
import { totalBytes } from '../../base/bytes.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { replicaFetch } from '../../formats/protocol/replica-fetch.ts'
import { batchSizeOf, isControl, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { Offset } from '../../model/ids.ts'
import type { ReadResult, ReplicaBounds } from '../partition/replica-read.ts'

/** One partition of a native fetch response. The schema for consumers omits `compactedBelow`. */
export type PartitionResponse = ResponseOf<typeof replicaFetch>['partitions'][number]

type ErrorOrDivergence = Pick<PartitionResponse, 'error' | 'diverging'>

export interface PartitionData extends ReadResult, ErrorOrDivergence {
  readonly batchesBytes: number
  /** Compaction may have removed records below this offset. A follower then accepts gaps in the offsets. */
  readonly compactedBelow: Offset
  /** Compaction may have removed tombstones and markers below this offset. Set only for a follower that fetches below it. */
  readonly removedBelow?: Offset
  /** Set for a follower that may lack some of the log's arrival marks. */
  readonly needsArrivals?: true
  /** Set if the response must include the partition even without records or new bounds. */
  readonly hasNews?: true
  /** Whether the fetch must complete now, even with fewer than `minBytes`. */
  readonly mustCompleteNow: boolean
  /** The size of the batches in the log, if `batches` is a smaller view of them. It counts for `minBytes` and `maxBytes`. */
  readonly storedBytes?: number
  /**
   * Set if the fetch session has moved on to this offset, after the batches. The broker may then *push* the records from there, which means
   * that it sends further responses without a new request.
   */
  readonly continuesAt?: Offset
}

export const ZERO_REPLICA_BOUNDS: ReplicaBounds = {
  logStartOffset: 0,
  localLogStartOffset: 0,
  lastStableOffset: 0,
  highWatermark: 0,
  logEndOffset: 0,
}

/**
 * The result of a successful read. By default, records from the object store complete the fetch at once: such a read ends with its object
 * or chunk, so waiting for `minBytes` would gain nothing.
 */
export function dataResult(
  { batches, bounds, isRemote = false }: ReadResult,
  compactedBelow = 0,
  mustCompleteNow = isRemote && batches.length > 0,
): PartitionData {
  const batchesBytes = totalBytes(batches)
  return {
    error: null,
    diverging: null,
    bounds,
    batches,
    batchesBytes,
    compactedBelow,
    mustCompleteNow,
    isRemote,
  }
}

export function errorResult(
  { error = null, diverging = null }: Partial<ErrorOrDivergence>,
  bounds = ZERO_REPLICA_BOUNDS,
  compactedBelow = 0,
): PartitionData {
  return { error, diverging, bounds, batches: [], batchesBytes: 0, compactedBelow, mustCompleteNow: true }
}

export function toPartitionResponse(data: PartitionData): PartitionResponse {
  const { error, diverging, batchesBytes, compactedBelow, removedBelow = 0, continuesAt } = data
  const { highWatermark, logStartOffset } = data.bounds
  return {
    error,
    diverging,
    highWatermark,
    logStartOffset,
    batchesBytes,
    compactedBelow,
    removedBelow,
    continuesAt,
  }
}

/** Counts the records without transaction markers. `parts` are buffers of whole batches, whose framing the log has validated. */
export function countRecords(parts: readonly Uint8Array[]): number {
  let records = 0
  for (const part of parts)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at))
      if (!isControl(part, at)) records += recordsCountOf(part, at)
  return records
}
