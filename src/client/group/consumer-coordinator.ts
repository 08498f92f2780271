// The control plane of a GroupConsumer. It wires group membership, rebalancing and offset commits together, starts them on
// first use, and shuts them down in order. Without a group, it assigns all partitions of the topics to the consumer.
import type { Timer } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { closedError } from '../common/options.ts'
import type { Assignment } from './assignment.ts'
import type { GroupContext } from './group-context.ts'
import { type GroupConsumerHealth, groupHealth } from './group-health.ts'
import { isFenced, Membership } from './membership.ts'
import { notOwnedError, OffsetCommitter } from './offset-committer.ts'
import type { RecordDelivery } from './owned-partition.ts'
import { Rebalancer, rebalanceMaxMs } from './rebalancer.ts'
import { StartOffsetResolver } from './start-offset-resolver.ts'
import { TopicWatcher } from './topic-watcher.ts'

export class ConsumerCoordinator {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #topicWatcher: TopicWatcher
  readonly #rebalancer: Rebalancer
  /** null if the consumer has no group, as are `#committer` and `#startOffsetResolver`. */
  readonly #membership: Membership | null
  readonly #committer: OffsetCommitter | null
  readonly #startOffsets: StartOffsetResolver | null
  readonly #onClosed: () => void
  #isStarted = false
  #hasJoined = false
  #isReading = false
  #notConsumingSinceMs = 0
  #progressCheckTimer: Timer | null = null
  #fatalError: VltavaError | null = null
  #closing: Promise<void> | null = null
  #hasClosed = false

  constructor(context: GroupContext, assignment: Assignment, onClosed: () => void) {
    const { group } = context.options
    this.#context = context
    this.#assignment = assignment
    this.#onClosed = onClosed
    const topicWatcher = new TopicWatcher(context, () => {
      if (group === null && topicWatcher.hasMetadataForAllTopics)
        this.#rebalancer.assign(topicWatcher.partitions())
    })
    const membership = group === null ? null : this.#createMembership(group)
    const committer = membership && new OffsetCommitter(context, membership, assignment)
    const startOffsets = membership && new StartOffsetResolver(context, membership, topicWatcher)
    this.#topicWatcher = topicWatcher
    this.#membership = membership
    this.#committer = committer
    this.#startOffsets = startOffsets
    this.#rebalancer = new Rebalancer(context, {
      assignment,
      topicWatcher,
      membership,
      committer,
      startOffsets,
    })
  }

  get isClosing(): boolean {
    return this.#closing !== null
  }

  /** Throws once the consumer has closed. Handlers and callbacks may still use it while it is closing. */
  checkUsable(): void {
    if (this.#hasClosed) throw this.#fatalError ?? closedError('consumer')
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

  /**
   * Whether the consumer has closed. True only after the final commit, so that the program can then exit. Throws any error that
   * the application must see.
   */
  hasConsumptionEnded(): boolean {
    if (this.#hasClosed && this.#fatalError !== null) throw this.#fatalError
    if (this.isClosing) return this.#hasClosed
    const { options, clock } = this.#context
    const { missingTopicError } = this.#topicWatcher
    if (missingTopicError !== null && !options.waitForTopics) throw missingTopicError
    // Retry forever after the first join; before it, lasting errors suggest a misconfiguration.
    const retry = this.#hasJoined ? null : (this.#membership?.retryState ?? null)
    if (retry !== null && clock.monotonicMs() - retry.sinceMs >= options.requestTimeoutMs) throw retry.error
    return false
  }

  /** Waits for the assignment, and until the position of each owned partition is known. */
  async awaitPositions(): Promise<void> {
    const { client, options, changes } = this.#context
    this.#start()
    const areKnown = (): boolean => {
      if (this.hasConsumptionEnded()) throw closedError('consumer')
      const unknown = this.#assignment.partitions().find(({ processed }) => processed === null)
      if (unknown?.fetchError) throw unknown.fetchError
      // Do not wait for a rebalance that may itself be waiting for the calling handler or callback.
      const { hasReachedTarget, isInCallback } = this.#rebalancer
      const isAssigned = hasReachedTarget || isInCallback || this.#assignment.inFlight.size > 0
      return isAssigned && this.#topicWatcher.hasMetadataForAllTopics && unknown === undefined
    }
    if (await changes.until(areKnown, options.requestTimeoutMs)) return
    const detail = `The partitions and their positions were not found within ${options.requestTimeoutMs} ms.`
    throw (
      this.health().lastError ??
      client.metadata.lastFailure ??
      new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    )
  }

  /** Like `awaitPositions`, but also commits the initial offsets of topics whose partitions have no owner yet. */
  async ready(): Promise<void> {
    const { client, options, clock } = this.#context
    const deadlineMs = client.calls.deadlineMs(options.requestTimeoutMs)
    for (let failures = 1; ; failures++) {
      await this.awaitPositions()
      if (this.isClosing) throw this.#fatalError ?? closedError('consumer')
      if (this.#startOffsets === null || options.from === 'beginning') return
      try {
        await this.#startOffsets.resolve(this.#topicWatcher.partitions())
        return
      } catch (thrown) {
        const error = toVltavaError(thrown)
        if (!(error.retriable || isFenced(error)) || clock.monotonicMs() >= deadlineMs) throw error
        await this.#membership!.coordinator.backOff(failures)
      }
    }
  }

  scheduleAutoCommit(): void {
    this.#committer?.scheduleAutoCommit()
  }

  /**
   * Commits the processed offsets; requires a group. `current`, the record or batch in the `for await` body, counts as processed
   * unless a rebalance callback is running.
   */
  commit(current: RecordDelivery | null): Promise<void> {
    this.checkUsable()
    if (current !== null && !this.#rebalancer.isInCallback) {
      const { owned, pending } = current
      if (owned.isRevoked || owned.phase === 'released') throw notOwnedError(owned)
      owned.finish(pending)
    }
    return this.#committer!.commit(this.#assignment.partitions(), this.#context.options.requestTimeoutMs)
  }

  /** Commits when `consumer.run()` ends; undefined without a group. Never rejects. */
  commitFinal(): Promise<void> | undefined {
    return this.#committer?.commitFinal(
      this.#assignment.partitions().filter(({ phase }) => phase === 'reading'),
    )
  }

  health(): GroupConsumerHealth {
    const [retryState = null] = [this.#membership, this.#committer, this.#rebalancer]
      .flatMap((component) => component?.retryState ?? [])
      .toSorted((a, b) => a.sinceMs - b.sinceMs)
    return groupHealth(this.#context, this.#assignment, {
      isOpen: !this.isClosing,
      fatal: this.#fatalError,
      missingTopicError: this.#topicWatcher.missingTopicError,
      memberId: this.#membership?.memberId ?? null,
      memberEpoch: this.#membership?.memberEpoch ?? 0,
      retryState,
      unreadSinceMs: this.#isReading ? null : this.#notConsumingSinceMs,
    })
  }

  /** Closes the consumer; never rejects. */
  close(): Promise<void> {
    this.beginClosing()
    return this.#closing!
  }

  beginClosing(): void {
    this.#closing ??= this.#close()
  }

  fail(thrown: unknown): void {
    this.#fatalError ??= toVltavaError(thrown)
    this.beginClosing()
  }

  #createMembership(groupId: string): Membership {
    return new Membership(this.#context, groupId, {
      rebalanceTimeoutMs: rebalanceMaxMs(this.#context.options.revokeTimeoutMs),
      owned: () => this.#rebalancer.owned(),
      onAssignment: (partitions, missingTopics) => {
        this.#hasJoined = true
        this.#topicWatcher.recheck(missingTopics)
        this.#rebalancer.assign(partitions)
      },
      onLost: () => this.#rebalancer.loseAllPartitions(),
    })
  }

  #start(): void {
    if (this.#isStarted || this.isClosing) return
    this.#isStarted = true
    this.#notConsumingSinceMs = this.#context.clock.monotonicMs()
    this.#scheduleProgressCheck()
    this.#membership?.start()
    this.#topicWatcher.start()
  }

  #scheduleProgressCheck(): void {
    const { options, clock, log } = this.#context
    this.#progressCheckTimer = clock.setTimer(options.problemAfterMs, () => {
      this.#scheduleProgressCheck()
      const { stalled } = this.health()
      if (stalled === null) return
      const { reason, detail, record } = stalled
      log.warn('consumer-stalled', { group: options.group, ...record, reason, detail })
      options.onStalled?.(stalled)
    })
  }

  async #close(): Promise<void> {
    this.#progressCheckTimer?.cancel()
    await this.#rebalancer.close()
    this.#assignment.close()
    this.#topicWatcher.close()
    this.#committer?.close()
    await this.#membership?.leave()
    this.#hasClosed = true
    this.#context.changes.notify()
    this.#onClosed()
  }
}
