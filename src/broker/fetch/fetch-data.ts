// What the steps of a fetch pass to each other: the request in the form that both protocols and both kinds of fetchers share, the result of
// reading one partition, and the response.
//
// A distant fetcher would wait a round trip for new records. So its request can grant a *window*: a number of bytes that the broker may
// send before the next request. The broker uses it for *pushes*, which are further responses to the same request.

import { totalBytes } from '../../base/bytes.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { replicaFetch } from '../../formats/protocol/peer/replication.ts'
import { batchSizeOf, isControl, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { SendPush } from '../../io/net/router.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { ReadResult, ReplicaBounds } from '../partition/replica-read.ts'

export interface FetchRequest {
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly maxBytes: number
  readonly partitions: readonly TopicPartition[]
  readonly session: { readonly id: number; readonly epoch: number } | null
  readonly forgotten: readonly TopicPartition[]
  /** Set for a consumer that wants only the records with these keys. */
  readonly keys?: readonly Uint8Array[] | undefined
  /**
   * Whether a fetch session may hold back a new high watermark briefly, so that the next response carries it and no notification is needed.
   * The strategy's `canDelayHighWatermark` must also agree for the partition. Default false.
   */
  readonly allowsLateHighWatermarks?: boolean
  /** Whether a session reports every listed partition in this response, even once `maxBytes` is reached. Default false. */
  readonly reportsAllPartitions?: boolean
  /** Whether a session reports a new log start offset of an otherwise idle partition. Default false. */
  readonly reportsLogStartMoves?: boolean
  /** The size of the window. Default 0, which allows no pushes. */
  readonly windowBytes?: number | undefined
  /** With a window: how many earlier fetches of the session still await their response. The broker measures the round trip by it. */
  readonly fetchesInFlight?: number | undefined
  /** For how long a follower delayed this request after a response with `windowStands`. That time is no part of the round trip. */
  readonly heldMs?: number | undefined
}

export interface FetchResult {
  readonly body: {
    readonly sessionId: number | null
    /** In a session, the topic and partition of each entry of `partitions`. Without one it is empty, and they are in request order. */
    readonly about: readonly TopicPartition[]
    readonly partitions: readonly PartitionResponse[]
    /** Promises a follower pushes for STANDING_WINDOW_MS, so that it may delay its next request for that long. */
    readonly windowStands?: boolean
  }
  readonly payload: readonly Uint8Array[]
  /** The record batches and log offsets of each partition in `body`. */
  readonly data: readonly PartitionData[]
  /** The bytes that were searched for this response. They are not sent, but the quota counts them if they exceed the payload. */
  readonly scannedBytes?: number
  /** Sends the pushes of this request. It is called once the first response is sent, and the pushes end when it resolves. */
  readonly push?: (send: SendPush<FetchResult>) => Promise<void>
}

/** One partition of a native fetch response. The schema for consumers omits `compactedBelow`. */
export type PartitionResponse = ResponseOf<typeof replicaFetch>['partitions'][number]

type ErrorOrDivergence = Pick<PartitionResponse, 'error' | 'diverging'>

export interface PartitionData extends ReadResult, ErrorOrDivergence {
  readonly batchesBytes: number
  /** Compaction may have removed records below this offset. A follower then accepts gaps in the offsets. */
  readonly compactedBelow: Offset
  /** Compaction may have removed tombstones and markers below this offset. Set only for a follower that fetches below it. */
  readonly removedBelow?: Offset
  /** Set for a follower that may lack some of the log's arrival marks, which tell retention when the records reached the leader. */
  readonly needsArrivals?: true
  /** Set if the response must include the partition even without records or new bounds. */
  readonly hasNews?: true
  /** Whether the fetch must complete now, even with fewer than `minBytes`. */
  readonly mustCompleteNow: boolean
  /** The size of the batches in the log, if `batches` is a smaller view of them. It counts for `minBytes` and `maxBytes`. */
  readonly storedBytes?: number
  /** Set if the fetch session has moved on to this offset, after the batches. The next push begins there. */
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
