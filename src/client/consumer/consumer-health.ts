// What a consumer's `health()` reports. Most of it is read from the state of the partitions. Two things are not in fetch responses, and are
// looked up in the background: the lag of followers, and the ids of open transactions.

import { WakeTimer } from '../../base/async/deadlines.ts'
import type { Timer } from '../../base/clock.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import { describeReplicas } from '../../formats/protocol/log-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import type { BlockingTransaction } from '../common/records.ts'
import { findTransactionalIds } from '../reads/open-transactions.ts'
import type { PartitionState, SubscriptionState } from './subscription-state.ts'

/** The status of one partition of a consumer. */
export interface PartitionHealth {
  /** The number of the partition, from 0. */
  readonly partition: PartitionIndex
  /** The offset of the next record to deliver; null until it is known. */
  readonly position: Offset | null
  /** From the latest fetch response; null before the first one. With read_committed it is the last stable offset. */
  readonly highWatermark: Offset | null
  /** High watermark minus position; null while either is unknown. */
  readonly lagRecords: number | null
  /** Whether `pause` has stopped the partition. */
  readonly isPaused: boolean
  /** Whether a non-retriable error stopped the partition. `seek` restarts it. */
  readonly hasFailed: boolean
  /** Milliseconds since the first of the current consecutive errors; 0 if the last request succeeded. */
  readonly failingForMs: number
  /** The broker that the partition is (or was last) fetched from; null before the first request. */
  readonly brokerId: NodeId | null
  /** How many records the broker `brokerId` is behind the leader. Polled from the leader about once a second; null if unknown. */
  readonly replicaLagRecords: number | null
  /** Milliseconds since the broker `brokerId` was last caught up; 0 for the leader, null if unknown. */
  readonly replicaLagMs: number | null
  /** With the consumer option `causal`: the record that must be delivered before this partition's next record. */
  readonly waitsFor: { readonly partition: PartitionIndex; readonly offset: Offset } | null
  /**
   * The open transaction that must end before the next record is delivered, or null. Its `transactionalId` is looked up once it
   * has been open for a second. The consumer still counts as `progressing`.
   */
  readonly blockedBy: BlockingTransaction | null
  /** The latest error; null once a later request has succeeded. */
  readonly lastError: VltavaError | null
}

/** A consumer's status, for health checks and for diagnosing why no records arrive. */
export interface ConsumerHealth {
  /** The consumer is open and has had no fatal error. */
  readonly live: boolean
  /**
   * The consumer is live, and no unpaused partition has failed or has been retrying for `problemAfterMs` or longer. Stays true
   * when there are no new records, or when the application is not reading (see `isWaitingForUser`).
   */
  readonly progressing: boolean
  /** Records are buffered and waiting for the application to read them. */
  readonly isWaitingForUser: boolean
  /** Bytes of fetch responses held in memory. */
  readonly bufferedBytes: number
  /** The consumer's fatal error, or else the `lastError` of a partition. */
  readonly lastError: VltavaError | null
  /**
   * With the consumer option `causal`: how many times the consumer gave up waiting for a record that another record depends on.
   */
  readonly unmetDependencies: number
  /** The status of each partition that the consumer reads. */
  readonly partitions: readonly PartitionHealth[]
}

export function partitionHealth(state: PartitionState, nowMs: number): PartitionHealth {
  const { partition, isPaused, fetch, replicaSelector, blockedOn, lastError } = state
  const { highWatermark, errorStreak } = fetch
  const position = state.position.offset < 0 ? null : state.position.offset
  return {
    partition,
    position,
    highWatermark,
    lagRecords: position === null || highWatermark === null ? null : Math.max(0, highWatermark - position),
    isPaused,
    hasFailed: state.phase === 'failed',
    failingForMs: errorStreak === null ? 0 : nowMs - errorStreak.sinceMs,
    brokerId: replicaSelector.brokerId,
    replicaLagRecords: replicaSelector.lag.lagRecords,
    replicaLagMs: replicaSelector.lag.lagMs,
    waitsFor: blockedOn && {
      partition: blockedOn.dependency.partition,
      // A dependency is the position after the awaited record.
      offset: blockedOn.dependency.offset - 1,
    },
    blockedBy: blockingTransaction(state, nowMs),
    lastError,
  }
}

/**
 * The open transaction that the partition's position has reached, if any. null for a paused partition: it is not fetched, so what is known
 * about it may be outdated.
 */
function blockingTransaction(
  { fetch, position, isPaused }: PartitionState,
  nowMs: number,
): BlockingTransaction | null {
  if (isPaused || fetch.openTransaction === null || position.offset < fetch.openTransaction.firstOffset)
    return null
  const { transactionalId, producerId, firstOffset, startedAtMs } = fetch.openTransaction
  return { transactionalId, producerId, firstOffset, ageMs: Math.round(nowMs - startedAtMs) }
}

export function isStuck(
  { isPaused, hasFailed, failingForMs }: PartitionHealth,
  problemAfterMs: number,
): boolean {
  return !isPaused && (hasFailed || failingForMs >= problemAfterMs)
}

/** Most transactions end within milliseconds, so only those that last are looked up by name. */
const LOOKUP_AFTER_MS = 1_000
/** An id that ACLs hide is never found, so the lookup is repeated only rarely. */
const LOOKUP_RETRY_MS = 10_000

/** Keeps track of the transactions that hold back a consumer's partitions. Fetch responses have only their producer ids. */
export class OpenTransactionTracker {
  readonly #context: ClientContext
  readonly #topicId: TopicId
  readonly #subscription: SubscriptionState
  readonly #timer: WakeTimer

  constructor(context: ClientContext, topicId: TopicId, subscription: SubscriptionState) {
    this.#context = context
    this.#topicId = topicId
    this.#subscription = subscription
    this.#timer = new WakeTimer(context.environment.clock, () => this.#lookUpDueIds())
  }

  /** Notes the open transaction that a fetch response reports. topic-fetch.ts clears `fetch.openTransaction` when a response has none. */
  track({ fetch }: PartitionState, { producerId, firstOffset, ageMs }: OpenTransactionReport): void {
    const known = fetch.openTransaction
    if (known !== null && known.producerId === producerId && known.firstOffset === firstOffset) return
    const nowMs = this.#context.environment.clock.monotonicMs()
    const lookupAtMs = nowMs + Math.max(0, LOOKUP_AFTER_MS - ageMs)
    fetch.openTransaction = {
      transactionalId: null,
      producerId,
      firstOffset,
      startedAtMs: nowMs - ageMs,
      lookupAtMs,
    }
    this.#timer.arm(lookupAtMs)
  }

  close(): void {
    this.#timer.cancel()
  }

  #lookUpDueIds(): void {
    const { clock, log } = this.#context.environment
    const nowMs = clock.monotonicMs()
    const unnamed = [...this.#subscription.partitions()].flatMap(
      ({ partition, fetch: { openTransaction: open } }) =>
        open?.transactionalId === null
          ? [{ topicId: this.#topicId, partition, producerId: open.producerId, open }]
          : [],
    )
    const due = unnamed.filter(({ open }) => open.lookupAtMs <= nowMs)
    for (const { open } of due) open.lookupAtMs = nowMs + LOOKUP_RETRY_MS
    for (const { open } of unnamed) this.#timer.arm(open.lookupAtMs)
    findTransactionalIds(new Call(this.#context, Infinity), due).then(
      (ids) => {
        for (const [i, { open }] of due.entries()) open.transactionalId ??= ids[i] ?? null
      },
      (error: unknown) => log.debug('transaction-lookup-failed', { error }),
    )
  }
}

const POLL_INTERVAL_MIN_MS = 1_000
/** A consumer of many partitions polls less often, to bound the load on the leaders. */
const INTERVAL_PER_PARTITION_MS = 5
const REQUEST_TIMEOUT_MS = 5_000

/**
 * Polls the lag of the followers that a consumer fetches from. It queries the leaders, because an isolated follower believes that it is up
 * to date. Without a response, `updateLag([])` makes the lag unknown.
 */
export class ReplicaLagPoller {
  readonly #context: ClientContext
  readonly #topic: string
  readonly #subscription: SubscriptionState
  readonly #leadersBeingQueried = new Set<number>()
  #timer: Timer

  constructor(context: ClientContext, topic: string, subscription: SubscriptionState) {
    this.#context = context
    this.#topic = topic
    this.#subscription = subscription
    this.#timer = context.environment.clock.setTimer(POLL_INTERVAL_MIN_MS, () => this.#poll())
  }

  close(): void {
    this.#timer.cancel()
  }

  #poll(): void {
    const { metadata, environment } = this.#context
    const states = [...this.#subscription.partitions()]
    const delayMs = Math.max(POLL_INTERVAL_MIN_MS, states.length * INTERVAL_PER_PARTITION_MS)
    this.#timer = environment.clock.setTimer(delayMs, () => this.#poll())
    const topic = metadata.view.topic(this.#topic)
    if (topic === null) return
    const byLeader = new Map<BrokerView, PartitionState[]>()
    for (const state of states) {
      const leader = leaderOf(metadata.view, topic, state.partition)
      if (leader === null) state.replicaSelector.updateLag([])
      else if (
        leader.brokerId !== state.replicaSelector.brokerId &&
        !this.#leadersBeingQueried.has(leader.brokerId)
      ) {
        if (!byLeader.has(leader)) byLeader.set(leader, [])
        byLeader.get(leader)!.push(state)
      }
    }
    for (const [leader, followed] of byLeader) {
      this.#requestLag(leader, topic, followed).catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
        for (const { replicaSelector } of followed) replicaSelector.updateLag([])
      })
    }
  }

  async #requestLag(leader: BrokerView, topic: TopicView, states: readonly PartitionState[]): Promise<void> {
    const { topicId } = topic
    const partitions = states.map(({ partition }) => ({
      topicId,
      partition,
      currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
    }))
    this.#leadersBeingQueried.add(leader.brokerId)
    try {
      const connection = await this.#context.connections.dial(leader)
      const { body } = await connection.request(
        describeReplicas,
        { partitions },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      )
      for (const [i, { replicaSelector }] of states.entries())
        replicaSelector.updateLag(body.partitions[i]?.replicas ?? [])
    } finally {
      this.#leadersBeingQueried.delete(leader.brokerId)
    }
  }
}
