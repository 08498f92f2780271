// A consumer's assigned partitions of one topic, each with its position, its buffered batches, its request and retry state, and the replica
// that it reads from. The Fetcher adds the batches, and RecordDelivery takes them and hands their records to the application.
//
// A position has two offsets: that of the next record to deliver, and `fetchOffset`, after the buffered batches. Its `revision` grows with
// each seek or reset, which voids a batch that was taken before. A partition is blocked while its next record waits for a record that it
// causally depends on.
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, PartitionKey } from '../../model/ids.ts'
import { type BrokerView, leaderOf } from '../cluster/cluster-view.ts'
import { LeaderRetryState } from '../cluster/retry.ts'
import { type StartPosition, toEpochPosition } from '../cluster/start-position.ts'
import type { TokenPosition } from '../common/token.ts'
import {
  lacksPreferredReplica,
  preferredReplicas,
  type ReplicaSelectionInput,
} from '../reads/replica-choice.ts'
import type { FetchedBatch } from './consumer-batch.ts'

export interface DequeuedBatch {
  readonly state: PartitionState
  readonly batch: FetchedBatch
  readonly positionRevision: number
}

const isDeliverable = ({ isPaused, blockedOn }: PartitionState): boolean => !isPaused && blockedOn === null

export class SubscriptionState {
  readonly planQueue: PlanQueue = new PlanQueue()
  /** In fetch order: a partition that receives records moves to the end. */
  readonly #partitions = new Map<PartitionIndex, PartitionState>()
  /** The partitions that have buffered batches, in round-robin delivery order. */
  readonly #partitionsWithBatches: PartitionState[] = []
  readonly #failedPartitions = new Set<PartitionState>()
  #nextFetchOrder = 0
  #bufferedBytes = 0
  #decompressedBytes = 0
  /** Whether partitions added later start paused. Set by `pause()` without arguments. */
  pausesNewPartitions = false

  add(partition: PartitionIndex, start: StartPosition): PartitionState {
    assert(!this.#partitions.has(partition), `partition ${partition} is read already`)
    const state = new PartitionState(partition, start, this.planQueue)
    state.fetchOrder = this.#nextFetchOrder++
    this.planQueue.add(state)
    state.isPaused = this.pausesNewPartitions
    this.#partitions.set(partition, state)
    return state
  }

  remove(state: PartitionState): void {
    this.seek(state, state.position)
    this.#partitions.delete(state.partition)
    this.planQueue.remove(state)
    state.detach()
  }

  get size(): number {
    return this.#partitions.size
  }

  partitions(): IterableIterator<PartitionState> {
    return this.#partitions.values()
  }

  partition(partition: PartitionIndex): PartitionState | null {
    return this.#partitions.get(partition) ?? null
  }

  /** Bytes of the fetch responses still referenced, plus the decompressed size of the batch being delivered. */
  get bufferedBytes(): number {
    return this.#bufferedBytes + this.#decompressedBytes
  }

  /** Whether any partition can still deliver records without a seek or a resume. */
  get hasReadablePartition(): boolean {
    for (const { isPaused, failure, batches } of this.#partitions.values())
      if (!isPaused && (failure === null || batches.length > 0)) return true
    return false
  }

  get hasDeliverableBatch(): boolean {
    return this.#partitionsWithBatches.some(isDeliverable)
  }

  setStartOffset(state: PartitionState, offset: Offset): void {
    assert(
      state.phase === 'locating' && state.batches.length === 0,
      'only a partition that is being located can be found',
    )
    state.position.moveTo({ offset, leaderEpoch: -1 })
    state.fetch.clearErrors()
  }

  /** Makes the partition look up its start offset again. It must have no buffered records. */
  requestOffsetReset(state: PartitionState, pendingStartPosition: StartPosition): void {
    const { position } = state
    assert(!position.hasBufferedRecords, 'fetched records are handed out before a reset')
    position.revision++
    position.pendingStartPosition = pendingStartPosition
    state.markChanged()
  }

  addFetchedBatches(state: PartitionState, batches: readonly FetchedBatch[]): void {
    if (batches.length === 0) return
    const { position } = state
    assert(batches[0]!.firstOffset === position.fetchOffset, 'fetched batches continue the position')
    if (state.batches.length === 0) this.#partitionsWithBatches.push(state)
    for (const batch of batches) {
      // The batches of one fetch response share its buffer, which counts once. `retain` returns true for the first reference, and `release`
      // for the last.
      if (batch.responseBuffer.retain()) this.#bufferedBytes += batch.responseBuffer.sizeBytes
      state.batches.push(batch)
    }
    const last = batches[batches.length - 1]!
    position.fetchOffset = last.nextOffset
    position.lastFetchedEpoch = last.leaderEpoch
    state.fetchOrder = this.#nextFetchOrder++
    this.#partitions.delete(state.partition)
    this.#partitions.set(state.partition, state)
  }

  /** Takes the next batch, round-robin over the partitions; null if only paused, blocked or unaccepted ones have any. */
  take(accepts?: (state: PartitionState) => boolean): DequeuedBatch | null {
    const index = this.#partitionsWithBatches.findIndex(
      accepts === undefined ? isDeliverable : (one) => isDeliverable(one) && accepts(one),
    )
    if (index === -1) return null
    const state = this.#partitionsWithBatches.splice(index, 1)[0]!
    const batch = state.batches.shift()!
    if (state.batches.length > 0) this.#partitionsWithBatches.push(state)
    return { state, batch, positionRevision: state.position.revision }
  }

  /** Takes the next batch of a partition that has one, out of turn. */
  takeFrom(state: PartitionState): DequeuedBatch {
    const batch = state.batches.shift()!
    if (state.batches.length === 0)
      this.#partitionsWithBatches.splice(this.#partitionsWithBatches.lastIndexOf(state), 1)
    return { state, batch, positionRevision: state.position.revision }
  }

  /** Counts the decompressed size of the batch being delivered in `bufferedBytes`, until `endBatch`. */
  retainDecompressed(bytes: number): void {
    this.#decompressedBytes = bytes
  }

  /** Moves the partition's position after the batch's records below `nextOffset` have been delivered. */
  advance(taken: DequeuedBatch, nextOffset: Offset): void {
    const { batch, positionRevision } = taken
    const { position } = taken.state
    assert(position.revision === positionRevision, 'a batch that a seek made void is not handed out')
    assert(nextOffset > position.offset, 'an offset is handed out once, and never after a later one')
    position.offset = nextOffset
    if (position.leaderEpoch === batch.leaderEpoch) return
    position.leaderEpoch = batch.leaderEpoch
    position.epochStartOffset = batch.firstOffset
  }

  /** Ends the delivery of a batch; its undelivered records go to the front of the queue. Returns whether memory was freed. */
  endBatch({ state, batch, positionRevision }: DequeuedBatch): boolean {
    const { position } = state
    const wasDecompressed = this.#decompressedBytes > 0
    this.#decompressedBytes = 0
    if (position.revision !== positionRevision || position.offset >= batch.nextOffset)
      return this.#releaseBatchMemory(batch) || wasDecompressed
    if (state.batches.length === 0) this.#partitionsWithBatches.unshift(state)
    state.batches.unshift({ ...batch, firstOffset: Math.max(batch.firstOffset, position.offset) })
    return wasDecompressed
  }

  #releaseBatchMemory(batch: FetchedBatch): boolean {
    if (!batch.responseBuffer.release()) return false
    this.#bufferedBytes -= batch.responseBuffer.sizeBytes
    assert(this.#bufferedBytes >= 0, 'a frame is released once')
    return true
  }

  /** Drops the buffered batches of a paused or blocked partition. They are refetched later. */
  dropFetchedBatches(state: PartitionState): void {
    const { position, blockedOn } = state
    const { epochStartOffset } = position
    this.seek(state, position)
    position.epochStartOffset = epochStartOffset
    state.blockedOn = blockedOn
  }

  /** Moves the position, discarding fetched batches, the in-flight request and any failure. */
  seek(state: PartitionState, position: EpochPosition): void {
    for (const batch of state.batches) this.#releaseBatchMemory(batch)
    state.batches.length = 0
    const index = this.#partitionsWithBatches.indexOf(state)
    if (index !== -1) this.#partitionsWithBatches.splice(index, 1)
    state.position.revision++
    state.position.moveTo(position)
    state.failure = null
    this.#failedPartitions.delete(state)
    state.blockedOn = null
    state.fetch.endRequest()
    state.fetch.clearErrors()
  }

  fail(state: PartitionState, error: VltavaError): void {
    state.failure = { error, isReported: false }
    this.#failedPartitions.add(state)
    state.markChanged()
  }

  /**
   * Returns the next unreported failure of a partition that has no buffered records left. If nothing else is being read, a
   * failure is reported again, so that the application does not wait forever.
   * @param readsOtherTopic whether the consumer is still reading another topic.
   */
  takeFailure(readsOtherTopic: () => boolean = () => false): VltavaError | null {
    if (this.#failedPartitions.size === 0) return null
    let first: PartitionState | null = null
    for (const state of this.#partitions.values()) {
      if (state.isPaused || state.failure === null || state.batches.length > 0) continue
      if (first === null || (first.failure!.isReported && !state.failure.isReported)) first = state
    }
    if (first === null || (first.failure!.isReported && (this.hasReadablePartition || readsOtherTopic())))
      return null
    const { error } = first.failure!
    first.failure = { error, isReported: true }
    return error
  }
}

export class PartitionState {
  readonly partition: PartitionIndex
  readonly position: PartitionPosition
  readonly fetch = new PartitionFetchStatus(() => this.markChanged())
  readonly replicaSelector: FetchReplicaSelector
  /** Buffered batches in offset order. Only SubscriptionState changes `batches` and `failure`. */
  readonly batches: FetchedBatch[] = []
  failure: { readonly error: VltavaError; readonly isReported: boolean } | null = null
  /**
   * Whether the partition is paused only because the application's record handlers are behind. Records with a causal dependency
   * on this partition then keep waiting.
   */
  isThrottled = false
  /** The causal dependency that the next record is waiting for; cleared by a seek. */
  blockedOn: CausalDependencyWait | null = null

  /** Partitions are requested in this order, so that those with records cannot starve the others. */
  fetchOrder = 0
  /**
   * `changed` belongs to the last fetch session that added this partition, even if the partition has left it since. It is the set of the
   * partitions that the session's next fetch must look at again, and `markChanged` adds `key` to it.
   */
  sessionWatch: { readonly changed: Set<PartitionKey>; readonly key: PartitionKey } | null = null
  #planQueue: PlanQueue | null
  #isPaused = false

  constructor(partition: PartitionIndex, start: StartPosition, planQueue: PlanQueue | null = null) {
    this.partition = partition
    this.#planQueue = planQueue
    this.position = new PartitionPosition(start)
    this.replicaSelector = new FetchReplicaSelector(partition)
  }

  get isPaused(): boolean {
    return this.#isPaused
  }

  set isPaused(isPaused: boolean) {
    this.#isPaused = isPaused
    this.markChanged()
  }

  /** A paused partition still looks up its start offset. */
  get needsRequests(): boolean {
    const { phase } = this
    return phase === 'locating' || (phase === 'fetching' && !this.#isPaused)
  }

  /** Makes the next planning of requests, and the next fetch of the session, look at this partition. Neither scans all partitions. */
  markChanged(): void {
    this.#planQueue?.add(this)
    this.sessionWatch?.changed.add(this.sessionWatch.key)
  }

  /** Call when the partition is no longer read, so that a late change cannot queue it again. */
  detach(): void {
    this.#planQueue = null
  }

  /** `locating`: the start offset is being looked up. `failed`: nothing is fetched until `seek`. */
  get phase(): 'locating' | 'fetching' | 'failed' {
    if (this.failure !== null) return 'failed'
    return this.position.pendingStartPosition === null ? 'fetching' : 'locating'
  }

  get lastError(): VltavaError | null {
    return this.failure?.error ?? this.fetch.errorStreak?.lastError ?? null
  }
}

/** With the option `causal`: the record at `offset` waits until the record that it depends on has been delivered. */
export interface CausalDependencyWait {
  readonly topic: string
  readonly offset: Offset
  readonly dependency: TokenPosition
  readonly sinceMs: number
  /** When the partition that holds the awaited record last advanced toward it. */
  lastProgressAtMs: number
  /** The position of the partition that holds the awaited record, at the last check; -1 if unknown. */
  lastSeenAwaitedOffset: Offset
}

/** The consumed and fetched offsets of a partition; equal while nothing is buffered. In a Consumer, only SubscriptionState changes them. */
export class PartitionPosition {
  /** The start position to look up; null once the offset is known. */
  pendingStartPosition: StartPosition | null = null
  /** The next offset to deliver; -1 until the first lookup completes. */
  offset: Offset = -1
  /** The leader epoch of the record before `offset`, or the one that the user passed; -1 if unknown. */
  leaderEpoch: LeaderEpoch = -1
  /** All records delivered from this offset on belong to `leaderEpoch`. */
  epochStartOffset: Offset = -1
  fetchOffset: Offset = -1
  /** The leader epoch of the record before `fetchOffset`; -1 while unknown. */
  lastFetchedEpoch: LeaderEpoch = -1
  /** Incremented by seeks and offset resets, so that batches read before them are recognized as stale. */
  revision = 0

  constructor(start: StartPosition) {
    const position = toEpochPosition(start)
    if (position === null) this.pendingStartPosition = start
    else this.moveTo(position)
  }

  get hasBufferedRecords(): boolean {
    return this.offset !== this.fetchOffset
  }

  moveTo({ offset, leaderEpoch }: EpochPosition): void {
    this.pendingStartPosition = null
    this.offset = offset
    this.leaderEpoch = leaderEpoch
    this.epochStartOffset = offset
    this.fetchOffset = offset
    this.lastFetchedEpoch = leaderEpoch
  }
}

export interface PartitionRequest {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
  /** Whether the broker is a follower or observer rather than the leader. */
  readonly fromReplica: boolean
}

interface ConsecutiveFetchErrors {
  readonly sinceMs: number
  readonly lastError: VltavaError
  /** When `onProblem` was last called for this series of errors; initially `sinceMs`. */
  readonly reportedAtMs: number
}

/** An open transaction that holds back the partition's last stable offset. Its times are monotonic. */
interface TrackedTransaction {
  transactionalId: string | null
  readonly producerId: number
  readonly firstOffset: Offset
  readonly startedAtMs: number
  /** When to look up the transactional id next. */
  lookupAtMs: number
}

class PartitionFetchStatus {
  /** Only the response to this request is accepted; null if none is in flight. */
  inFlightRequest: PartitionRequest | null = null
  /** The backoff between failed requests for this partition. */
  readonly retry = new LeaderRetryState()
  errorStreak: ConsecutiveFetchErrors | null = null
  /** When the leader first returned OFFSET_OUT_OF_RANGE; null after a success or a seek. */
  outOfRangeSinceMs: number | null = null
  /** With read_committed, this is the last stable offset. */
  highWatermark: Offset | null = null
  /** The real high watermark while a transaction holds back the records below it; otherwise 0. */
  unstableEndOffset: Offset = 0
  openTransaction: TrackedTransaction | null = null
  readonly #onRequestEnded: () => void

  constructor(onRequestEnded: () => void) {
    this.#onRequestEnded = onRequestEnded
  }

  beginRequest(request: PartitionRequest): void {
    this.inFlightRequest = request
    this.retry.recordAttempt(request.leaderEpoch)
  }

  endRequest(): void {
    this.inFlightRequest = null
    this.#onRequestEnded()
  }

  clearErrors(): void {
    this.retry.recordSuccess()
    this.errorStreak = null
    this.outOfRangeSinceMs = null
  }

  recordSuccess(highWatermark: Offset): void {
    this.clearErrors()
    this.highWatermark = highWatermark
  }

  recordFailure(lastError: VltavaError, nowMs: number): ConsecutiveFetchErrors {
    this.errorStreak = { sinceMs: nowMs, reportedAtMs: nowMs, ...this.errorStreak, lastError }
    return this.errorStreak
  }
}

/** A fallback to the leader lasts about 5 s, with jitter so that consumers do not all switch back at once. */
const LEADER_FALLBACK_MIN_MS = 4_000
const LEADER_FALLBACK_JITTER_MS = 2_000

export interface ReplicaSelectionContext extends ReplicaSelectionInput {
  readonly nowMs: number
  readonly random: Random
}

interface ReplicaLag {
  readonly lagRecords: number | null
  readonly lagMs: number | null
}

const NO_LAG: ReplicaLag = { lagRecords: 0, lagMs: 0 }
const UNKNOWN_LAG: ReplicaLag = { lagRecords: null, lagMs: null }

/** Selects the broker that a partition is fetched from. A randomly chosen replica is kept until it fails. */
class FetchReplicaSelector {
  readonly #partition: PartitionIndex
  #chosenReplicaId: NodeId | null = null
  #lastServingFollowerId: NodeId | null = null
  #failedReplicaId: NodeId | null = null
  /** Fetch from the leader until this monotonic time, because a follower failed or none was in sync. */
  #useLeaderUntilMs = 0
  /** When `choose` may decide differently, although no request has failed. */
  #reviewAtMs = 0
  /** The broker that the partition is or was last fetched from. */
  brokerId: NodeId | null = null
  /** How far that broker's replica is behind the leader. */
  lag = UNKNOWN_LAG

  constructor(partition: PartitionIndex) {
    this.#partition = partition
  }

  /** The broker to fetch from; null while the partition has no leader, in which case followers do not serve either. */
  choose(context: ReplicaSelectionContext): BrokerView | null {
    const { view, topic, nowMs, readFrom, random } = context
    const leader = leaderOf(view, topic, this.#partition)
    this.#reviewAtMs =
      nowMs < this.#useLeaderUntilMs ? this.#useLeaderUntilMs : nowMs + LEADER_FALLBACK_MIN_MS
    if (leader === null || readFrom === 'leader' || nowMs < this.#useLeaderUntilMs) return leader
    const readable = preferredReplicas(this.#partition, context)
    if (typeof readFrom === 'number') return readable[0] ?? leader
    const chosen = readable.find(({ brokerId }) => brokerId === this.#chosenReplicaId)
    if (chosen !== undefined) return chosen
    const others = readable.filter(({ brokerId }) => brokerId !== this.#failedReplicaId)
    const candidates = others.length > 0 ? others : readable
    if (candidates.length === 0) return leader
    const broker = candidates[random.below(candidates.length)]!
    this.#chosenReplicaId = broker.brokerId
    return broker
  }

  /** Whether `choose` should be called again. */
  isChoiceOld(nowMs: number): boolean {
    return nowMs >= this.#reviewAtMs
  }

  /**
   * Whether a metadata refresh is due because no preferred replica is in sync. The preferred replicas are those that the consumer's option
   * `readFrom` selects. False during a fallback to the leader.
   */
  lacksPreferredReplica(context: ReplicaSelectionContext): boolean {
    return context.nowMs >= this.#useLeaderUntilMs && lacksPreferredReplica(this.#partition, context)
  }

  fallBackToLeader(nowMs: number, random: Random): void {
    this.#useLeaderUntilMs = nowMs + LEADER_FALLBACK_MIN_MS + random.below(LEADER_FALLBACK_JITTER_MS)
  }

  setFetchBroker(brokerId: NodeId, isLeader: boolean): void {
    if (isLeader) this.lag = NO_LAG
    else if (brokerId !== this.brokerId) this.lag = UNKNOWN_LAG
    this.brokerId = brokerId
  }

  updateLag(replicas: readonly (ReplicaLag & { readonly brokerId: NodeId })[]): void {
    this.lag = replicas.find(({ brokerId }) => brokerId === this.brokerId) ?? UNKNOWN_LAG
  }

  /** Call when a follower returns records. Returns whether it differs from the previous such follower. */
  recordServingFollower(brokerId: NodeId): boolean {
    const isNew = this.#lastServingFollowerId !== brokerId
    this.#lastServingFollowerId = brokerId
    return isNew
  }

  /** Falls back to the leader for a while; afterwards a different follower is preferred. */
  recordReplicaFailure(brokerId: NodeId, nowMs: number, random: Random): void {
    this.fallBackToLeader(nowMs, random)
    this.#chosenReplicaId = null
    this.#lastServingFollowerId = null
    this.#failedReplicaId = brokerId
  }
}

/**
 * Tracks which partitions need a new request, so that planning the next fetches does not scan all of them. In a fetch session, most
 * partitions have a request in flight for as long as they get no records. They need no planning until that request ends or the metadata
 * changes.
 */
class PlanQueue {
  /** The partitions that wait for a request, and those that changed since the last `due`. */
  readonly #queued = new Set<PartitionState>()
  /** The other partitions with a request in flight, and the broker that has it. */
  readonly #brokerByPartition = new Map<PartitionState, NodeId>()
  readonly #countByBroker = new Map<NodeId, number>()

  /** The brokers with requests in flight, as of the last `due`. */
  get busyBrokers(): Iterable<NodeId> {
    return this.#countByBroker.keys()
  }

  /** Call when the partition is new, its request has ended, or `needsRequests` may have changed. */
  add(state: PartitionState): void {
    this.#forgetRequest(state)
    this.#queued.add(state)
  }

  remove(state: PartitionState): void {
    this.#forgetRequest(state)
    this.#queued.delete(state)
  }

  /** The partitions that wait for a request, in fetch order. They stay queued until they have one. */
  due(): readonly PartitionState[] {
    const due: PartitionState[] = []
    for (const state of this.#queued) {
      const request = state.fetch.inFlightRequest
      if (state.needsRequests && request === null) {
        due.push(state)
        continue
      }
      this.#queued.delete(state)
      if (!state.needsRequests || request === null) continue
      this.#brokerByPartition.set(state, request.brokerId)
      this.#countByBroker.set(request.brokerId, (this.#countByBroker.get(request.brokerId) ?? 0) + 1)
    }
    return due.sort((a, b) => a.fetchOrder - b.fetchOrder)
  }

  #forgetRequest(state: PartitionState): void {
    const brokerId = this.#brokerByPartition.get(state)
    if (brokerId === undefined) return
    this.#brokerByPartition.delete(state)
    const count = this.#countByBroker.get(brokerId)! - 1
    if (count === 0) this.#countByBroker.delete(brokerId)
    else this.#countByBroker.set(brokerId, count)
  }
}
