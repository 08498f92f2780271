// A consumer's state for one partition: its position, its request and retry state, and the replica that it reads from.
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
import type { FetchedBatch } from './fetched-batches.ts'

/** `locating`: the start offset is being looked up. `failed`: nothing is fetched until `seek`. */
export type PartitionPhase = 'locating' | 'fetching' | 'failed'

/** The consumed and fetched offsets of a partition; equal while nothing is buffered. In a Consumer, only SubscriptionState changes them. */
export class PartitionPosition {
  /** The start position to look up; null once the offset is known. */
  pendingStartPosition: StartPosition | null
  /** The next offset to deliver; -1 until the first lookup completes. */
  offset: Offset
  /** The leader epoch of the record before `offset`, or the one that the user passed; -1 if unknown. */
  leaderEpoch: LeaderEpoch
  /** All records delivered from this offset on belong to `leaderEpoch`. */
  epochStartOffset: Offset
  fetchOffset: Offset
  /** The leader epoch of the record before `fetchOffset`; -1 while unknown. */
  lastFetchedEpoch: LeaderEpoch
  /** Incremented by seeks and offset resets, so that batches read before them are recognized as stale. */
  revision = 0

  constructor(start: StartPosition) {
    const position = toEpochPosition(start)
    this.pendingStartPosition = position === null ? start : null
    this.offset = position?.offset ?? -1
    this.leaderEpoch = position?.leaderEpoch ?? -1
    this.epochStartOffset = this.offset
    this.fetchOffset = this.offset
    this.lastFetchedEpoch = this.leaderEpoch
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

/** With the option `causal`: the record at `offset` waits until the record that it depends on has been delivered. */
export interface CausalDependencyWait {
  readonly topic: string
  readonly offset: Offset
  readonly dependency: TokenPosition
  readonly sinceMs: number
  /** When the partition that holds the awaited record last advanced toward it. */
  lastProgressAtMs: number
  /** The position of the partition that holds the awaited record, at the last check. */
  lastSeenAwaitedOffset: Offset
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
  #planQueue: { add(state: PartitionState): void } | null
  #isPaused = false

  constructor(
    partition: PartitionIndex,
    start: StartPosition,
    planQueue: { add(state: PartitionState): void } | null = null,
  ) {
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

  get phase(): PartitionPhase {
    if (this.failure !== null) return 'failed'
    return this.position.pendingStartPosition === null ? 'fetching' : 'locating'
  }

  get lastError(): VltavaError | null {
    return this.failure?.error ?? this.fetch.errorStreak?.lastError ?? null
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
  #brokerId: NodeId | null = null
  #chosenReplicaId: NodeId | null = null
  #lastServingFollowerId: NodeId | null = null
  #failedReplicaId: NodeId | null = null
  /** Fetch from the leader until this monotonic time, because a follower failed or none was in sync. */
  #useLeaderUntilMs = 0
  /** When `choose` may decide differently, although no request has failed. */
  #reviewAtMs = 0
  lag = UNKNOWN_LAG

  constructor(partition: PartitionIndex) {
    this.#partition = partition
  }

  get brokerId(): NodeId | null {
    return this.#brokerId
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
    else if (brokerId !== this.#brokerId) this.lag = UNKNOWN_LAG
    this.#brokerId = brokerId
  }

  updateLag(replicas: readonly (ReplicaLag & { readonly brokerId: NodeId })[]): void {
    this.lag = replicas.find(({ brokerId }) => brokerId === this.#brokerId) ?? UNKNOWN_LAG
  }

  clearLag(): void {
    this.lag = UNKNOWN_LAG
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
