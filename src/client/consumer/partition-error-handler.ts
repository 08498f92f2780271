// Handles a consumer's partition-level errors: retry with backoff, fail the partition, or reset its position (REP-13, REP-33).
import { queueMicrotask } from '../../base/async/microtask.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { retryAction } from '../cluster/retry.ts'
import type { FetchOptions } from './consumer-options.ts'
import { isFetchErrorFinal, isOutOfRangeFinal } from './fetch-error-rules.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

/** Whether the consumer is known to have been a member of its group at some time after `sinceMs`, by the monotonic clock. */
export type ConfirmMembership = (sinceMs: number) => boolean

type ErrorHandlerOptions = FetchOptions & {
  readonly topic: string
  readonly confirmMembership?: ConfirmMembership | undefined
}

/**
 * How long a standby gets to reach the consumer's position. A consumer that switches from the leader is ahead of a standby by the round
 * trips of the standby's link. With a single retry it would fall back to the leader each time, and never return to the standby.
 */
const STANDBY_CATCH_UP_MS = 1_000

type PositionedPartition = Pick<PartitionState, 'partition' | 'position'>

interface EpochEnd {
  readonly epoch: LeaderEpoch
  readonly endOffset: Offset
}

export class PartitionErrorHandler {
  readonly #context: ClientContext
  readonly #options: ErrorHandlerOptions
  readonly #subscription: SubscriptionState
  readonly #divergedAtMs = new WeakMap<PartitionState, number>()

  constructor(context: ClientContext, options: ErrorHandlerOptions, subscription: SubscriptionState) {
    this.#context = context
    this.#options = options
    this.#subscription = subscription
  }

  handleLeaderError(state: PartitionState, error: VltavaError): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (isFetchErrorFinal(error, nowMs - (state.fetch.errorStreak?.sinceMs ?? nowMs), this.#options)) {
      this.#subscription.fail(state, withPartitionContext(this.#options.topic, state, error))
      return
    }
    this.#scheduleRetry(state, error)
    // A leader that times out, or cannot tell whether an offset is committed, may have been deposed.
    if (['OFFSET_NOT_AVAILABLE', 'REPLICA_BEHIND', 'REQUEST_TIMED_OUT'].includes(error.code))
      this.#refreshLeader(state)
    else if (retryAction(error) === 'refresh') this.#context.metadata.requestRefresh()
  }

  /** Falls back to the leader. OFFSET_NOT_AVAILABLE is first retried once, because a follower's high watermark lags. */
  handleFollowerError(state: PartitionState, brokerId: NodeId, error: VltavaError): void {
    const { partition, fetch, replicaSelector } = state
    const { clock, random, log } = this.#context.environment
    const nowMs = clock.monotonicMs()
    const awaitsStandby =
      this.#context.metadata.view.broker(brokerId)?.isStandby === true &&
      nowMs - (fetch.errorStreak?.sinceMs ?? nowMs) < STANDBY_CATCH_UP_MS
    if (error.code === 'OFFSET_NOT_AVAILABLE' && (fetch.retry.failures === 0 || awaitsStandby)) {
      this.#scheduleRetry(state, error)
      return
    }
    replicaSelector.recordReplicaFailure(brokerId, nowMs, random)
    fetch.retry.endBackoff(nowMs)
    log.debug('consume-from-leader', { topic: this.#options.topic, partition, brokerId, code: error.code })
    if (error.code !== 'OFFSET_NOT_AVAILABLE') this.#context.metadata.requestRefresh()
  }

  /** The cached metadata has an older leader epoch than the last fetched record, so wait for the newer leader (KIP-320). */
  handleStaleLeaderEpoch(state: PartitionState, leaderEpoch: LeaderEpoch): void {
    const detail =
      `Partition ${state.partition} of topic "${this.#options.topic}" was read up to leader epoch ` +
      `${state.position.lastFetchedEpoch}, but no leader after epoch ${leaderEpoch} is known. When this lasts, the position ` +
      'belongs to another topic of this name.'
    state.fetch.retry.recordAttempt(leaderEpoch)
    this.#scheduleRetry(state, new VltavaError('UNKNOWN_LEADER_EPOCH', detail))
    this.#refreshLeader(state)
  }

  /** Retries while the error may come from a deposed leader. Then it resets the position, or fails the partition, by `autoOffsetReset`. */
  handleOffsetOutOfRange(
    state: PartitionState,
    response: { readonly error: VltavaError; readonly logStartOffset: Offset },
  ): void {
    const { clock, log } = this.#context.environment
    const { topic, autoOffsetReset } = this.#options
    const { partition, position, fetch } = state
    const { fetchOffset } = position
    const { error, logStartOffset } = response
    const nowMs = clock.monotonicMs()
    const sinceMs = fetch.outOfRangeSinceMs ?? nowMs
    const refreshedAtMs = this.#topic()?.refreshedAtMs
    if (!isOutOfRangeFinal({ position, logStartOffset, sinceMs, nowMs, refreshedAtMs }, this.#options)) {
      fetch.outOfRangeSinceMs = sinceMs
      this.#scheduleRetry(state, error)
      this.#refreshLeader(state)
    } else if (autoOffsetReset === 'none') {
      this.#subscription.fail(state, offsetOutOfRangeError(topic, state, error))
    } else if (position.hasBufferedRecords) {
      this.#retryAfterBufferDrains(state)
    } else {
      log.warn('offset-reset', { topic, partition, fetchOffset, autoOffsetReset })
      this.#subscription.requestOffsetReset(state, autoOffsetReset === 'earliest' ? 'beginning' : 'end')
    }
  }

  /**
   * Goes back to where the leader's log diverges from the consumed records; with `autoOffsetReset` `none`, it fails the partition. An
   * unclean election or a restored disk has lost those records (REP-13), and continuing would miss the ones written in their place. `end`
   * is the leader's highest epoch up to `lastFetchedEpoch`, with its end offset.
   */
  handleLogDivergence(state: PartitionState, end: EpochEnd): void {
    const { partition, position } = state
    if (position.hasBufferedRecords) {
      this.#retryAfterBufferDrains(state)
      return
    }
    const { topic, autoOffsetReset } = this.#options
    const { fetchOffset, lastFetchedEpoch } = position
    if (autoOffsetReset === 'none') {
      this.#failTruncated(state, logTruncatedError(topic, state, end))
      return
    }
    const divergence = divergencePoint(position, end)
    const { offset: divergenceOffset, leaderEpoch } = divergence
    const where = {
      topic,
      partition,
      fetchOffset,
      fetchEpoch: lastFetchedEpoch,
      divergenceOffset,
      leaderEpoch,
    }
    this.#context.environment.log.warn('log-truncated', where)
    this.#subscription.seek(state, divergence)
  }

  /**
   * Fails a partition whose log was truncated, but first retries until a group consumer has confirmed that it is still a member. A recovery
   * from a standby takes the committed offsets back together with the log, and removes the members of all groups. Such a member must not
   * fail: it is about to lose the partition, and to start again at the committed offset.
   */
  #failTruncated(state: PartitionState, error: VltavaError): void {
    const sinceMs = this.#divergedAtMs.get(state) ?? this.#context.environment.clock.monotonicMs()
    if (this.#options.confirmMembership?.(sinceMs) === false) {
      this.#divergedAtMs.set(state, sinceMs)
      this.#scheduleRetry(state, error)
      return
    }
    this.#divergedAtMs.delete(state)
    this.#subscription.fail(state, error)
  }

  /** An offset reset may move backwards, so postpone it until the buffered records are delivered. */
  #retryAfterBufferDrains({ fetch }: PartitionState): void {
    fetch.retry.backOffUntil(this.#context.environment.clock.monotonicMs() + this.#options.retryBackoffMs)
  }

  #scheduleRetry({ partition, fetch }: PartitionState, error: VltavaError): void {
    const { clock, random, log } = this.#context.environment
    const { topic, problemAfterMs, onProblem } = this.#options
    const nowMs = clock.monotonicMs()
    fetch.retry.backOffUntil(nowMs + fetch.retry.nextBackoffMs(this.#options, random))
    log.debug('consume-retry', { topic, partition, failures: fetch.retry.failures, code: error.code })
    const errorStreak = fetch.recordFailure(error, nowMs)
    if (nowMs - errorStreak.reportedAtMs < problemAfterMs) return
    fetch.errorStreak = { ...errorStreak, reportedAtMs: nowMs }
    const problem = { topic, partition, error, forMs: Math.round(nowMs - errorStreak.sinceMs) }
    log.warn('partition-not-readable', { ...problem, error: messageWithCauses(error) })
    // Defer the user's callback, so that it cannot throw into the fetch loop.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }

  #refreshLeader(state: PartitionState): void {
    const leader = this.#topic()?.partitions[state.partition]?.leader ?? null
    this.#context.metadata.requestRefresh(leader)
  }

  #topic(): TopicView | null {
    return this.#context.metadata.view.topic(this.#options.topic)
  }
}

export function withPartitionContext(
  topic: string,
  { partition, position }: PositionedPartition,
  error: VltavaError,
): VltavaError {
  const at = position.fetchOffset < 0 ? '' : `, at offset ${position.fetchOffset}`
  const detail = `Topic "${topic}" partition ${partition}${at}: ${error.message}`
  const { definite, retriable } = error
  return new VltavaError(error.code, detail, { definite, retriable, cause: error })
}

/** As milliseconds since the epoch, this is in 2001. */
const LIKELY_TIMESTAMP_MIN = 1e12

export function offsetOutOfRangeError(
  topic: string,
  { partition, position: { fetchOffset } }: PositionedPartition,
  error: VltavaError,
): VltavaError {
  const detail =
    `Topic "${topic}" partition ${partition}: offset ${fetchOffset} is outside of the log: ${error.message} ` +
    (fetchOffset >= LIKELY_TIMESTAMP_MIN ? 'A number is an offset; to start at a time, pass a Date. ' : '') +
    'Seek to another offset, or set autoOffsetReset to "earliest" or "latest".'
  return new VltavaError('OFFSET_OUT_OF_RANGE', detail, { cause: error })
}

/** The last position at which the consumed records and the leader's log agree. */
export function divergencePoint(position: PartitionState['position'], end: EpochEnd): EpochPosition {
  // If the leader's log does not contain `lastFetchedEpoch` at all, every record of that epoch is lost.
  const validEndOffset =
    end.epoch < position.lastFetchedEpoch ? position.epochStartOffset : position.fetchOffset
  return { offset: Math.min(end.endOffset, validEndOffset), leaderEpoch: end.epoch }
}

export function logTruncatedError(
  topic: string,
  { partition, position }: PositionedPartition,
  end: EpochEnd,
): VltavaError {
  const { fetchOffset, lastFetchedEpoch } = position
  const divergence = divergencePoint(position, end)
  const detail =
    `Topic "${topic}" partition ${partition}: what was read before offset ${fetchOffset} (leader epoch ${lastFetchedEpoch}) is not in ` +
    `the log any more, which holds leader epoch ${end.epoch} up to offset ${end.endOffset}. Records were lost; others may stand ` +
    `in their place. Seek to the divergence of this error (offset ${divergence.offset}) to read those.`
  return new VltavaError('LOG_TRUNCATED', detail, { divergence })
}
