// Decides what a consumer does about the errors of its partitions: ask again after a pause, fail the partition, or reset
// its position (REP-13, REP-33).

import { queueMicrotask } from '../../base/async/microtask.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { TopicView } from '../cluster/cluster-view.ts'
import { retryAction } from '../cluster/retry.ts'
import type { ResolvedConsumerOptions } from './consumer-options.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

export interface PartitionErrorsOptions {
  readonly context: ClientContext
  readonly options: ResolvedConsumerOptions
}

export class PartitionErrors {
  readonly #options: PartitionErrorsOptions

  constructor(options: PartitionErrorsOptions) {
    this.#options = options
  }

  /** A request to the leader failed, or none was possible. */
  leaderFailed(subscription: SubscriptionState, state: PartitionState, error: VltavaError): void {
    const action = retryAction(error)
    if (action === 'fail' || this.#isPastRepair(state, error)) {
      subscription.fail(state, withPlace(this.#options.options.topic, state, error))
      return
    }
    this.#askAgain(state, error)
    // A leader that does not answer, or cannot say whether an offset is committed, may have been replaced.
    if (['OFFSET_NOT_AVAILABLE', 'REPLICA_BEHIND', 'REQUEST_TIMED_OUT'].includes(error.code))
      this.#askWhoLeads(state)
    else if (action === 'refresh') this.#options.context.metadata.requestRefresh()
  }

  /**
   * A request to another replica failed: the leader is read at once and for a while, from the same position. A replica
   * usually learns a moment after the leader that a record is committed, so it gets a second attempt for that.
   */
  replicaFailed(state: PartitionState, brokerId: NodeId, error: VltavaError): void {
    const { partition, fetch, source } = state
    if (error.code === 'OFFSET_NOT_AVAILABLE' && fetch.retry.failures === 0) {
      this.#askAgain(state, error)
      return
    }
    const { context, options } = this.#options
    const { clock, random, log } = context.environment
    const nowMs = clock.monotonicMs()
    source.replicaFailed(brokerId, nowMs, random)
    fetch.retry.endPause(nowMs)
    log.debug('consume-from-leader', { topic: options.topic, partition, brokerId, code: error.code })
    if (error.code !== 'OFFSET_NOT_AVAILABLE') context.metadata.requestRefresh()
  }

  /**
   * The newest known leader was replaced before the last fetched record was written. It cannot hold that record, so it is
   * not asked; another broker must know its successor (KIP-320).
   */
  leaderOutdated(state: PartitionState, leaderEpoch: LeaderEpoch): void {
    const detail =
      `Partition ${state.partition} of topic "${this.#options.options.topic}" was read up to leader epoch ` +
      `${state.position.fetchEpoch}, but no leader after epoch ${leaderEpoch} is known. When this lasts, the position ` +
      'belongs to another topic of this name.'
    state.fetch.retry.tried(leaderEpoch)
    this.#askAgain(state, new VltavaError('UNKNOWN_LEADER_EPOCH', detail))
    this.#askWhoLeads(state)
  }

  /**
   * The offset is outside of the leader's log. An offset below the log start is so for every leader. One beyond the end
   * may be so only for a leader that was replaced and does not know it. A position with a leader epoch is never sent to
   * such a leader; for one without, the client asks who leads for `verifyOutOfRangeMs` before it believes the answer
   * (REP-33).
   * @param logStartOffset the one of the answer.
   */
  outOfRange(
    subscription: SubscriptionState,
    state: PartitionState,
    answer: { readonly error: VltavaError; readonly logStartOffset: Offset },
  ): void {
    const { context, options } = this.#options
    const { clock, log } = context.environment
    const { topic, autoOffsetReset } = options
    const { partition, position, fetch } = state
    const { fetchOffset } = position
    const { error, logStartOffset } = answer
    if (position.fetchEpoch < 0 && fetchOffset >= logStartOffset) {
      const nowMs = clock.monotonicMs()
      if (this.#isDoubtful(fetch.doubt(nowMs), nowMs)) {
        this.#askAgain(state, error)
        this.#askWhoLeads(state)
        return
      }
    }
    if (autoOffsetReset === 'none') {
      const detail =
        `Topic "${topic}" partition ${partition}: offset ${fetchOffset} is outside of the log: ${error.message} ` +
        'Seek to another offset, or set autoOffsetReset to "earliest" or "latest".'
      subscription.fail(state, new VltavaError('OFFSET_OUT_OF_RANGE', detail, { cause: error }))
    } else if (position.holdsRecords) {
      this.#waitForHandOut(state)
    } else {
      log.warn('offset-reset', { topic, partition, fetchOffset, autoOffsetReset })
      subscription.relocate(state, autoOffsetReset === 'earliest' ? 'beginning' : 'end')
    }
  }

  /**
   * The leader's log does not hold what was read: an unclean election, or an old copy of a disk, has lost records
   * (REP-13). Reading on would miss the records that were written in their place.
   * @param end the newest epoch up to `fetchEpoch` that the log holds, and where it ends.
   */
  diverged(
    subscription: SubscriptionState,
    state: PartitionState,
    end: { readonly epoch: LeaderEpoch; readonly endOffset: Offset },
  ): void {
    const { partition, position } = state
    if (position.holdsRecords) {
      this.#waitForHandOut(state)
      return
    }
    const { context, options } = this.#options
    const { topic, autoOffsetReset } = options
    const { fetchOffset, fetchEpoch } = position
    // Where the log does not hold the epoch at all, every record of it is lost.
    const soundEndOffset = end.epoch < fetchEpoch ? position.epochStartOffset : fetchOffset
    const divergence = { offset: Math.min(end.endOffset, soundEndOffset), leaderEpoch: end.epoch }
    if (autoOffsetReset === 'none') {
      const detail =
        `Topic "${topic}" partition ${partition}: what was read before offset ${fetchOffset} (leader epoch ${fetchEpoch}) is not in ` +
        `the log any more, which holds leader epoch ${end.epoch} up to offset ${end.endOffset}. Records were lost; others may stand ` +
        `in their place. Seek to the divergence of this error (offset ${divergence.offset}) to read those.`
      subscription.fail(state, new VltavaError('LOG_TRUNCATED', detail, { divergence }))
      return
    }
    const { offset: divergenceOffset, leaderEpoch } = divergence
    const where = { topic, partition, fetchOffset, fetchEpoch, divergenceOffset, leaderEpoch }
    context.environment.log.warn('log-truncated', where)
    subscription.seek(state, divergence)
  }

  /** A reset may lead to an offset before the position, so all fetched records are handed out first. */
  #waitForHandOut({ fetch }: PartitionState): void {
    const { context, options } = this.#options
    fetch.retry.waitUntil(context.environment.clock.monotonicMs() + options.retryBackoffMs)
  }

  /**
   * Whether it is too early to believe a leader that the offset is beyond its log: until `verifyOutOfRangeMs` have passed
   * and fresh metadata has arrived since, but for `requestTimeoutMs` longer at most.
   */
  #isDoubtful(sinceMs: number, nowMs: number): boolean {
    const { verifyOutOfRangeMs, requestTimeoutMs } = this.#options.options
    const doubtedMs = nowMs - sinceMs
    if (doubtedMs < verifyOutOfRangeMs) return true
    const refreshedAtMs = this.#topic()?.refreshedAtMs ?? Number.NEGATIVE_INFINITY
    const isConfirmed = verifyOutOfRangeMs === 0 || refreshedAtMs >= sinceMs
    return !isConfirmed && doubtedMs < verifyOutOfRangeMs + requestTimeoutMs
  }

  #askAgain({ partition, fetch }: PartitionState, error: VltavaError): void {
    const { context, options } = this.#options
    const { clock, random, log } = context.environment
    const { topic, problemAfterMs, onProblem } = options
    const nowMs = clock.monotonicMs()
    fetch.retry.waitUntil(nowMs + fetch.retry.pauseAfterFailureMs(options, random))
    log.debug('consume-retry', { topic, partition, failures: fetch.retry.failures, code: error.code })
    const trouble = fetch.failed(error, nowMs)
    if (nowMs - trouble.toldAtMs < problemAfterMs) return
    fetch.userTold(trouble, nowMs)
    const problem = { topic, partition, error, forMs: nowMs - trouble.sinceMs }
    log.warn('partition-not-readable', { ...problem, error: messageWithCauses(error) })
    // Called apart from the loop, so that an error it throws surfaces as an uncaught one and does not end the fetching.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }

  /** Damaged records are usually repaired from another replica, or another replica leads, within seconds. */
  #isPastRepair({ fetch: { trouble } }: PartitionState, error: VltavaError): boolean {
    if (error.code !== 'CORRUPT_MESSAGE' || trouble === null) return false
    const { context, options } = this.#options
    return context.environment.clock.monotonicMs() - trouble.sinceMs >= options.requestTimeoutMs
  }

  /** Refreshes the metadata, and asks the broker last that is thought to lead. */
  #askWhoLeads(state: PartitionState): void {
    const leader = this.#topic()?.partitions[state.partition]?.leader ?? null
    this.#options.context.metadata.requestRefresh(leader)
  }

  #topic(): TopicView | null {
    const { context, options } = this.#options
    return context.metadata.view.topic(options.topic)
  }
}

/** A broker answers CORRUPT_MESSAGE when its copy is damaged. The records may soon be there again, so this can be retried. */
export function damagedAtBroker(error: VltavaError): VltavaError {
  if (error.code !== 'CORRUPT_MESSAGE') return error
  return new VltavaError(error.code, error.message, { retriable: true, cause: error })
}

function withPlace(topic: string, { partition, position }: PartitionState, error: VltavaError): VltavaError {
  const at = position.fetchOffset < 0 ? '' : `, at offset ${position.fetchOffset}`
  const detail = `Topic "${topic}" partition ${partition}${at}: ${error.message}`
  const { definite, retriable } = error
  return new VltavaError(error.code, detail, { definite, retriable, cause: error })
}
