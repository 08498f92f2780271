import type { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import type { BlockingTransaction } from '../common/records.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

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

export function consumerHealth(consumer: {
  readonly isOpen: boolean
  readonly fatal: VltavaError | null
  readonly subscription: SubscriptionState | null
  readonly problemAfterMs: number
  readonly unmetDependencies: number
  readonly nowMs: number
}): ConsumerHealth {
  const { isOpen, fatal, subscription, problemAfterMs, nowMs } = consumer
  const states = [...(subscription?.partitions() ?? [])].toSorted((a, b) => a.partition - b.partition)
  const partitions = states.map((state) => partitionHealth(state, nowMs))
  const live = isOpen && fatal === null
  const isStuck = ({ isPaused, hasFailed, failingForMs }: PartitionHealth): boolean =>
    !isPaused && (hasFailed || failingForMs >= problemAfterMs)
  return {
    live,
    progressing: live && !partitions.some(isStuck),
    isWaitingForUser: subscription?.hasDeliverableBatch ?? false,
    bufferedBytes: subscription?.bufferedBytes ?? 0,
    lastError: fatal ?? partitions.findLast(({ lastError }) => lastError !== null)?.lastError ?? null,
    unmetDependencies: consumer.unmetDependencies,
    partitions,
  }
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
