// The single path by which a broker reads record batches from a log: for consumers, followers, point reads and repairs.
// A read never waits for new records, so it has no deadline. Waiting is up to the request, which may span many partitions.

import { assert } from '../../base/assert.ts'
import { andThen } from '../../base/async/maybe-async.ts'
import {
  type AbortedTransaction,
  abortedInBatches,
  hasTransactionalBatch,
} from '../../core/log/aborted-transactions.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import type { RemoteBatches, RemoteReads } from '../object-storage/reads/remote-reads.ts'

/** The offsets that delimit a replica's log at one moment. The upper bounds are exclusive. */
export interface ReplicaBounds {
  readonly logStartOffset: Offset
  /** The first offset on the local disk. Without tiered storage it equals the log start offset. */
  readonly localLogStartOffset: Offset
  /** The limit for read_committed consumers. Without open transactions it equals the high watermark. */
  readonly lastStableOffset: Offset
  readonly highWatermark: Offset
  readonly logEndOffset: Offset
}

export function replicaBounds(log: PartitionLog, highWatermark: Offset): ReplicaBounds {
  const { logStartOffset, localLogStartOffset, logEndOffset } = log
  const lastStableOffset = log.transactions.lastStableOffset(highWatermark)
  return { logStartOffset, localLogStartOffset, lastStableOffset, highWatermark, logEndOffset }
}

export type ConsumerBound = 'lastStableOffset' | 'highWatermark'

export function consumerBound(isolation: IsolationLevel = 'read_committed'): ConsumerBound {
  return isolation === 'read_committed' ? 'lastStableOffset' : 'highWatermark'
}

/** The transaction that keeps the last stable offset below the high watermark, unless its marker is already written. */
export function blockingTransaction(
  log: PartitionLog,
  { lastStableOffset, highWatermark }: ReplicaBounds,
  wallMs: number,
): OpenTransactionReport | undefined {
  const oldest = lastStableOffset < highWatermark ? log.transactions.oldestOpenTransaction : undefined
  if (oldest === undefined || oldest.firstOffset > lastStableOffset) return undefined
  const { producerId, firstOffset, startedAtMs } = oldest
  return { producerId, firstOffset, ageMs: Math.max(0, Math.round(wallMs - startedAtMs)) }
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
  readonly isolation: ConsumerBound | 'logEndOffset'
  /** Exclusive. Stops the read before the bound of `isolation`. */
  readonly endOffset?: Offset
  /**
   * Whether to wait for records that must be fetched from the object store. The caller must then hold nothing that local reads need, such
   * as response memory. By default, such a read gets only what is cached, and throws if it would have to wait.
   */
  readonly waitsForStore?: boolean | undefined
}

export interface ReadResult {
  readonly batches: readonly Uint8Array[]
  /** The bounds when the read began. */
  readonly bounds: ReplicaBounds
  /** For a read up to the last stable offset with transactional batches: the aborted transactions among those batches. */
  readonly aborted?: readonly AbortedTransaction[]
  /** Whether the batches come from the object store. The log's transaction state then says nothing about them. */
  readonly isRemote?: boolean
}

export interface Replica {
  readonly log: PartitionLog
  readonly remoteReads?: RemoteReads | undefined
  readonly bounds: ReplicaBounds
  /** Whether the leader or follower role has ended, after which a new leader may overwrite the log. */
  readonly hasEnded: boolean
  /** The number of truncations so far. A truncation invalidates the reads in flight. */
  readonly truncations: number
  /** Whether `read` may leave out erased records that the log still has, at this offset or after it. */
  hidesErasedFrom?(offset: Offset): boolean
  /**
   * Reads whole batches, starting with the one that contains the offset. Synchronous unless it has to read a file.
   * @throws VltavaError NOT_LEADER_OR_FOLLOWER if the role ended during the read, OFFSET_NOT_AVAILABLE if the log was truncated
   *   or lost aborted transactions during the read, and the errors of `PartitionLog.read` and `RemoteReads.readCached`
   */
  read(request: ReadRequest): ReadResult | Promise<ReadResult>
}

/** Whether the offset is in the log, but not on this replica's disk. */
export function isOnlyRemote(log: PartitionLog, offset: Offset): boolean {
  const range = log.remoteRange
  return (
    range !== null &&
    offset >= range.startOffset &&
    offset < Math.min(log.firstReadableOffset, range.endOffset)
  )
}

/** Whether any offset from this one on is only in the store. */
export function hasOnlyRemoteFrom(log: PartitionLog, offset: Offset): boolean {
  return isOnlyRemote(log, Math.max(offset, log.remoteRange?.startOffset ?? 0))
}

export function requireRemoteReads({ remoteReads }: Pick<Replica, 'remoteReads'>): RemoteReads {
  assert(remoteReads !== undefined, 'a replica with a remote part can read it')
  return remoteReads
}

/**
 * Reads from the disk, or from the object store if only that has the offset. A read up to the log end, such as a follower's, gets only what
 * is on the disk.
 */
export function readReplica(
  replica: Omit<Replica, 'read'>,
  request: ReadRequest,
): ReadResult | Promise<ReadResult> {
  if (request.isolation === 'logEndOffset') return readLocal(replica, request)
  if (isOnlyRemote(replica.log, request.offset)) return readRemote(replica, request)
  const read = readLocal(replica, request)
  if (!(read instanceof Promise)) return read
  // If local retention has deleted the records during the read, read them from the store. OFFSET_OUT_OF_RANGE would make the consumer skip
  // them.
  return read.catch((thrown: unknown) => {
    if (!(thrown instanceof VltavaError) || !isOnlyRemote(replica.log, request.offset)) throw thrown
    if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    return readRemote(replica, request)
  })
}

function readRemote(replica: Omit<Replica, 'read'>, request: ReadRequest): ReadResult | Promise<ReadResult> {
  const { log, bounds } = replica
  const { offset, isolation, maxBytes, atLeastOneBatch } = request
  const endOffset = Math.min(request.endOffset ?? Number.POSITIVE_INFINITY, bounds[isolation])
  if (maxBytes <= 0 || offset >= endOffset) return { batches: [], bounds }
  const toResult = ({ batches, aborted }: RemoteBatches): ReadResult =>
    isolation === 'lastStableOffset' && hasTransactionalBatch(batches)
      ? { batches, bounds, isRemote: true, aborted: abortedInBatches(batches, aborted) }
      : { batches, bounds, isRemote: true }
  const remoteReads = requireRemoteReads(replica)
  const limits = { offset, endOffset, maxBytes, atLeastOneBatch }
  if (request.waitsForStore !== true) return toResult(remoteReads.readCached(log, limits))
  const { truncations } = replica
  return remoteReads.read(log, limits).then((read) => {
    requireSameLog(replica, { truncations })
    return toResult(read)
  })
}

function readLocal(
  replica: Omit<Replica, 'read'>,
  { offset, isolation, endOffset: limit = Number.POSITIVE_INFINITY, maxBytes, atLeastOneBatch }: ReadRequest,
): ReadResult | Promise<ReadResult> {
  const { log, bounds, truncations } = replica
  const endOffset = Math.min(limit, bounds[isolation])
  if (offset >= endOffset || maxBytes <= 0) return { batches: [], bounds }
  const read = log.read({ offset, endOffset, maxBytes, atLeastOneBatch })
  const needsAborted = isolation === 'lastStableOffset' && log.transactions.isUsed
  if (!(read instanceof Promise) && !(needsAborted && hasTransactionalBatch(read)))
    return { batches: read, bounds }
  const start = { offset, bounds, truncations, abortedRevision: log.transactions.abortedRevision }
  if (!(read instanceof Promise)) return withAborted(replica, start, read)
  return read.then((batches) => {
    requireSameLog(replica, start)
    return needsAborted && hasTransactionalBatch(batches)
      ? withAborted(replica, start, batches)
      : { batches, bounds }
  })
}

interface ReadStart {
  readonly offset: Offset
  readonly bounds: ReplicaBounds
  readonly truncations: number
  readonly abortedRevision: number
}

export function requireSameLog(
  replica: Omit<Replica, 'read'>,
  { truncations }: Pick<ReadStart, 'truncations'>,
): void {
  if (replica.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
  if (replica.truncations !== truncations) throw new VltavaError('OFFSET_NOT_AVAILABLE')
}

/**
 * Adds the aborted transactions among the batches to the result, from the log's index of aborted transactions. Every transaction of the
 * batches had ended when the read began, so the index gains no entry for them afterwards (TX-14). It can lose entries together with their
 * records, though. Aborted batches would then pass as committed, so the read fails if records were deleted meanwhile.
 */
function withAborted(
  replica: Omit<Replica, 'read'>,
  start: ReadStart,
  batches: readonly Uint8Array[],
): ReadResult | Promise<ReadResult> {
  const { log } = replica
  const complete = (candidates: readonly AbortedTransaction[]): ReadResult => {
    requireSameLog(replica, start)
    if (
      log.localLogStartOffset > start.offset ||
      isOnlyRemote(log, start.offset) ||
      log.transactions.abortedRevision !== start.abortedRevision
    )
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'Records were deleted during the read; try again.')
    return { batches, bounds: start.bounds, aborted: abortedInBatches(batches, candidates) }
  }
  const candidates = log.transactions.abortedIn(start.offset, offsetAfter(batches))
  return andThen(candidates, complete)
}
