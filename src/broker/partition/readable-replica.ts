// A replica as consumers read it: a leader, or a follower (KIP-392).
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import {
  checkLeaderEpoch,
  checkReplicaReadPosition,
  type Diverging,
  type FetchPosition,
  type ReadError,
} from '../../replication/fetch-check.ts'
import type { PartitionFollower } from '../../replication/partition-follower.ts'
import type { PartitionLog } from '../../storage/partition-log/partition-log.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import {
  type ReadRequest,
  type ReadResult,
  type Replica,
  type ReplicaBounds,
  readReplica,
  replicaBounds,
} from './replica-read.ts'

/** A replica that serves consumers in one leader epoch. */
export interface ReadableReplica extends Replica {
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
  /** @throws VltavaError FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH. -1 skips the check. */
  checkEpoch(currentLeaderEpoch: LeaderEpoch): void
  /**
   * @returns null where the consumer may read on from the position.
   * @throws VltavaError when the replica serves no position at the moment.
   */
  readCheck(position: FetchPosition): ReadError | Diverging | null
}

/**
 * Checks that a request and a replica are in the same leader epoch.
 * @throws VltavaError FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH. -1 skips the check.
 */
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

/** A follower's view of the connection to its leader. */
export interface LeaderContact {
  /** When the leader last answered any fetch. */
  readonly heardAtMs: number
}

export interface ReadableFollowerOptions {
  readonly clock: Clock
  readonly core: PartitionFollower
  readonly log: PartitionLog
  /** Consumers that wait for the high watermark. */
  readonly committedFetches: ParkedFetches
  /** After `replicaLagTimeMaxMs` without news from its leader a follower sends waiting consumers to the leader. */
  readonly settings: Pick<BrokerSettings, 'replicaLagTimeMaxMs'>
  /** Whether this replica is in sync or an observer; consumers may read from no other follower. */
  readonly servesConsumers: boolean
}

/**
 * Serves committed records, up to the follower's own high watermark. It serves nothing before the leader of this epoch has found
 * this log to be a prefix of its own, and nothing during a truncation. A consumer that is refused asks the leader.
 */
export class ReadableFollower implements ReadableReplica {
  readonly #options: ReadableFollowerOptions
  #servesConsumers: boolean
  #hasEnded = false
  #truncations = 0
  /** While true, records are still here that the leader has deleted; they may differ from the committed ones. */
  #awaitsTrim = false
  #contact: LeaderContact
  /** Since when the partition has made no progress although the leader answers; null while it does. */
  #stuckSinceMs: number | null = null
  /** The state for which waiting consumers were last woken. */
  #shown: { readonly highWatermark: Offset; readonly isServed: boolean }

  constructor(options: ReadableFollowerOptions) {
    this.#options = options
    this.#servesConsumers = options.servesConsumers
    this.#contact = { heardAtMs: options.clock.monotonicMs() }
    this.#shown = { highWatermark: this.highWatermark, isServed: false }
  }

  get log(): PartitionLog {
    return this.#options.log
  }

  get leaderEpoch(): LeaderEpoch {
    return this.#options.core.leaderEpoch
  }

  get highWatermark(): Offset {
    const { core, log } = this.#options
    return Math.min(core.highWatermark, core.logEndOffset, log.logEndOffset)
  }

  get bounds(): ReplicaBounds {
    return replicaBounds(this.log, this.highWatermark)
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  get truncations(): number {
    return this.#truncations
  }

  checkEpoch(currentLeaderEpoch: LeaderEpoch): void {
    const { leaderEpoch } = this.#options.core
    requireLeaderEpoch(currentLeaderEpoch, { kind: 'follower', leaderEpoch })
  }

  /** Why this follower serves no read from the offset at the moment; null when it does. */
  refusalAt(offset: Offset): VltavaError | null {
    const { core } = this.#options
    if (this.#hasEnded || !this.#servesConsumers) {
      const detail = 'This replica is neither in sync nor an observer; read from the leader.'
      return new VltavaError('NOT_LEADER_OR_FOLLOWER', detail, { definite: true })
    }
    // Committed records stay readable, however long the leader is silent.
    if (offset >= this.highWatermark && this.#isSilent()) {
      const detail = `This replica has got nothing from its leader, broker ${core.leaderId}, for a while; read from there.`
      return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
    }
    if (!core.matchesLeader || this.#isChanging) {
      const detail = `This replica has yet to bring its log in line with the one of its leader, broker ${core.leaderId}.`
      return new VltavaError('OFFSET_NOT_AVAILABLE', detail)
    }
    return null
  }

  /** @throws VltavaError NOT_LEADER_OR_FOLLOWER, OFFSET_NOT_AVAILABLE */
  readCheck(position: FetchPosition): ReadError | Diverging | null {
    const refusal = this.refusalAt(position.fetchOffset)
    if (refusal !== null) throw refusal
    const { logStartOffset, logEndOffset, epochs } = this.log
    const { highWatermark, leaderEpoch } = this
    const bounds = { logStartOffset, logEndOffset, epochs, highWatermark, leaderEpoch }
    return checkReplicaReadPosition(position, bounds)
  }

  read(request: ReadRequest): ReadResult | Promise<ReadResult> {
    return readReplica(this, request)
  }

  setLeaderContact(contact: LeaderContact): void {
    this.#contact = contact
  }

  /** @param servesConsumers whether this replica is in sync or an observer, by the newest metadata. */
  setServesConsumers(servesConsumers: boolean): void {
    this.#servesConsumers = servesConsumers
    this.wakeIfChanged()
  }

  /** Makes reads that are under way void, before records are truncated. */
  voidReads(): void {
    this.#truncations++
  }

  setAwaitsTrim(awaitsTrim: boolean): void {
    this.#awaitsTrim = awaitsTrim
  }

  /** The leader or the disk refused: until the next progress this replica may lag without knowing it. */
  markStuck(): void {
    this.#stuckSinceMs ??= this.#options.clock.monotonicMs()
  }

  markProgress(): void {
    this.#stuckSinceMs = null
  }

  /** Wakes the waiting consumers if the high watermark moved, or if this replica began or ceased to serve them. */
  wakeIfChanged(): void {
    if (this.#hasEnded) return
    const { highWatermark: shown, isServed: wasServed } = this.#shown
    // During a truncation or trim the consumers go on waiting; woken, they would be refused for a moment.
    const highWatermark = this.#isChanging ? shown : this.highWatermark
    const isServed = this.#servesConsumers && this.#options.core.matchesLeader && !this.#isSilent()
    if (highWatermark === shown && isServed === wasServed) return
    this.#shown = { highWatermark, isServed }
    this.#options.committedFetches.wakeAll()
  }

  end(): void {
    this.#hasEnded = true
  }

  get #isChanging(): boolean {
    return this.#awaitsTrim || this.#options.core.isTruncating
  }

  #isSilent(): boolean {
    const { clock, settings } = this.#options
    const sinceMs = Math.min(this.#contact.heardAtMs, this.#stuckSinceMs ?? Number.POSITIVE_INFINITY)
    return clock.monotonicMs() - sinceMs > settings.replicaLagTimeMaxMs
  }
}
