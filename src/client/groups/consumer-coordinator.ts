// The part of a GroupConsumer that handles no records. It wires these components together, starts them on first use, and shuts them down in
// order:
// - `TopicWatcher` follows the subscribed topics in the metadata, and `Membership` sends the heartbeats.
// - `Rebalancer` takes and releases partitions until the consumer owns those that the group has assigned, its target.
// - `StartOffsetResolver` finds where a newly assigned partition starts.
// - A committer stores the offsets. `EarlyCommits` makes it commit at once when another client waits for an offset.
//
// Without a group, the consumer gets all partitions of its topics. A worker is a consumer that runs a handler for each record.

import { assert } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { Call } from '../cluster/call.ts'
import { closedError } from '../common/options.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import type { Assignment } from './assignment.ts'
import { EarlyCommits } from './early-commits.ts'
import { ExactlyOnceCommitter } from './exactly-once-committer.ts'
import type { GroupContext, RetryState } from './group-context.ts'
import { type GroupConsumerHealth, groupHealth } from './group-health.ts'
import { isFenced, Membership } from './membership.ts'
import { notOwnedError, OffsetCommitter } from './offset-committer.ts'
import type { PendingDelivery } from './owned-partition.ts'
import { Rebalancer, rebalanceMaxMs } from './rebalancer.ts'
import { StartOffsetResolver } from './start-offset-resolver.ts'
import { TopicWatcher } from './topic-watcher.ts'
import { TransactionalOffsets } from './transactional-offsets.ts'
import { isOutage, knownRecoveryCount, prepareWorker } from './worker-startup.ts'

export class ConsumerCoordinator {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #topicWatcher: TopicWatcher
  readonly #rebalancer: Rebalancer
  readonly #earlyCommits: EarlyCommits
  /** This field and the next three are null if the consumer has no group. */
  readonly #membership: Membership | null
  readonly #committer: OffsetCommitter | ExactlyOnceCommitter | null
  readonly #transactionalOffsets: TransactionalOffsets | null
  readonly #startOffsetResolver: StartOffsetResolver | null
  readonly #onClosed: () => void
  /** Set while a worker creates its topics. The consumer starts only afterwards. */
  #preparation: { retryState: RetryState | null } | null = null
  #isStarted = false
  #isMembershipStarted = false
  #hasJoined = false
  #isReading = false
  #notConsumingSinceMs = 0
  #stallCheckTimer: Timer | null = null
  #fatalError: VltavaError | null = null
  #closePromise: Promise<void> | null = null
  #hasClosed = false

  constructor(context: GroupContext, assignment: Assignment, onClosed: () => void) {
    const { group } = context.options
    this.#context = context
    this.#assignment = assignment
    this.#onClosed = onClosed
    const topicWatcher = new TopicWatcher(context, {
      onChanged: () => {
        if (group === null && topicWatcher.hasMetadataForAllTopics)
          this.#rebalancer.assign(topicWatcher.partitions())
      },
      onSubscriptionChanged: () => {
        this.#rebalancer.dropUnsubscribedTopics()
        this.#sendSubscription()
      },
    })
    const membership = group === null ? null : this.#createMembership(group)
    const member = membership && {
      membership,
      assignment,
      reloadPartitions: () => this.#rebalancer.reloadPartitions(),
    }
    const committer =
      member &&
      (context.options.exactlyOnce === null
        ? new OffsetCommitter(context, member.membership, assignment)
        : new ExactlyOnceCommitter(context, member))
    this.#transactionalOffsets = member && new TransactionalOffsets(context, member)
    const startOffsetResolver = membership && new StartOffsetResolver(context, membership, topicWatcher)
    this.#topicWatcher = topicWatcher
    this.#membership = membership
    this.#committer = committer
    this.#earlyCommits = new EarlyCommits(context.clock, assignment, () => this.autoCommitNow())
    this.#startOffsetResolver = startOffsetResolver
    this.#rebalancer = new Rebalancer(context, {
      assignment,
      topicWatcher,
      membership,
      committer,
      startOffsetResolver,
    })
  }

  get topicWatcher(): TopicWatcher {
    return this.#topicWatcher
  }

  get exactlyOnce(): ExactlyOnceCommitter | null {
    return this.#committer instanceof ExactlyOnceCommitter ? this.#committer : null
  }

  get isClosing(): boolean {
    return this.#closePromise !== null
  }

  /** Throws once the consumer has closed. Handlers and callbacks may still use it while it is closing. */
  checkUsable(): void {
    if (this.#hasClosed) throw this.#fatalError ?? closedError('consumer')
  }

  /**
   * Runs a worker's first step, such as creating its topics, and retries it during an outage. Call before any other use of the consumer.
   * The signal must abort when the consumer has closed. Throws the consumer's fatal error.
   */
  async prepare(step: (signal: AbortSignal) => Promise<void>, signal: AbortSignal): Promise<void> {
    if (this.isClosing) return
    this.#preparation = { retryState: null }
    this.#scheduleStallCheck()
    const onRetry = (retryState: RetryState): void => {
      this.#preparation = { retryState }
    }
    try {
      await prepareWorker(this.#context.client, step, { signal, onRetry })
    } catch (thrown) {
      if (this.isClosing) return
      this.fail(thrown)
      throw thrown
    } finally {
      this.#preparation = null
    }
  }

  beginReading(): void {
    if (this.#isReading) {
      const detail =
        'The consumer is being read already; leave that loop or run first, or make another consumer.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#isReading = true
    this.#start()
  }

  endReading(): void {
    this.#isReading = false
    this.#notConsumingSinceMs = this.#context.clock.monotonicMs()
  }

  /** Turns true only after the final commit, so that the program can then exit. Throws any error that the user must see. */
  hasConsumptionEnded(): boolean {
    if (this.#hasClosed && this.#fatalError !== null) throw this.#fatalError
    if (this.isClosing) return this.#hasClosed
    const { client, options, clock } = this.#context
    const { missingTopicError } = this.#topicWatcher
    if (missingTopicError !== null && !options.waitForTopics) throw missingTopicError
    // After the first join, retry forever. Before it, lasting errors suggest a misconfiguration, so report them. Only a worker waits out an
    // outage even then, because it has no caller that could retry.
    const retry = this.#hasJoined ? null : (this.#membership?.retryState ?? null)
    if (retry !== null && options.isWorker && isOutage(client, retry.error)) return false
    if (retry !== null && clock.monotonicMs() - retry.firstFailureAtMs >= options.requestTimeoutMs)
      throw retry.error
    return false
  }

  /** Waits for the assignment, and until the position of each owned partition is known. */
  async awaitPositions(): Promise<void> {
    const { client, options, changeNotifier } = this.#context
    this.#start()
    const areKnown = (): boolean => {
      if (this.hasConsumptionEnded()) throw closedError('consumer')
      const unknown = this.#assignment
        .partitions()
        .find(({ processedPosition }) => processedPosition === null)
      if (unknown?.fetchError) throw unknown.fetchError
      // Do not wait for a rebalance that may itself be waiting for the calling handler or callback.
      const { hasReachedTarget, isInCallback } = this.#rebalancer
      const isAssigned = hasReachedTarget || isInCallback || this.#assignment.inFlightDeliveries.size > 0
      return isAssigned && this.#topicWatcher.hasMetadataForAllTopics && unknown === undefined
    }
    if (await changeNotifier.until(areKnown, options.requestTimeoutMs)) return
    const detail = `The partitions and their positions were not found within ${options.requestTimeoutMs} ms.`
    throw (
      this.health().lastError ??
      client.metadata.lastFailure ??
      new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    )
  }

  /**
   * Like `awaitPositions`, but also commits the initial offsets of topics whose partitions have no owner yet. So a start such as
   * `from: 'end'` is fixed when this resolves. With `from: 'beginning'`, that step is skipped.
   */
  async ready(): Promise<void> {
    const { client, options } = this.#context
    const attempt = async (): Promise<unknown> => {
      await this.awaitPositions()
      if (this.exactlyOnce !== null) await this.exactlyOnce.prepare()
      if (this.isClosing) throw closedError('consumer')
      if (this.#startOffsetResolver === null || options.from === 'beginning') return null
      // `false` means not to wait for offset commits in open transactions: on a busy group, some partition may always have one pending.
      return await this.#startOffsetResolver
        .resolve(this.#topicWatcher.partitions(), false)
        .catch(toVltavaError)
    }
    try {
      await new Call(client, options.requestTimeoutMs).retry(attempt, {
        ...this.#membership?.coordinator.retryPolicy,
        mayRetry: (error) => error.retriable || isFenced(error),
      })
    } catch (thrown) {
      throw this.isClosing ? (this.#fatalError ?? closedError('consumer')) : thrown
    }
  }

  confirmMembership(sinceMs: number): boolean {
    return this.#membership?.confirm(sinceMs) ?? true
  }

  autoCommitNow(): void {
    this.#committer?.autoCommitNow()
  }

  scheduleAutoCommit(): void {
    this.#committer?.scheduleAutoCommit()
    this.#earlyCommits.onProgress()
  }

  /**
   * Commits the processed offsets; requires a group. `current`, the record or batch in the `for await` body, counts as processed
   * unless a rebalance callback is running.
   */
  commit(current: PendingDelivery | null): Promise<void> {
    assert(this.#committer instanceof OffsetCommitter, 'a worker offers no commit()')
    this.#beginCommit(current, null)
    return this.#committer.commit(this.#assignment.partitions(), this.#context.options.requestTimeoutMs)
  }

  /** Like `commit`, as part of a transaction. Unless that commits, the consumer returns to its committed offsets. */
  commitInTransaction(tx: OpenTransaction, current: PendingDelivery): Promise<void> {
    const offsets = this.#transactionalOffsets!
    // The group keeps the offset that it stored last. A plain commit that is still in flight could overwrite the transaction's offset.
    if (
      this.#assignment.partitions().some((owned) => owned.hasUncommittedOffset && owned.commitError === null)
    )
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'commit: a commit without tx is still in flight. Await it first.',
      )
    this.#beginCommit(current, tx)
    const positions = offsets.uncommittedPositions()
    // Even an unchanged offset makes the coordinator check that this member owns the partition.
    const position = current.owned.processedPosition
    if (position !== null) positions.set(current.owned, position)
    return offsets.add(tx, positions, 'reload')
  }

  #beginCommit(current: PendingDelivery | null, tx: OpenTransaction | null): void {
    this.checkUsable()
    this.#transactionalOffsets!.requireNoOtherThan(tx)
    if (current === null || (tx === null && this.#rebalancer.isInCallback)) return
    const { owned, pending } = current
    if (owned.isRevoked || owned.phase === 'released') throw notOwnedError(owned)
    owned.finishDelivery(pending)
  }

  /** Commits when `consumer.run()` ends; undefined without a group. Never rejects. */
  commitFinal(): Promise<void> | undefined {
    return this.#committer?.commitFinal(
      this.#assignment.partitions().filter(({ phase }) => phase === 'reading'),
    )
  }

  health(): GroupConsumerHealth {
    const [retryState = null] = [this.#preparation, this.#membership, this.#committer, this.#rebalancer]
      .flatMap((component) => component?.retryState ?? [])
      .toSorted((a, b) => a.firstFailureAtMs - b.firstFailureAtMs)
    return groupHealth(this.#context, this.#assignment, {
      isOpen: !this.isClosing,
      fatalError: this.#fatalError,
      topicError: this.#topicWatcher.missingTopicError ?? this.#topicWatcher.listingError,
      memberId: this.#membership?.memberId ?? null,
      memberEpoch: this.#membership?.memberEpoch ?? 0,
      retryState,
      notReadingSinceMs: this.#isReading ? null : this.#notConsumingSinceMs,
    })
  }

  /** The returned promise never rejects. */
  close(): Promise<void> {
    this.beginClosing()
    return this.#closePromise!
  }

  beginClosing(): void {
    this.#closePromise ??= this.#close()
  }

  fail(thrown: unknown): void {
    this.#fatalError ??= toVltavaError(thrown)
    this.beginClosing()
  }

  #createMembership(groupId: string): Membership {
    return new Membership(this.#context, groupId, {
      rebalanceTimeoutMs: rebalanceMaxMs(this.#context.options.revokeTimeoutMs),
      subscribedTopics: () => this.#topicWatcher.topics,
      ownedPartitions: () => this.#rebalancer.ownedOrTargetPartitions(),
      onAssignment: (partitions, missingTopics) => {
        this.#hasJoined = true
        this.#startOffsetResolver!.memory.onHeartbeat(knownRecoveryCount(this.#context.client))
        this.#topicWatcher.onTopicsReportedMissing(missingTopics)
        this.#rebalancer.assign(partitions)
      },
      onMembershipLost: () => {
        this.#startOffsetResolver!.memory.onMembershipLost(this.#rebalancer.hasReachedTarget)
        this.#rebalancer.loseAllPartitions()
      },
      onOffsetsAwaited: (offsets) => this.#earlyCommits.setAwaited(offsets),
    })
  }

  #start(): void {
    if (this.#isStarted || this.#preparation !== null || this.isClosing) return
    this.#isStarted = true
    this.#notConsumingSinceMs = this.#context.clock.monotonicMs()
    this.#scheduleStallCheck()
    this.#sendSubscription()
    this.#topicWatcher.start()
  }

  /** Joins only once the patterns are matched: a static member that returned with fewer topics would lose its partitions. */
  #sendSubscription(): void {
    if (!this.#topicWatcher.isSubscriptionKnown || this.isClosing) return
    if (this.#isMembershipStarted) this.#membership?.heartbeatNow()
    else this.#membership?.start()
    this.#isMembershipStarted = true
  }

  #scheduleStallCheck(): void {
    const { options, clock, log } = this.#context
    this.#stallCheckTimer?.cancel()
    this.#stallCheckTimer = clock.setTimer(options.problemAfterMs, () => {
      this.#scheduleStallCheck()
      const { stalled } = this.health()
      if (stalled === null) return
      const { reason, detail, record } = stalled
      log.warn('consumer-stalled', { group: options.group, ...record, reason, detail })
      options.onStalled?.(stalled)
    })
  }

  async #close(): Promise<void> {
    this.#stallCheckTimer?.cancel()
    await this.#rebalancer.close()
    this.#assignment.close()
    this.#topicWatcher.close()
    if (this.#committer instanceof ExactlyOnceCommitter) await this.#committer.close()
    else this.#committer?.close()
    await this.#membership?.leave()
    this.#earlyCommits.close()
    this.#hasClosed = true
    this.#context.changeNotifier.notify()
    this.#onClosed()
  }
}
