// Brings a group member's partitions in line with the *target assignment*, which is what the coordinator wants it to own. `assignment` has
// the partitions that it owns now. Each step reports lost partitions, releases revoked ones or acquires new ones. Steps run one at a time,
// so that `onAssigned` and `onRevoked` never overlap. Partitions that stay assigned are consumed throughout.
import { settledWithin } from '../../base/async/settled-within.ts'
import { type EpochPosition, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { PartitionKey } from '../../model/ids.ts'
import type { Assignment } from './assignment.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import { isFenced, type Membership } from './membership.ts'
import { FINAL_COMMIT_TIMEOUT_MS, type OffsetCommitter } from './offset-committer.ts'
import { type AssignedPartition, type OwnedPartition, partitionKeyOf } from './owned-partition.ts'
import type { StartOffsetResolver } from './start-offset-resolver.ts'
import type { TopicWatcher } from './topic-watcher.ts'

export interface RebalancerOptions {
  readonly assignment: Assignment
  readonly topicWatcher: TopicWatcher
  /** null if the consumer has no group; so are `committer` and `startOffsetResolver`. */
  readonly membership: Membership | null
  readonly committer: Pick<OffsetCommitter, 'commitFinal'> | null
  readonly startOffsetResolver: StartOffsetResolver | null
}

/**
 * The worst-case time to release a partition: first a revocation already in progress must finish, then the partition's own. Each
 * waits for the handlers, `onRevoked` and a commit.
 */
export function rebalanceMaxMs(revokeTimeoutMs: number): number {
  return 2 * (2 * revokeTimeoutMs + FINAL_COMMIT_TIMEOUT_MS) + FINAL_COMMIT_TIMEOUT_MS
}

export class Rebalancer {
  readonly #context: GroupContext
  readonly #options: RebalancerOptions
  /** The target assignment, replaced on each change; null before the first and after the membership is lost. */
  #targetAssignment: ReadonlyMap<PartitionKey, AssignedPartition> | null = null
  /** Partitions that were dropped without a commit, and whose `onRevoked` call is still due. */
  readonly #lostPartitions = new Set<OwnedPartition>()
  #runningRebalance: Promise<void> | null = null
  #retryState: RetryState | null = null
  /** How many `onAssigned` and `onRevoked` calls are running, including timed-out ones. */
  #runningCallbackCount = 0
  #isClosing = false

  constructor(context: GroupContext, options: RebalancerOptions) {
    this.#options = options
    this.#context = context
  }

  get hasReachedTarget(): boolean {
    return this.#targetAssignment !== null && this.#runningRebalance === null
  }

  get isInCallback(): boolean {
    return this.#runningCallbackCount > 0
  }

  get retryState(): RetryState | null {
    return this.#retryState
  }

  ownedOrTargetPartitions(): readonly AssignedPartition[] {
    return [...(this.#targetAssignment?.values() ?? []), ...this.#options.assignment.partitions()]
  }

  assign(assigned: readonly AssignedPartition[]): void {
    const { assignment, membership, topicWatcher } = this.#options
    // The assignment may predate the last change of the subscription.
    const partitions = assigned.filter(({ topic }) => topicWatcher.isSubscribed(topic))
    const before = this.#targetAssignment
    if (before?.size === partitions.length && partitions.every((one) => before.has(partitionKeyOf(one))))
      return
    this.#targetAssignment = new Map(partitions.map((one) => [partitionKeyOf(one), one]))
    this.#scheduleRebalance()
    // If a partition was unassigned before the consumer began to read it, tell the coordinator at once that it is released.
    const isFree = (one: AssignedPartition): boolean =>
      !this.#targetAssignment!.has(partitionKeyOf(one)) && assignment.find(one) === null
    if ([...(before?.values() ?? [])].some(isFree)) membership?.heartbeatNow()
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
    if (!this.#isClosing) this.#options.membership?.heartbeatNow()
  }

  #dropAllPartitions(): void {
    const { assignment } = this.#options
    for (const owned of assignment.partitions()) {
      if (!owned.isRevoked) this.#lostPartitions.add(owned)
      assignment.release(owned)
    }
    this.#scheduleRebalance()
  }

  /** Releases all partitions. Never rejects. */
  async close(): Promise<void> {
    this.#isClosing = true
    this.#scheduleRebalance()
    await this.#runningRebalance
  }

  #scheduleRebalance(): void {
    const { changeNotifier, fail } = this.#context
    const { assignment } = this.#options
    for (const owned of assignment.partitions()) {
      if (this.#isClosing || this.#targetAssignment?.has(partitionKeyOf(owned)) !== true)
        assignment.beginRevoke(owned)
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
    this.#retryState = null
    this.#context.changeNotifier.notify()
  }

  #startNextRevokeOrAssign(): Promise<unknown> | null {
    const { assignment } = this.#options
    if (this.#lostPartitions.size > 0) {
      const lost = [...this.#lostPartitions]
      this.#lostPartitions.clear()
      return this.#notifyRevoked(lost, true)
    }
    const revoking = assignment.partitions().filter(({ phase }) => phase === 'revoking')
    if (revoking.length > 0) return this.#releasePartitions(revoking)
    const added = [...(this.#targetAssignment?.values() ?? [])].filter((one) => assignment.find(one) === null)
    return added.length === 0 || this.#isClosing ? null : this.#acquirePartitions(added)
  }

  /** Waits for the records in flight, calls `onRevoked`, commits, and gives the partitions up. */
  async #releasePartitions(partitions: readonly OwnedPartition[]): Promise<void> {
    const { options, log, changeNotifier } = this.#context
    const { assignment, membership, committer } = this.#options
    const revoking = new Set(partitions)
    const isLost = (): boolean => partitions[0]!.phase === 'released'
    const isDrained = (): boolean => isLost() || !assignment.hasUnfinishedDeliveries(revoking)
    if (!(await changeNotifier.until(isDrained, options.revokeTimeoutMs)))
      log.warn('work-abandoned', { group: options.group, revokeTimeoutMs: options.revokeTimeoutMs })
    if (isLost()) return
    // Records that finish after `onRevoked` has started must not be committed.
    for (const owned of partitions) owned.revoke()
    if (await this.#notifyRevoked(partitions, false)) await committer?.commitFinal(partitions)
    for (const owned of partitions) assignment.release(owned)
    if (!this.#isClosing) membership?.heartbeatNow()
  }

  async #acquirePartitions(partitions: readonly AssignedPartition[]): Promise<void> {
    const { options, log, fail } = this.#context
    const { assignment, topicWatcher, membership } = this.#options
    const target = this.#targetAssignment
    // If the target changes during the lookup, another member may have owned a partition since its committed offset was read.
    const isOutdated = (): boolean => this.#targetAssignment !== target || this.#isClosing
    const committed =
      membership === null
        ? new Map<PartitionKey, EpochPosition>()
        : await this.#resolveStartOffsets(partitions, isOutdated)
    if (committed === null || isOutdated()) return
    const added = partitions.map((one) => {
      const offset = committed.get(partitionKeyOf(one)) ?? null
      // `start` applies only without a committed offset. In a group, the lookup above has already applied the option `from`.
      const start = membership === null ? topicWatcher.startPosition(one) : 'beginning'
      return assignment.add(one, offset ?? start, offset)
    })
    const names = added.map((one) => one.topicPartition)
    log.info('partitions-assigned', { group: options.group, count: added.length })
    if (!(await this.#runCallback('onAssigned', () => options.onAssigned?.(names)))) {
      const option = options.isWorker ? 'shutdownTimeout' : 'revokeTimeoutMs'
      const detail = `onAssigned did not return within ${options.revokeTimeoutMs} ms. Shorten it, or raise ${option}.`
      fail(new VltavaError('HANDLER_FAILED', detail))
    }
    for (const owned of added) assignment.activate(owned)
  }

  /** Looks up the start offsets once, and backs off on failure. Returns null if it failed or the assignment changed. */
  async #resolveStartOffsets(
    partitions: readonly AssignedPartition[],
    isOutdated: () => boolean,
  ): Promise<ReadonlyMap<PartitionKey, EpochPosition> | null> {
    const { clock, changeNotifier, fail } = this.#context
    const { membership, startOffsetResolver } = this.#options
    const attempt = startOffsetResolver!.resolve(partitions, true).catch(async (thrown: unknown) => {
      if (isOutdated()) return null
      const error = toVltavaError(thrown)
      this.#retryState = nextRetryState(this.#retryState, error, clock.monotonicMs())
      if (isFenced(error)) membership!.heartbeatNow()
      else if (!error.retriable) fail(error)
      await membership!.coordinator.backOff(this.#retryState.failures)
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
