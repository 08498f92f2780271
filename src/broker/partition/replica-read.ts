// The single path by which a broker reads record batches from a log: for consumers, followers, point reads and repairs.
// A read never waits for new records, so it has no deadline. Waiting is up to the request, which may span many partitions.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { PartitionLog } from '../../storage/partition-log/partition-log.ts'

/** The offsets that delimit a replica's log at one moment. The upper bounds are exclusive. */
export interface ReplicaBounds {
  readonly logStartOffset: Offset
  /** The first offset on the local disk. Without tiered storage it equals the log start offset. */
  readonly localLogStartOffset: Offset
  /** The limit for read_committed consumers. Without transactions it equals the high watermark. */
  readonly lastStableOffset: Offset
  readonly highWatermark: Offset
  readonly logEndOffset: Offset
}

export function replicaBounds(log: PartitionLog, highWatermark: Offset): ReplicaBounds {
  const { logStartOffset, localLogStartOffset, logEndOffset } = log
  return { logStartOffset, localLogStartOffset, lastStableOffset: highWatermark, highWatermark, logEndOffset }
}

export function describeBounds({ logStartOffset, logEndOffset, highWatermark }: ReplicaBounds): string {
  return `the log goes from ${logStartOffset} to ${logEndOffset}, committed up to ${highWatermark}`
}

export interface ReadLimit {
  readonly maxBytes: number
  /** Whether the first batch is returned even if it exceeds `maxBytes`. */
  readonly atLeastOneBatch: boolean
}

export interface ReadRequest extends ReadLimit {
  readonly offset: Offset
  /** The bound at which the read stops, like Kafka's FetchIsolation. */
  readonly isolation: 'lastStableOffset' | 'highWatermark' | 'logEndOffset'
  /** Exclusive. Stops the read before the bound of `isolation`. */
  readonly endOffset?: Offset
}

export interface ReadResult {
  readonly batches: readonly Uint8Array[]
  /** The bounds when the read began. */
  readonly bounds: ReplicaBounds
}

export interface Replica {
  readonly log: PartitionLog
  readonly bounds: ReplicaBounds
  /** Whether the leader or follower role has ended, after which a new leader may overwrite the log. */
  readonly hasEnded: boolean
  /** The number of truncations so far. A truncation invalidates the reads in flight. */
  readonly truncations: number
  /**
   * Reads whole batches, starting with the one that contains the offset. Synchronous unless it has to read a file.
   * @throws VltavaError NOT_LEADER_OR_FOLLOWER if the role ended during the read, OFFSET_NOT_AVAILABLE if the log was truncated
   *   during the read, and the errors of `PartitionLog.read`
   */
  read(request: ReadRequest): ReadResult | Promise<ReadResult>
}

export function readReplica(
  replica: Omit<Replica, 'read'>,
  { offset, isolation, endOffset: limit = Number.POSITIVE_INFINITY, maxBytes, atLeastOneBatch }: ReadRequest,
): ReadResult | Promise<ReadResult> {
  const { log, bounds, truncations } = replica
  const endOffset = Math.min(limit, bounds[isolation])
  if (offset >= endOffset || maxBytes <= 0) return { batches: [], bounds }
  const read = log.read({ offset, endOffset, maxBytes, atLeastOneBatch })
  if (!(read instanceof Promise)) return { batches: read, bounds }
  return read.then((batches) => {
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    if (replica.truncations !== truncations) throw new VltavaError('OFFSET_NOT_AVAILABLE')
    return { batches, bounds }
  })
}
