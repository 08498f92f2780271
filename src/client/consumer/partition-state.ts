// A consumer's state of one partition, in three parts: how far it is read, how its requests go, and from which broker
// it is read.
import type { Random } from '../../base/random.ts'
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { type BrokerView, leaderOf } from '../cluster/cluster-view.ts'
import { LeaderRetry } from '../cluster/retry.ts'
import { placeOf, type StartPosition } from '../cluster/start-position.ts'
import type { Mark } from '../common/token.ts'
import { lacksReplica, preferredReplicas, type ReplicaChoice } from '../reads/replica-choice.ts'
import type { FetchedBatch } from './fetched-batches.ts'

/** `locating`: the offset to start at is not known yet. `failed`: nothing is fetched until `seek`. */
export type PartitionPhase = 'locating' | 'fetching' | 'failed'

/**
 * How far a partition is handed out and fetched. Only SubscriptionState changes it. `offset <= fetchOffset`, and they are
 * equal while no fetched record is held.
 */
class PartitionPosition {
  /** Where to locate the offset; null once it is known. */
  start: StartPosition | null
  /** The next offset to hand out; -1 until it was located for the first time. */
  offset: Offset
  /** The leader epoch of the record before `offset`, or the one that the user gave; -1 while unknown. */
  leaderEpoch: LeaderEpoch
  /** Every record that was handed out from this offset on is of that epoch. */
  epochStartOffset: Offset
  /** The next offset to fetch. */
  fetchOffset: Offset
  /** The leader epoch of the record before `fetchOffset`; -1 while unknown. */
  fetchEpoch: LeaderEpoch
  /** Counts seeks and resets: batches that were fetched or taken under an earlier number are void. */
  revision = 0

  constructor(start: StartPosition) {
    const place = placeOf(start)
    this.start = place === null ? start : null
    this.offset = place?.offset ?? -1
    this.leaderEpoch = place?.leaderEpoch ?? -1
    this.epochStartOffset = this.offset
    this.fetchOffset = this.offset
    this.fetchEpoch = this.leaderEpoch
  }

  /** Whether fetched records are still to be handed out. */
  get holdsRecords(): boolean {
    return this.offset !== this.fetchOffset
  }

  /** Moves to this place, with no fetched record held. */
  moveTo({ offset, leaderEpoch }: EpochPosition): void {
    this.start = null
    this.offset = offset
    this.leaderEpoch = leaderEpoch
    this.epochStartOffset = offset
    this.fetchOffset = offset
    this.fetchEpoch = leaderEpoch
  }
}

/** A request about a partition that a broker has not answered yet. */
export interface PartitionRequest {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
  /** Whether the broker is a replica other than the leader. */
  readonly fromReplica: boolean
}

/** Errors of a partition in a row. */
interface PartitionTrouble {
  readonly sinceMs: number
  readonly lastError: VltavaError
  /** When the user was last told of it; at first `sinceMs`. */
  readonly toldAtMs: number
}

/** The requests about a partition and how they went. Changes only in its methods. */
class PartitionFetch {
  /** An answer counts only for this request. null: none is in flight. */
  inFlight: PartitionRequest | null = null
  readonly retry = new LeaderRetry()
  /** null since the last good answer. */
  trouble: PartitionTrouble | null = null
  /** When a leader first answered that the offset is beyond its log, and was not believed; null while there is no doubt. */
  doubtedSinceMs: number | null = null
  /** From the newest answer; null before. */
  highWatermark: Offset | null = null

  begin(request: PartitionRequest): void {
    this.inFlight = request
    this.retry.tried(request.leaderEpoch)
  }

  /** The request was answered, or its answer does not count any more. */
  end(): void {
    this.inFlight = null
  }

  /** The newest answer was good, or a seek makes earlier errors irrelevant. */
  clearTrouble(): void {
    this.retry.succeeded()
    this.trouble = null
    this.doubtedSinceMs = null
  }

  succeeded(highWatermark: Offset): void {
    this.clearTrouble()
    this.highWatermark = highWatermark
  }

  failed(lastError: VltavaError, nowMs: number): PartitionTrouble {
    this.trouble = { sinceMs: nowMs, toldAtMs: nowMs, ...this.trouble, lastError }
    return this.trouble
  }

  userTold(trouble: PartitionTrouble, nowMs: number): void {
    this.trouble = { ...trouble, toldAtMs: nowMs }
  }

  /** @returns since when the leader is doubted. */
  doubt(nowMs: number): number {
    this.doubtedSinceMs ??= nowMs
    return this.doubtedSinceMs
  }
}

/** The next record of a partition waits for one that it depends on. */
export interface Hold {
  readonly topic: string
  readonly offset: Offset
  readonly mark: Mark
  readonly sinceMs: number
  /** When the awaited partition last came closer to the mark, and its position at the last look. */
  progressAtMs: number
  seenOffset: Offset
}

export class PartitionState {
  readonly partition: PartitionIndex
  readonly position: PartitionPosition
  readonly fetch = new PartitionFetch()
  readonly source: ReadSource
  /** Fetched and not handed out, in order. Only SubscriptionState changes them, and `failure`. */
  readonly batches: FetchedBatch[] = []
  /** Why the partition is not read any more; null while it is. */
  failure: { readonly error: VltavaError; readonly isTold: boolean } | null = null
  isPaused = false
  /** Paused only until the handlers of `run` have caught up, so causal order keeps waiting for its records. */
  isThrottled = false
  /** CausalOrder sets it; a seek ends it. */
  hold: Hold | null = null

  constructor(partition: PartitionIndex, start: StartPosition) {
    this.partition = partition
    this.position = new PartitionPosition(start)
    this.source = new ReadSource(partition)
  }

  get phase(): PartitionPhase {
    if (this.failure !== null) return 'failed'
    return this.position.start === null ? 'fetching' : 'locating'
  }

  /** The newest error, until something works again. */
  get lastError(): VltavaError | null {
    return this.failure?.error ?? this.fetch.trouble?.lastError ?? null
  }
}

/** How long the leader is read in place of a replica: around 5 s, so that not all consumers change back together. */
const FROM_LEADER_MIN_MS = 4_000
const FROM_LEADER_JITTER_MS = 2_000

export interface ReadSourceContext extends ReplicaChoice {
  readonly nowMs: number
  readonly random: Random
}

/** How far a replica is behind its leader; null where the leader does not know. */
interface ReplicaLag {
  readonly lagRecords: number | null
  readonly lagMs: number | null
}

const NO_LAG: ReplicaLag = { lagRecords: 0, lagMs: 0 }
const UNKNOWN_LAG: ReplicaLag = { lagRecords: null, lagMs: null }

/**
 * The broker that one partition is read from. Changes only in its methods. A replica that was chosen at random is kept
 * until it fails, so that the partition does not wander from broker to broker.
 */
class ReadSource {
  readonly #partition: PartitionIndex
  #brokerId: NodeId | null = null
  /** The replica that was chosen at random; null while none is. */
  #chosenId: NodeId | null = null
  /** The replica that served the newest records which no leader served; null since it failed. */
  #servedById: NodeId | null = null
  #failedId: NodeId | null = null
  /** Until this monotonic time the leader is read, because another replica failed or none was in sync. */
  #leaderUntilMs = 0
  #lag = UNKNOWN_LAG

  constructor(partition: PartitionIndex) {
    this.#partition = partition
  }

  /** The broker of the newest request, sent or planned; null before the first. */
  get brokerId(): NodeId | null {
    return this.#brokerId
  }

  /** @returns the broker to fetch from; null while there is no leader that could be asked: then no replica serves either. */
  choose(context: ReadSourceContext): BrokerView | null {
    const { view, topic, nowMs, readFrom, random } = context
    const leader = leaderOf(view, topic, this.#partition)
    if (leader === null || readFrom === 'leader' || nowMs < this.#leaderUntilMs) return leader
    const readable = preferredReplicas(this.#partition, context)
    if (typeof readFrom === 'number') return readable[0] ?? leader
    const chosen = readable.find(({ brokerId }) => brokerId === this.#chosenId)
    if (chosen !== undefined) return chosen
    const others = readable.filter(({ brokerId }) => brokerId !== this.#failedId)
    const candidates = others.length > 0 ? others : readable
    if (candidates.length === 0) return leader
    const broker = candidates[random.below(candidates.length)]!
    this.#chosenId = broker.brokerId
    return broker
  }

  /** Whether the leader is read only because no wanted replica is known to be in sync: fresh metadata may show one. */
  lacksReplica(context: ReadSourceContext): boolean {
    return context.nowMs >= this.#leaderUntilMs && lacksReplica(this.#partition, context)
  }

  /** Reads the leader for a while. */
  readLeader(nowMs: number, random: Random): void {
    this.#leaderUntilMs = nowMs + FROM_LEADER_MIN_MS + random.below(FROM_LEADER_JITTER_MS)
  }

  planned(brokerId: NodeId, isLeader: boolean): void {
    if (isLeader) this.#lag = NO_LAG
    else if (brokerId !== this.#brokerId) this.#lag = UNKNOWN_LAG
    this.#brokerId = brokerId
  }

  /** Of the broker that is read. */
  get lag(): ReplicaLag {
    return this.#lag
  }

  /** @param replicas as the leader describes them. */
  lagsTold(replicas: readonly (ReplicaLag & { readonly brokerId: NodeId })[]): void {
    this.#lag = replicas.find(({ brokerId }) => brokerId === this.#brokerId) ?? UNKNOWN_LAG
  }

  lagUnknown(): void {
    this.#lag = UNKNOWN_LAG
  }

  /** A replica other than the leader has served records. @returns whether it is another one than before. */
  servedBy(brokerId: NodeId): boolean {
    const isNew = this.#servedById !== brokerId
    this.#servedById = brokerId
    return isNew
  }

  /** A replica other than the leader has failed: the leader is read for a while, then another replica if there is one. */
  replicaFailed(brokerId: NodeId, nowMs: number, random: Random): void {
    this.readLeader(nowMs, random)
    this.#chosenId = null
    this.#servedById = null
    this.#failedId = brokerId
  }
}
