// The part of a GroupConsumer that decides which partitions it reads, and commits their offsets. It wires these components together, starts
// them on first use, and shuts them down in order:
// - `TopicWatcher` follows the subscribed topics in the metadata, and `Membership` sends the heartbeats.
// - `Rebalancer` takes and releases partitions until the `Assignment` has those that the group has assigned, its target.
// - `StartOffsetResolver` finds where a newly assigned partition starts.
// - A committer stores the offsets. `EarlyCommits` makes it commit at once when another client waits for an offset.
//
// Without a group, the consumer gets all partitions of its topics. A worker is a consumer that runs a handler for each record.
//
// An owned partition has four phases: `assigning` while `onAssigned` runs, `reading` while it delivers records, `revoking` until its last
// commit is over, and `released`. A lost partition is released from any phase. `changeNotifier` is a condition variable: `notify` makes all
// waiters check their conditions again, and `until` resolves to false on a timeout.

import { assert } from '../../base/assert.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { Timer } from '../../base/clock.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { PartitionKey } from '../../model/ids.ts'
import { Call } from '../cluster/call.ts'
import { knownRecoveryCount } from '../cluster/client-context.ts'
import { nextRetryState, type RetryState } from '../cluster/retry.ts'
import { closedError } from '../common/options.ts'
import type { OpenTransaction } from '../transactions/open-transaction.ts'
import { Assignment } from './assignment.ts'
import { ExactlyOnceCommitter } from './exactly-once-committer.ts'
import type { GroupContext } from './group-context.ts'
import { type GroupConsumerHealth, groupHealth } from './group-health.ts'
import { isFenced, Membership } from './membership.ts'
import {
  EarlyCommits,
  FINAL_COMMIT_TIMEOUT_MS,
  notOwnedError,
  OffsetCommitter,
  TransactionalOffsets,
} from './offset-committer.ts'
import { isOutage, prepareWorker } from './outages.ts'
import {
  type AssignedPartition,
  type OwnedPartition,
  type PendingDelivery,
  partitionKeyOf,
} from './owned-partition.ts'
import { StartOffsetResolver } from './start-offset-resolver.ts'
import { TopicWatcher } from './topic-watcher.ts'

/** The components that only a member of a group has. */
interface GroupMember {
  readonly membership: Membership
  readonly committer: OffsetCommitter | ExactlyOnceCommitter
  readonly transactionalOffsets: TransactionalOffsets
  readonly startOffsets: StartOffsetResolver
}

export class ConsumerCoordinator {
  readonly assignment: Assignment
  readonly topicWatcher: TopicWatcher
  readonly #context: GroupContext
  readonly #member: GroupMember | null
  readonly #rebalancer: Rebalancer
  readonly #earlyCommits: EarlyCommits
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

  constructor(context: GroupContext, onClosed: () => void) {
    const { group } = context.options
    this.#context = context
    this.#onClosed = onClosed
    this.assignment = new Assignment(context, () => {
      this.#member?.committer.scheduleAutoCommit()
      this.#earlyCommits.onProgress()
    })
    this.topicWatcher = new TopicWatcher(context, {
      onChanged: () => {
        if (group === null && this.topicWatcher.hasMetadataForAllTopics)
          this.#rebalancer.assign(this.topicWatcher.partitions())
      },
      onSubscriptionChanged: () => {
        this.#rebalancer.dropUnsubscribedTopics()
        this.#sendSubscription()
      },
    })
    this.#member = group === null ? null : this.#createMember(group)
    this.#earlyCommits = new EarlyCommits(context.clock, this.assignment, () => this.autoCommitNow())
    this.#rebalancer = new Rebalancer(context, this.assignment, this.topicWatcher, this.#member)
  }

  get exactlyOnce(): ExactlyOnceCommitter | null {
    const committer = this.#member?.committer
    return committer instanceof ExactlyOnceCommitter ? committer : null
  }

  /** True from the first `close` or `fail` on. `#hasClosed` follows once the partitions are released and the member has left. */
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
    try {
      await prepareWorker(this.#context.client, step, signal, (retryState) => {
        this.#preparation = { retryState }
      })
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
    const { missingTopicError } = this.topicWatcher
    if (missingTopicError !== null && !options.waitForTopics) throw missingTopicError
    // After the first join, retry forever. Before it, lasting errors suggest a misconfiguration, so report them. Only a worker waits out an
    // outage even then, because it has no caller that could retry.
    const retry = this.#hasJoined ? null : (this.#member?.membership.retryState ?? null)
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
      const unknown = this.assignment.partitions().find(({ processedPosition }) => processedPosition === null)
      if (unknown?.fetchError) throw unknown.fetchError
      // Do not wait for a rebalance that may itself be waiting for the calling handler or callback.
      const { hasReachedTarget, isInCallback } = this.#rebalancer
      const isAssigned = hasReachedTarget || isInCallback || this.assignment.inFlightDeliveries.size > 0
      return isAssigned && this.topicWatcher.hasMetadataForAllTopics && unknown === undefined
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
      if (this.#member === null || options.from === 'beginning') return null
      // `false` means not to wait for offset commits in open transactions: on a busy group, some partition may always have one pending.
      return await this.#member.startOffsets
        .resolve(this.topicWatcher.partitions(), false)
        .catch(toVltavaError)
    }
    try {
      await new Call(client, options.requestTimeoutMs).retry(attempt, {
        ...this.#member?.membership.coordinator.retryPolicy,
        mayRetry: (error) => error.retriable || isFenced(error),
      })
    } catch (thrown) {
      throw this.isClosing ? (this.#fatalError ?? closedError('consumer')) : thrown
    }
  }

  /**
   * Whether a heartbeat that was sent at `sinceMs` or later has succeeded. If not, it sends one, so that the caller can ask again later.
   */
  confirmMembership(sinceMs: number): boolean {
    return this.#member?.membership.confirm(sinceMs) ?? true
  }

  autoCommitNow(): void {
    this.#member?.committer.autoCommitNow()
  }

  /**
   * Commits the processed offsets; requires a group. `current`, the record or batch in the `for await` body, counts as processed
   * unless a rebalance callback is running.
   */
  commit(current: PendingDelivery | null): Promise<void> {
    const { committer } = this.#member!
    assert(committer instanceof OffsetCommitter, 'a worker offers no commit()')
    this.#beginCommit(current, null)
    return committer.commit(this.assignment.partitions(), this.#context.options.requestTimeoutMs)
  }

  /** Like `commit`, as part of a transaction. Unless that commits, the consumer returns to its committed offsets. */
  commitInTransaction(tx: OpenTransaction, current: PendingDelivery): Promise<void> {
    const offsets = this.#member!.transactionalOffsets
    // The group keeps the offset that it stored last. A plain commit that is still in flight could overwrite the transaction's offset.
    if (
      this.assignment.partitions().some((owned) => owned.hasUncommittedOffset && owned.commitError === null)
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

  /** Checks that a commit may start, and marks `current` as processed. `tx` is null for a plain commit. */
  #beginCommit(current: PendingDelivery | null, tx: OpenTransaction | null): void {
    this.checkUsable()
    this.#member!.transactionalOffsets.requireNoOtherThan(tx)
    if (current === null || (tx === null && this.#rebalancer.isInCallback)) return
    const { owned, pending } = current
    if (owned.isRevoked || owned.phase === 'released') throw notOwnedError(owned)
    owned.finishDelivery(pending)
  }

  /** Commits when `consumer.run()` ends; undefined without a group. Never rejects. */
  commitFinal(): Promise<void> | undefined {
    return this.#member?.committer.commitFinal(
      this.assignment.partitions().filter(({ phase }) => phase === 'reading'),
    )
  }

  health(): GroupConsumerHealth {
    const { membership, committer } = this.#member ?? {}
    const [retryState = null] = [this.#preparation, membership, committer, this.#rebalancer]
      .flatMap((component) => component?.retryState ?? [])
      .toSorted((a, b) => a.firstFailureAtMs - b.firstFailureAtMs)
    return groupHealth(this.#context, this.assignment, {
      isOpen: !this.isClosing,
      fatalError: this.#fatalError,
      topicError: this.topicWatcher.missingTopicError ?? this.topicWatcher.listingError,
      memberId: membership?.memberId ?? null,
      memberEpoch: membership?.memberEpoch ?? 0,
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

  #createMember(groupId: string): GroupMember {
    const context = this.#context
    const membership = new Membership(context, groupId, {
      rebalanceTimeoutMs: rebalanceMaxMs(context.options.revokeTimeoutMs),
      subscribedTopics: () => this.topicWatcher.topics,
      ownedPartitions: () => this.#rebalancer.ownedOrTargetPartitions(),
      onAssignment: (partitions, missingTopics) => {
        this.#hasJoined = true
        // `memory` keeps the offsets at which the group started, because a forced recovery of the cluster can undo their commit. It needs
        // the number of such recoveries to tell that from offsets that have expired or were deleted.
        startOffsets.memory.onHeartbeat(knownRecoveryCount(context.client))
        this.topicWatcher.onTopicsReportedMissing(missingTopics)
        this.#rebalancer.assign(partitions)
      },
      onMembershipLost: () => {
        startOffsets.memory.onMembershipLost(this.#rebalancer.hasReachedTarget)
        this.#rebalancer.loseAllPartitions()
      },
      onOffsetsAwaited: (offsets) => this.#earlyCommits.setAwaited(offsets),
    })
    const startOffsets: StartOffsetResolver = new StartOffsetResolver(context, membership, this.topicWatcher)
    const transactionalOffsets = new TransactionalOffsets(context, membership, this.assignment, () =>
      this.#rebalancer.reloadPartitions(),
    )
    const committer =
      context.options.exactlyOnce === null
        ? new OffsetCommitter(context, membership, this.assignment)
        : new ExactlyOnceCommitter(context, membership, transactionalOffsets)
    return { membership, committer, transactionalOffsets, startOffsets }
  }

  #start(): void {
    if (this.#isStarted || this.#preparation !== null || this.isClosing) return
    this.#isStarted = true
    this.#notConsumingSinceMs = this.#context.clock.monotonicMs()
    this.#scheduleStallCheck()
    this.#sendSubscription()
    this.topicWatcher.start()
  }

  /** Joins only once the patterns are matched: a static member that returned with fewer topics would lose its partitions. */
  #sendSubscription(): void {
    if (!this.topicWatcher.isSubscriptionKnown || this.isClosing) return
    if (this.#isMembershipStarted) this.#member?.membership.heartbeatNow()
    else this.#member?.membership.start()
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
    this.assignment.close()
    this.topicWatcher.close()
    const committer = this.#member?.committer
    if (committer instanceof ExactlyOnceCommitter) await committer.close()
    else committer?.close()
    await this.#member?.membership.leave()
    this.#earlyCommits.close()
    this.#hasClosed = true
    this.#context.changeNotifier.notify()
    this.#onClosed()
  }
}

/**
 * Brings the owned partitions in line with the *target assignment*, which is what the coordinator wants the member to own. Each step
 * reports lost partitions, releases revoked ones or acquires new ones. Steps run one at a time, so that `onAssigned` and `onRevoked` never
 * overlap. Partitions that stay assigned are consumed throughout.
 */
class Rebalancer {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #topicWatcher: TopicWatcher
  readonly #member: GroupMember | null
  /** The target assignment, replaced on each change; null before the first and after the membership is lost. */
  #targetAssignment: ReadonlyMap<PartitionKey, AssignedPartition> | null = null
  /** Partitions that were dropped without a commit, and whose `onRevoked` call is still due. */
  readonly #lostPartitions = new Set<OwnedPartition>()
  #runningRebalance: Promise<void> | null = null
  retryState: RetryState | null = null
  /** How many `onAssigned` and `onRevoked` calls are running, including timed-out ones. */
  #runningCallbackCount = 0
  #isClosing = false

  constructor(
    context: GroupContext,
    assignment: Assignment,
    topicWatcher: TopicWatcher,
    member: GroupMember | null,
  ) {
    this.#context = context
    this.#assignment = assignment
    this.#topicWatcher = topicWatcher
    this.#member = member
  }

  get hasReachedTarget(): boolean {
    return this.#targetAssignment !== null && this.#runningRebalance === null
  }

  get isInCallback(): boolean {
    return this.#runningCallbackCount > 0
  }

  ownedOrTargetPartitions(): readonly AssignedPartition[] {
    return [...(this.#targetAssignment?.values() ?? []), ...this.#assignment.partitions()]
  }

  assign(assigned: readonly AssignedPartition[]): void {
    // The assignment may predate the last change of the subscription.
    const partitions = assigned.filter(({ topic }) => this.#topicWatcher.isSubscribed(topic))
    const before = this.#targetAssignment
    if (before?.size === partitions.length && partitions.every((one) => before.has(partitionKeyOf(one))))
      return
    this.#targetAssignment = new Map(partitions.map((one) => [partitionKeyOf(one), one]))
    this.#scheduleRebalance()
    // If a partition was unassigned before the consumer began to read it, tell the coordinator at once that it is released.
    const isFree = (one: AssignedPartition): boolean =>
      !this.#targetAssignment!.has(partitionKeyOf(one)) && this.#assignment.find(one) === null
    if ([...(before?.values() ?? [])].some(isFree)) this.#member?.membership.heartbeatNow()
  }

  /** Stops delivering topics that have left the subscription, without waiting for the coordinator to revoke them. */
  dropUnsubscribedTopics(): void {
    if (this.#targetAssignment !== null) this.assign([...this.#targetAssignment.values()])
  }

  /** Drops all partitions at once, without a commit: other members may already own them. */
  loseAllPartitions(): void {
    this.#targetAssignment = null
    this.#dropAllPartitions()
  }

  /**
   * Drops all partitions without a commit, and acquires those of the target again at their committed offsets. It is used when a
   * transaction with the consumer's offsets has failed or its outcome is unknown, so that the uncommitted records are delivered again.
   */
  reloadPartitions(): void {
    this.#dropAllPartitions()
    if (!this.#isClosing) this.#member?.membership.heartbeatNow()
  }

  #dropAllPartitions(): void {
    for (const owned of this.#assignment.partitions()) {
      if (!owned.isRevoked) this.#lostPartitions.add(owned)
      this.#assignment.release(owned)
    }
    this.#scheduleRebalance()
  }

  /** Releases all partitions. Never rejects. */
  async close(): Promise<void> {
    this.#isClosing = true
    this.#scheduleRebalance()
    await this.#runningRebalance
  }

  /** Stops delivering the partitions that must go, and starts the loop of steps unless it is running. */
  #scheduleRebalance(): void {
    const { changeNotifier, fail } = this.#context
    for (const owned of this.#assignment.partitions()) {
      if (this.#isClosing || this.#targetAssignment?.has(partitionKeyOf(owned)) !== true)
        this.#assignment.beginRevoke(owned)
    }
    this.#runningRebalance ??= Promise.resolve()
      .then(() => this.#run())
      .catch(fail)
    changeNotifier.notify()
  }

  async #run(): Promise<void> {
    for (let step = this.#startNextRevokeOrAssign(); step !== null; step = this.#startNextRevokeOrAssign())
      await step
    this.#runningRebalance = null
    this.retryState = null
    this.#context.changeNotifier.notify()
  }

  /** Starts the next step: lost partitions first, then revoked ones, then new ones. Returns null if nothing is left to do. */
  #startNextRevokeOrAssign(): Promise<unknown> | null {
    if (this.#lostPartitions.size > 0) {
      const lost = [...this.#lostPartitions]
      this.#lostPartitions.clear()
      return this.#notifyRevoked(lost, true)
    }
    const revoking = this.#assignment.partitions().filter(({ phase }) => phase === 'revoking')
    if (revoking.length > 0) return this.#releasePartitions(revoking)
    const added = [...(this.#targetAssignment?.values() ?? [])].filter(
      (one) => this.#assignment.find(one) === null,
    )
    return added.length === 0 || this.#isClosing ? null : this.#acquirePartitions(added)
  }

  /** Waits for the records in flight, calls `onRevoked`, commits, and gives the partitions up. */
  async #releasePartitions(partitions: readonly OwnedPartition[]): Promise<void> {
    const { options, log, changeNotifier } = this.#context
    const revoking = new Set(partitions)
    const isLost = (): boolean => partitions[0]!.phase === 'released'
    const isDrained = (): boolean => isLost() || !this.#assignment.hasUnfinishedDeliveries(revoking)
    if (!(await changeNotifier.until(isDrained, options.revokeTimeoutMs)))
      log.warn('work-abandoned', { group: options.group, revokeTimeoutMs: options.revokeTimeoutMs })
    if (isLost()) return
    // Records that finish after `onRevoked` has started must not be committed.
    for (const owned of partitions) owned.revoke()
    if (await this.#notifyRevoked(partitions, false)) await this.#member?.committer.commitFinal(partitions)
    for (const owned of partitions) this.#assignment.release(owned)
    if (!this.#isClosing) this.#member?.membership.heartbeatNow()
  }

  async #acquirePartitions(partitions: readonly AssignedPartition[]): Promise<void> {
    const { options, log, fail } = this.#context
    const target = this.#targetAssignment
    // If the target changes during the lookup, another member may have owned a partition since its committed offset was read.
    const isOutdated = (): boolean => this.#targetAssignment !== target || this.#isClosing
    const committed =
      this.#member === null
        ? new Map<PartitionKey, EpochPosition>()
        : await this.#resolveStartOffsets(partitions, isOutdated)
    if (committed === null || isOutdated()) return
    const added = partitions.map((one) => {
      const offset = committed.get(partitionKeyOf(one)) ?? null
      // `start` applies only without a committed offset. In a group, the lookup above has already applied the option `from`.
      const start = this.#member === null ? this.#topicWatcher.startPosition(one) : 'beginning'
      return this.#assignment.add(one, offset ?? start, offset)
    })
    const names = added.map((one) => one.topicPartition)
    log.info('partitions-assigned', { group: options.group, count: added.length })
    if (!(await this.#runCallback('onAssigned', () => options.onAssigned?.(names)))) {
      const option = options.isWorker ? 'shutdownTimeout' : 'revokeTimeoutMs'
      const detail = `onAssigned did not return within ${options.revokeTimeoutMs} ms. Shorten it, or raise ${option}.`
      fail(new VltavaError('HANDLER_FAILED', detail))
    }
    for (const owned of added) this.#assignment.activate(owned)
  }

  /** Looks up the start offsets once, and backs off on failure. Returns null if it failed or the assignment changed. */
  async #resolveStartOffsets(
    partitions: readonly AssignedPartition[],
    isOutdated: () => boolean,
  ): Promise<ReadonlyMap<PartitionKey, EpochPosition> | null> {
    const { clock, changeNotifier, fail } = this.#context
    const { membership, startOffsets } = this.#member!
    // `true` requires stable offsets, because an open transaction of the previous owner may still move them.
    const attempt = startOffsets.resolve(partitions, true).catch(async (thrown: unknown) => {
      if (isOutdated()) return null
      const error = toVltavaError(thrown)
      this.retryState = nextRetryState(this.retryState, error, clock.monotonicMs())
      if (isFenced(error)) membership.heartbeatNow()
      else if (!error.retriable) fail(error)
      await membership.coordinator.backOff(this.retryState.failures)
      return null
    })
    return await changeNotifier.awaitUnlessCancelled(isOutdated, attempt)
  }

  #notifyRevoked(partitions: readonly OwnedPartition[], isLost: boolean): Promise<boolean> {
    const { options, log } = this.#context
    const names = partitions.map((one) => one.topicPartition)
    log.info('partitions-revoked', { group: options.group, count: partitions.length, isLost })
    return this.#runCallback('onRevoked', () => options.onRevoked?.(names, { isLost }))
  }

  /** @returns whether the callback returned in time. An error that it throws is fatal. */
  async #runCallback(name: string, callback: () => unknown): Promise<boolean> {
    const { options, clock, log, fail } = this.#context
    let hasReturned = false
    const call = async (): Promise<void> => {
      await callback()
      hasReturned = true
    }
    const failed = (cause: unknown): void =>
      fail(new VltavaError('HANDLER_FAILED', `${name} threw: ${toVltavaError(cause).message}`, { cause }))
    this.#runningCallbackCount++
    const calling = call()
      .catch(failed)
      .finally(() => this.#runningCallbackCount--)
    await settledWithin(clock, [calling], options.revokeTimeoutMs)
    if (!hasReturned) log.warn('callback-failed', { group: options.group, callback: name })
    return hasReturned
  }
}

/**
 * The worst-case time to release a partition: first a revocation already in progress must finish, then the partition's own. Each
 * waits for the handlers, `onRevoked` and a commit.
 */
function rebalanceMaxMs(revokeTimeoutMs: number): number {
  return 2 * (2 * revokeTimeoutMs + FINAL_COMMIT_TIMEOUT_MS) + FINAL_COMMIT_TIMEOUT_MS
}
