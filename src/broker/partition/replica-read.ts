// Reads record batches from a replica, on its disk or in the object store, for consumers, followers and repairs. A read never waits
// for new records, so it has no deadline. Waiting is up to the request, which may span many partitions.
//
// Consumers read from a `ReadableReplica`, which is the partition's `LeaderRole` or a `ReadableFollower`.
import { assert } from '../../base/assert.ts'
import { andThen } from '../../base/async/promises.ts'
import {
  type AbortedTransaction,
  abortedInBatches,
  hasTransactionalBatch,
} from '../../core/log/aborted-transactions.ts'
import {
  checkFollowerReadPosition,
  checkLeaderEpoch,
  type DivergingEpoch,
  type FetchPosition,
  type ReadError,
} from '../../core/replication/log-position.ts'
import type { PartitionFollower } from '../../core/replication/partition-follower.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import type { RemoteBatches, RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import type { PartitionTargetState, RoleContext, RoleHost } from './role-context.ts'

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

export interface ConsumerFetchPosition extends FetchPosition {
  readonly isolation?: IsolationLevel | undefined
}

/** A replica that serves consumers in one leader epoch. */
export interface ReadableReplica extends Replica {
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
  /** Throws FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH if the epochs differ. -1 skips the check. */
  checkEpoch(currentLeaderEpoch: LeaderEpoch): void
  /** Returns null if a consumer may read from the position. Throws if the replica cannot serve reads right now. */
  checkPosition(position: ConsumerFetchPosition): ReadError | DivergingEpoch | null
}

export function requireLeaderEpoch(
  currentLeaderEpoch: LeaderEpoch,
  own: { readonly kind: 'leader' | 'follower'; readonly leaderEpoch: LeaderEpoch },
): void {
  if (currentLeaderEpoch < 0) return
  const code = checkLeaderEpoch(currentLeaderEpoch, own.leaderEpoch)
  if (code === null) return
  const detail = `The request is of leader epoch ${currentLeaderEpoch}, this ${own.kind} is in ${own.leaderEpoch}.`
  throw new VltavaError(code, detail)
}

/**
 * The fetcher that connects a follower to its leader. `heardAtMs` is when the leader last sent it something. A leader may delay the news of
 * a higher high watermark, unless the follower's broker has consumers that need it.
 */
export interface LeaderLiveness {
  readonly heardAtMs: number
  /** Asks the leader to send new high watermarks without delay, because a consumer reads from this broker. */
  onConsumerRead?(): void
  /** After `onConsumerRead`: resolves when the delayed high watermarks have arrived or are overdue; null if none are expected. */
  readonly delayedHighWatermarks?: Promise<void> | null
}

/**
 * Serves committed records to the consumers near a follower (KIP-392), up to the follower's own high watermark. It must refuse reads
 * whenever its log may differ from the committed one, as before the current leader has confirmed that this log is a prefix of its own.
 * `unavailableError` has all the cases. A rejected consumer falls back to the leader.
 */
export class ReadableFollower implements ReadableReplica {
  readonly log: PartitionLog
  readonly stateMachine: PartitionFollower
  readonly remoteReads: RemoteReads | undefined
  readonly #context: RoleContext
  readonly #highWatermarkWaiters: ParkedFetches
  /** Whether the topic has a key index, so that keys may have been erased while this replica was away. */
  readonly #mayHaveErasures: boolean
  #servesConsumers: boolean
  #hasRoleEnded = false
  #truncationCount = 0
  /** Whether the log still has records below the leader's log start offset, which may differ from the committed ones. */
  #awaitsLogStartAdvance = false
  #leaderLiveness: LeaderLiveness
  /** Since when replication has been failing although the leader responds; null while it makes progress. */
  #replicationFailingSinceMs: number | null = null
  #highWatermarkAtLastWake: Offset
  #wasServedAtLastWake = false
  /** The leader's high watermark when this log first matched the leader's; null until then. */
  #firstLeaderHighWatermark: Offset | null = null

  constructor(
    context: RoleContext,
    host: RoleHost,
    stateMachine: PartitionFollower,
    target: PartitionTargetState,
  ) {
    this.log = host.log
    this.remoteReads = context.remoteReads
    this.#context = context
    this.stateMachine = stateMachine
    this.#highWatermarkWaiters = host.highWatermarkWaiters
    this.#mayHaveErasures = Boolean(target.limits.keyPartition)
    this.#servesConsumers = servesConsumers(target, context.nodeId)
    this.#leaderLiveness = { heardAtMs: context.environment.clock.monotonicMs() }
    this.#highWatermarkAtLastWake = this.highWatermark
  }

  get leaderEpoch(): LeaderEpoch {
    return this.stateMachine.leaderEpoch
  }

  get highWatermark(): Offset {
    const { stateMachine } = this
    return Math.min(stateMachine.highWatermark, stateMachine.logEndOffset, this.log.logEndOffset)
  }

  get bounds(): ReplicaBounds {
    return replicaBounds(this.log, this.highWatermark)
  }

  get hasEnded(): boolean {
    return this.#hasRoleEnded
  }

  get truncations(): number {
    return this.#truncationCount
  }

  checkEpoch(currentLeaderEpoch: LeaderEpoch): void {
    requireLeaderEpoch(currentLeaderEpoch, { kind: 'follower', leaderEpoch: this.leaderEpoch })
  }

  /** The reason why this follower cannot serve a read from the offset right now; null if it can. */
  unavailableError(offset: Offset, isolation?: IsolationLevel): VltavaError | null {
    const { stateMachine } = this
    if (this.#hasRoleEnded || !this.#servesConsumers) {
      const detail = 'This replica is neither in sync nor an observer; read from the leader.'
      return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
    }
    // Reject only reads at the consumer's end of the log: earlier records stay readable even if the leader does not respond.
    if (offset >= this.bounds[consumerBound(isolation)] && this.#isLeaderSilent()) {
      const detail = `This replica has got nothing from its leader, broker ${stateMachine.leaderId}, for a while; read from there.`
      return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
    }
    // A gap means that records are missing between the end of the object store's part of the log and the start of the local part.
    const lacksOffset = this.log.hasGap && offset < this.log.localLogStartOffset
    if (!stateMachine.matchesLeader || this.#isTruncating || lacksOffset || this.#mayLackErasures()) {
      const detail = `This replica has yet to bring its log in line with the one of its leader, broker ${stateMachine.leaderId}.`
      return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
    }
    return null
  }

  checkPosition(position: ConsumerFetchPosition): ReadError | DivergingEpoch | null {
    const error = this.unavailableError(position.fetchOffset, position.isolation)
    if (error !== null) throw error
    const { logStartOffset, logEndOffset, epochs } = this.log
    const { highWatermark, leaderEpoch } = this
    const bounds = { logStartOffset, logEndOffset, epochs, highWatermark, leaderEpoch }
    return checkFollowerReadPosition(position, bounds)
  }

  read(request: ReadRequest): ReadResult | Promise<ReadResult> {
    return readReplica(this, request)
  }

  setLeaderLiveness(liveness: LeaderLiveness): void {
    this.#leaderLiveness = liveness
  }

  /** Call whenever a consumer reads from this replica, and regularly while one waits. */
  onConsumerRead(): void {
    this.#leaderLiveness.onConsumerRead?.()
  }

  /** Requests a high watermark that the leader may be holding back. Returns null if there is nothing to wait for. */
  refreshHighWatermark(): Promise<void> | null {
    this.onConsumerRead()
    if (this.highWatermark >= this.log.logEndOffset) return null
    return this.#leaderLiveness.delayedHighWatermarks ?? null
  }

  /** Call for new metadata of the same leader epoch. */
  update(target: PartitionTargetState): void {
    this.#servesConsumers = servesConsumers(target, this.#context.nodeId)
    this.wakeConsumersIfChanged()
  }

  /** Call before a truncation, to invalidate the reads in flight. */
  invalidateReads(): void {
    this.#truncationCount++
  }

  setAwaitsLogStartAdvance(awaitsLogStartAdvance: boolean): void {
    this.#awaitsLogStartAdvance = awaitsLogStartAdvance
  }

  /** Records a failed fetch or write. Until replication succeeds again, this replica may lag without knowing it. */
  markReplicationFailing(): void {
    this.#replicationFailingSinceMs ??= this.#context.environment.clock.monotonicMs()
  }

  markReplicationProgress(): void {
    this.#replicationFailingSinceMs = null
  }

  /** Wakes waiting consumers if the high watermark moved, or this replica started or stopped serving reads. */
  wakeConsumersIfChanged(): void {
    if (this.#hasRoleEnded) return
    const { stateMachine } = this
    if (stateMachine.matchesLeader) this.#firstLeaderHighWatermark ??= stateMachine.leaderHighWatermark
    const previous = this.#highWatermarkAtLastWake
    // Keep consumer fetches parked during a truncation or an advance of the log start: they would only get a transient error.
    const highWatermark = this.#isTruncating ? previous : this.highWatermark
    // The leader's silence takes a clock read to detect, and matters here only to consumers that wait.
    const isSilent = !this.#highWatermarkWaiters.isEmpty && this.#isLeaderSilent()
    const isServed = this.#servesConsumers && stateMachine.matchesLeader && !isSilent
    if (highWatermark === previous && isServed === this.#wasServedAtLastWake) return
    this.#highWatermarkAtLastWake = highWatermark
    this.#wasServedAtLastWake = isServed
    this.#highWatermarkWaiters.wakeAll()
  }

  end(): void {
    this.#hasRoleEnded = true
  }

  /** Whether records are about to be removed from either end of the log. */
  get #isTruncating(): boolean {
    return this.#awaitsLogStartAdvance || this.stateMachine.isTruncating
  }

  /** Whether this log has yet to get the records that were committed before this role began. An erasure marker may be among them. */
  #mayLackErasures(): boolean {
    const committedBelow = this.#firstLeaderHighWatermark ?? this.stateMachine.leaderHighWatermark
    return this.#mayHaveErasures && this.log.logEndOffset < committedBelow
  }

  /** Whether the leader has sent nothing, or replication has kept failing, for longer than `replicaLagTimeMaxMs`. */
  #isLeaderSilent(): boolean {
    const { environment, settings } = this.#context
    const sinceMs = Math.min(
      this.#leaderLiveness.heardAtMs,
      this.#replicationFailingSinceMs ?? Number.POSITIVE_INFINITY,
    )
    return environment.clock.monotonicMs() - sinceMs > settings.replicaLagTimeMaxMs
  }
}

/** Consumers may read from ISR members, and from the asynchronous replicas (observers and standbys), which they expect to lag. */
function servesConsumers({ image, brokers }: PartitionTargetState, nodeId: NodeId): boolean {
  return (
    image.isr.includes(nodeId) || image.observers.includes(nodeId) || brokers.get(nodeId)?.isStandby === true
  )
}
