// Consumers read from a partition's leader, or from a follower near them (KIP-392). This file has the interface that both offer, and
// the follower's implementation, which must refuse reads whenever its log may differ from the committed one.

import type { Clock } from '../../base/clock.ts'
import {
  checkFollowerReadPosition,
  checkLeaderEpoch,
  type DivergingEpoch,
  type FetchPosition,
  type ReadError,
} from '../../core/replication/log-position.ts'
import type { PartitionFollower } from '../../core/replication/partition-follower.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import {
  consumerBound,
  type ReadRequest,
  type ReadResult,
  type Replica,
  type ReplicaBounds,
  readReplica,
  replicaBounds,
} from './replica-read.ts'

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

export interface ReadableFollowerOptions {
  readonly clock: Clock
  readonly stateMachine: PartitionFollower
  readonly log: PartitionLog
  readonly highWatermarkWaiters: ParkedFetches
  /** If its leader is silent for `replicaLagTimeMaxMs`, a follower redirects waiting consumers to the leader. */
  readonly settings: Pick<BrokerSettings, 'replicaLagTimeMaxMs'>
  /** Whether this replica is in the ISR, an observer or a standby. Other followers serve no consumers. */
  readonly servesConsumers: boolean
  /** Whether the topic has a key index, so that keys may have been erased while this replica was away. */
  readonly mayHaveErasures?: boolean
  readonly remoteReads?: RemoteReads | undefined
}

/**
 * Serves committed records up to the follower's own high watermark. It rejects reads until the current leader has confirmed that
 * this log is a prefix of its own, and during a truncation. A rejected consumer falls back to the leader.
 */
export class ReadableFollower implements ReadableReplica {
  readonly #options: ReadableFollowerOptions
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

  constructor(options: ReadableFollowerOptions) {
    this.#options = options
    this.#servesConsumers = options.servesConsumers
    this.#leaderLiveness = { heardAtMs: options.clock.monotonicMs() }
    this.#highWatermarkAtLastWake = this.highWatermark
  }

  get log(): PartitionLog {
    return this.#options.log
  }

  get leaderEpoch(): LeaderEpoch {
    return this.#options.stateMachine.leaderEpoch
  }

  get highWatermark(): Offset {
    const { stateMachine, log } = this.#options
    return Math.min(stateMachine.highWatermark, stateMachine.logEndOffset, log.logEndOffset)
  }

  get remoteReads(): RemoteReads | undefined {
    return this.#options.remoteReads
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
    const { stateMachine } = this.#options
    if (this.#hasRoleEnded || !this.#servesConsumers) {
      const detail = 'This replica is neither in sync nor an observer; read from the leader.'
      return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
    }
    // Reject only reads at the consumer's end of the log: earlier records stay readable even if the leader does not respond.
    if (offset >= this.bounds[consumerBound(isolation)] && this.#isLeaderSilent()) {
      const detail = `This replica has got nothing from its leader, broker ${stateMachine.leaderId}, for a while; read from there.`
      return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
    }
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

  setServesConsumers(servesConsumers: boolean): void {
    this.#servesConsumers = servesConsumers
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
    this.#replicationFailingSinceMs ??= this.#options.clock.monotonicMs()
  }

  markReplicationProgress(): void {
    this.#replicationFailingSinceMs = null
  }

  /** Wakes waiting consumers if the high watermark moved, or this replica started or stopped serving reads. */
  wakeConsumersIfChanged(): void {
    if (this.#hasRoleEnded) return
    const { stateMachine, highWatermarkWaiters } = this.#options
    if (stateMachine.matchesLeader) this.#firstLeaderHighWatermark ??= stateMachine.leaderHighWatermark
    const previous = this.#highWatermarkAtLastWake
    // Keep consumer fetches parked during a truncation or an advance of the log start: they would only get a transient error.
    const highWatermark = this.#isTruncating ? previous : this.highWatermark
    // The leader's silence takes a clock read to detect, and matters here only to consumers that wait.
    const isSilent = !highWatermarkWaiters.isEmpty && this.#isLeaderSilent()
    const isServed = this.#servesConsumers && stateMachine.matchesLeader && !isSilent
    if (highWatermark === previous && isServed === this.#wasServedAtLastWake) return
    this.#highWatermarkAtLastWake = highWatermark
    this.#wasServedAtLastWake = isServed
    highWatermarkWaiters.wakeAll()
  }

  end(): void {
    this.#hasRoleEnded = true
  }

  /** Whether records are about to be removed from either end of the log. */
  get #isTruncating(): boolean {
    return this.#awaitsLogStartAdvance || this.#options.stateMachine.isTruncating
  }

  /** Whether this log has yet to get the records that were committed before this role began. An erasure marker may be among them. */
  #mayLackErasures(): boolean {
    const { mayHaveErasures, stateMachine, log } = this.#options
    const committedBelow = this.#firstLeaderHighWatermark ?? stateMachine.leaderHighWatermark
    return mayHaveErasures === true && log.logEndOffset < committedBelow
  }

  /** Whether the leader has sent nothing, or replication has kept failing, for longer than `replicaLagTimeMaxMs`. */
  #isLeaderSilent(): boolean {
    const { clock, settings } = this.#options
    const sinceMs = Math.min(
      this.#leaderLiveness.heardAtMs,
      this.#replicationFailingSinceMs ?? Number.POSITIVE_INFINITY,
    )
    return clock.monotonicMs() - sinceMs > settings.replicaLagTimeMaxMs
  }
}
