// The public API of the multi-topic consumer, a facade over three parts:
// - ConsumerCoordinator: group membership, rebalances, offset commits, startup and shutdown.
// - Its Assignment: the owned partitions and their records, on top of the Fetcher and RecordDelivery that Consumer uses too.
// - PollLoop or HandlerScheduler: delivery to a `for await` loop or to the handlers of `run`.

import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { ChangeNotifier } from '../../base/async/waiting.ts'
import { type SkipListener, timeSkipsOf } from '../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { endOffsetQueries, fetchOffsets } from '../cluster/partition-offsets.ts'
import { parseSeekTarget } from '../cluster/start-position.ts'
import { type AbortOptions, CallAbort, CHANGE_WAS_SENT, resolveSignal, signalOf } from '../common/abort.ts'
import {
  isNonNegativeInteger,
  isPlainObject,
  refuseOptions,
  requireObject,
  showValue,
} from '../common/options.ts'
import type { ConsumerRecord, TopicPartition } from '../common/records.ts'
import { recordToken } from '../common/token.ts'
import type { ConsumerBatch } from '../consumer/consumer-batch.ts'
import { ConsumerIterator, type IteratorSource } from '../consumer/record-delivery.ts'
import { TokenPositions } from '../reads/token-positions.ts'
import { OpenTransaction } from '../transactions/open-transaction.ts'
import type { Transaction } from '../transactions/transaction.ts'
import type { Assignment } from './assignment.ts'
import { ConsumerCoordinator } from './consumer-coordinator.ts'
import type { GroupContext } from './group-context.ts'
import type { GroupConsumerHealth } from './group-health.ts'
import type { ResolvedGroupOptions } from './group-options.ts'
import { HandlerScheduler } from './handler-scheduler.ts'
import {
  describePartition,
  type OwnedPartition,
  type PendingDelivery,
  type TopicPosition,
} from './owned-partition.ts'
import { type RecordHandler, type RunOptions, resolveRunOptions } from './run-options.ts'

/** The options of `consumer.commit()`. */
export interface CommitOptions extends AbortOptions {
  /**
   * Commits the offsets with this transaction. Needs `autoCommit: false`, and must be called from a loop body. If the transaction
   * then fails, the consumer drops its partitions and resumes at their committed offsets. Default: none.
   */
  readonly tx?: Transaction | undefined
}

const invalidArgumentError = (detail: string): VltavaError => new VltavaError('INVALID_ARGUMENT', detail)

/**
 * Reads several topics, alone or as a member of a group. Create one with `client.consumer({ group, topics })`.
 *
 * A group processes every record at least once: an offset is committed only after the records before it are processed. Only one
 * loop or `run` can read at a time. The consumer joins on first use and stays a member until closed, however slow your code is.
 *
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using consumer = client.consumer({ group: 'audit', topics: /^orders\./ })
 * await consumer.run(({ topic, offset }) => console.log(topic, offset), { concurrency: 8 })
 * ```
 */
export class GroupConsumer implements AsyncIterable<ConsumerRecord> {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #coordinator: ConsumerCoordinator
  #loop: { readonly current: PendingDelivery | null } | null = null
  #scheduler: HandlerScheduler | null = null
  #removeAbortListener: (() => void) | null = null

  /** Internal; use `client.consumer()`. */
  constructor(
    client: ClientContext,
    options: ResolvedGroupOptions,
    session: TokenPositions | null,
    onClosed: (consumer: GroupConsumer) => void,
  ) {
    const { clock, log } = client.environment
    this.#context = {
      client,
      options,
      clock,
      log,
      changeNotifier: new ChangeNotifier(clock),
      fail: (error) => this.#coordinator.fail(error),
      // A session gives read-your-writes: it holds the log positions that its user has written or read. A replica must have reached those,
      // and the ones in the consistency token `after`, before the consumer reads from it.
      sessionPositions: session,
      tokenPositions: (session ?? new TokenPositions()).addToken(options.after),
      hasDynamicAssignment: true,
      confirmMembership: (sinceMs) => this.#coordinator.confirmMembership(sinceMs),
    }
    const skipListening = timeSkipsOf(clock)?.listen(this.#skipListener())
    this.#coordinator = new ConsumerCoordinator(this.#context, () => {
      this.#removeAbortListener?.()
      skipListening?.cancel()
      onClosed(this)
    })
    this.#assignment = this.#coordinator.assignment
    const { signal } = options
    if (signal?.aborted === true) this.#coordinator.beginClosing()
    else if (signal !== null)
      this.#removeAbortListener = client.abortListeners.add(signal, () => this.#coordinator.beginClosing())
  }

  /** Internal. Runs a worker's first step, whose retries then count for the consumer's health. */
  static prepare(
    consumer: GroupConsumer,
    step: (signal: AbortSignal) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    return consumer.#coordinator.prepare(step, signal)
  }

  /** The group id; null for a consumer without a group. */
  get group(): string | null {
    return this.#context.options.group
  }

  /** The topics given by name, then those that currently match a pattern. Patterns are first matched on first use. */
  get topics(): readonly string[] {
    return this.#coordinator.topicWatcher.topics
  }

  /** True as soon as `close` is called, the signal aborts, or a fatal error occurs. */
  get isClosed(): boolean {
    return this.#coordinator.isClosing
  }

  /**
   * Reads record by record. A record counts as processed when the loop requests the next one. If you exit the loop, the current
   * record is delivered again, unless the loop body called `commit()`. Exiting does not close the consumer.
   * @throws VltavaError (from the loop) as a Consumer's loop does; the fatal errors UNRELEASED_INSTANCE_ID, FENCED_INSTANCE_ID,
   * INCONSISTENT_GROUP_PROTOCOL, GROUP_MAX_SIZE_REACHED (a pattern matches too many topics) and HANDLER_FAILED (from a callback);
   * the coordinator's error if the first join keeps failing for `requestTimeoutMs`.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord> {
    return this.#startPollLoop<ConsumerRecord>({
      take: () => this.#assignment.takeRecord(),
      advance: (delivery, nowMs) => this.#assignment.advanceToNextRecord(delivery, nowMs),
    })
  }

  /** Reads batch by batch; a batch counts as processed when the loop requests the next. Throws as the record loop does. */
  batches(): AsyncIterableIterator<ConsumerBatch> {
    return this.#startPollLoop({ take: () => this.#assignment.takeBatch(), advance: () => false })
  }

  /**
   * Calls the handler for each record, and resolves when the consumer has closed.
   * @throws VltavaError as the record loop does; UNKNOWN_TOPIC_OR_PARTITION at the start if the dead-letter topic does not exist;
   * HANDLER_FAILED after a record's last attempt, with the handler's error as `cause`; or the error from sending a dead letter.
   * After the last two, the consumer stays open at the oldest unfinished record, which the message names.
   */
  async run(handler: RecordHandler, options: RunOptions = {}): Promise<void> {
    if (typeof handler !== 'function')
      throw invalidArgumentError(`run: the handler must be a function, got ${showValue(handler)}.`)
    const runOptions = resolveRunOptions(options, this.#context.options.topics)
    const scheduler = new HandlerScheduler(this.#context, this.#coordinator, handler, runOptions)
    this.#coordinator.beginReading()
    this.#scheduler = scheduler
    try {
      // A dead letter that the consumer read again would fail again, and circle for ever.
      const { deadLetterTopic } = runOptions.retry
      if (deadLetterTopic !== null) this.#coordinator.topicWatcher.exclude(deadLetterTopic)
      await scheduler.run()
    } finally {
      // Commit now: if `run` throws, the process may exit before the next auto-commit.
      await this.#coordinator.commitFinal()
      this.#scheduler = null
      this.#coordinator.endReading()
    }
  }

  /**
   * Joins the group and resolves once the start offsets of every topic are fixed. From then on, `from: 'end'` misses no record.
   * Partitions that other members must release first are assigned later.
   * @throws VltavaError as the record loop does; after `requestTimeoutMs`, the error that is blocking the consumer; ABORTED,
   * which leaves the consumer open; CLOSED
   */
  ready(options?: AbortOptions): Promise<void> {
    try {
      return this.#callAbort(options, 'ready').step(() => this.#coordinator.ready())
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /** The partitions that the consumer currently owns. */
  assignment(): readonly TopicPartition[] {
    return this.#assignment.partitions().map((one) => one.topicPartition)
  }

  /** The oldest unprocessed offset of each owned partition. Throws as `ready` does. */
  async positions(options?: AbortOptions): Promise<readonly TopicPosition[]> {
    await this.#callAbort(options, 'positions').step(() => this.#coordinator.awaitPositions())
    return this.#assignment
      .partitions()
      .flatMap((owned) =>
        owned.processedPosition === null ? [] : [{ ...owned.topicPartition, ...owned.processedPosition }],
      )
  }

  /**
   * The end offset of every partition of the topics, whether owned or not. Patterns are matched anew for this call.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; a leader's error after `requestTimeoutMs`; ABORTED, CLOSED
   */
  async endOffsets(
    options?: AbortOptions,
  ): Promise<readonly (TopicPartition & { readonly offset: Offset })[]> {
    this.#coordinator.checkUsable()
    const { requestTimeoutMs, topicPatterns } = this.#context.options
    const call = new Call(this.#context.client, requestTimeoutMs, this.#callAbort(options, 'endOffsets'))
    const topics =
      topicPatterns.length === 0 ? this.topics : await this.#coordinator.topicWatcher.listTopics(call)
    const ends = topics.toSorted().map((topic) => this.#endOffsetsOf(topic, call))
    return (await Promise.all(ends)).flat()
  }

  /**
   * Commits the processed offsets and resolves once all in-sync replicas have them. While a loop body is running, the call also
   * marks its current record or batch as processed, so do not call it from a timer. That does not apply during `onAssigned` and
   * `onRevoked`, nor to a running handler of `run`.
   * @throws VltavaError STALE_MEMBER_EPOCH if a partition was reassigned; OFFSET_OUT_OF_RANGE after a seek beyond the log end;
   * the coordinator's error after `requestTimeoutMs`; INVALID_ARGUMENT without a group or with offsets; ABORTED, after
   * which the offsets may still be committed; CLOSED
   */
  commit(options?: CommitOptions, ...rest: readonly never[]): Promise<void> {
    const tx = options?.tx
    const commit = (): Promise<void> => this.#commit(options, rest)
    return tx instanceof OpenTransaction ? tx.writes.track(commit) : commit()
  }

  async #commit(options: CommitOptions | undefined, rest: readonly never[]): Promise<void> {
    // Kafka's clients accept offsets here. Ignoring them would commit other offsets than the caller intended, so reject them.
    if (rest.length > 0 || !isCommitOptions(options))
      throw invalidArgumentError(
        'commit: takes no offsets; it stores the processed positions. For another position, seek first.',
      )
    if (this.group === null)
      throw invalidArgumentError('commit: only a group stores positions. Give the option "group".')
    const signal = signalOf(options, 'commit')
    this.#callAbort({ signal }, 'commit').throwIfAborted()
    await this.#callAbort({ signal }, 'commit', CHANGE_WAS_SENT).step(() =>
      options?.tx === undefined
        ? this.#coordinator.commit(this.#loop?.current ?? null)
        : this.#commitInTransaction(options.tx),
    )
  }

  #commitInTransaction(tx: Transaction): Promise<void> {
    const current = this.#loop?.current ?? null
    if (!(tx instanceof OpenTransaction))
      throw invalidArgumentError(
        `commit: option "tx" must come from client.transaction(), got ${showValue(tx)}.`,
      )
    if (this.#context.options.autoCommit)
      throw invalidArgumentError(
        'commit: option "tx" needs a consumer with autoCommit: false, or its offsets would also be committed without the transaction.',
      )
    if (current === null)
      throw invalidArgumentError(
        'commit: option "tx" works only in the body of a loop over the consumer or its batches. For handlers, use topic.consume() with exactlyOnce.',
      )
    return this.#coordinator.commitInTransaction(tx, current)
  }

  /**
   * Moves an owned partition to this offset, which the next commit stores. Restarts a failed partition.
   *
   * With `concurrency` above 1, unfinished records before the last one that a handler has received are still processed, and the
   * commit waits for them. To skip such a record, pass the record itself as `partition`, with an offset after it.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED; UNKNOWN_TOPIC_OR_PARTITION if the consumer does not own the partition
   */
  seek(
    partition: TopicPartition,
    to: Offset | { readonly offset: Offset; readonly leaderEpoch?: LeaderEpoch | undefined },
  ): void {
    this.#checkPartitions([partition], 'seek')
    const target = parseSeekTarget(to)
    const owned = this.#assignment.find(partition)
    if (owned === null) {
      const detail = `seek: the consumer does not hold ${describePartition(partition)}. Seek in onAssigned, or look at assignment().`
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
    }
    const recordOffset =
      'offset' in partition && isNonNegativeInteger(partition.offset) ? partition.offset : null
    this.#assignment.seek(owned, target, recordOffset)
  }

  /**
   * Stops delivering these partitions, or all without an argument. A pause survives rebalances. `run` still finishes the records
   * that it has already taken.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  pause(partitions?: readonly TopicPartition[]): void {
    this.#checkPartitions(partitions ?? [], 'pause')
    this.#assignment.setPaused(partitions ?? null, true)
  }

  /**
   * Resumes these partitions, or all without an argument.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  resume(partitions?: readonly TopicPartition[]): void {
    this.#checkPartitions(partitions ?? [], 'resume')
    this.#assignment.setPaused(partitions ?? null, false)
  }

  /**
   * The consistency token of a record from this consumer. Pass it as `dependsOn` when you produce a record in response.
   * @throws VltavaError INVALID_ARGUMENT for any other record.
   */
  tokenOf(record: ConsumerRecord): string {
    return recordToken(record, this.#assignment.topicIdentity(requireObject(record, 'tokenOf').topic))
  }

  /** The consumer's status. It sends no request, so it is cheap to call. */
  health(): GroupConsumerHealth {
    return this.#coordinator.health()
  }

  /**
   * Waits for running handlers, calls `onRevoked`, commits and leaves the group, so a handler or callback must not await it. A
   * loop body may; its current record then counts as unprocessed. (Aborting the `signal` option waits for the loop body too.)
   * Never rejects: a failed final commit is logged, and its records are delivered again.
   */
  close(): Promise<void>
  close(extra?: unknown): Promise<void> {
    refuseOptions(extra, 'close', 'Give revokeTimeoutMs to client.consumer().')
    const delivery = this.#loop?.current ?? null
    if (delivery !== null) this.#assignment.endDelivery(delivery, false)
    return this.#coordinator.close()
  }

  /** `await using consumer = client.consumer(...)` closes the consumer at the end of the block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  #callAbort(options: AbortOptions | undefined, call: string, possibleEffect?: string): CallAbort {
    return new CallAbort(
      this.#context.client.abortListeners,
      resolveSignal(options, call),
      call,
      possibleEffect,
    )
  }

  async #endOffsetsOf(
    topic: string,
    call: Call,
  ): Promise<readonly (TopicPartition & { readonly offset: Offset })[]> {
    try {
      const offsets = await fetchOffsets(call, topic, {
        isolation: this.#context.options.isolation,
        queriesFor: endOffsetQueries,
      })
      return [...offsets]
        .map(([partition, { highWatermark }]) => ({ topic, partition, offset: highWatermark }))
        .toSorted((a, b) => a.partition - b.partition)
    } catch (thrown) {
      const isDeleted = toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION'
      if (isDeleted && !this.#coordinator.topicWatcher.isNamed(topic)) return []
      throw thrown
    }
  }

  #startPollLoop<T>(source: DeliverySource<T>): AsyncIterableIterator<T> {
    const loop = new PollLoop(this.#context, this.#coordinator, source)
    this.#loop = loop
    return new ConsumerIterator(loop)
  }

  #checkPartitions(given: unknown, call: string): void {
    this.#coordinator.checkUsable()
    if (!Array.isArray(given))
      throw invalidArgumentError(`${call}: needs a list of { topic, partition }, got ${showValue(given)}.`)
    const { topicWatcher } = this.#coordinator
    const { topics, topicPatterns } = this.#context.options
    const isSelected = (topic: unknown): boolean =>
      typeof topic === 'string' && (topicWatcher.isNamed(topic) || topicWatcher.isMatch(topic))
    for (const one of given as readonly (Partial<TopicPartition> | null | undefined)[]) {
      const isPartition = isNonNegativeInteger(one?.partition) && one.partition < PARTITIONS_PER_TOPIC_MAX
      if (isPartition && isSelected(one.topic)) continue
      const detail = `${call}: needs { topic, partition } with one of the topics ${showValue([...topics, ...topicPatterns])}, got ${showValue(one)}.`
      throw invalidArgumentError(detail)
    }
  }

  /**
   * Lets a test cluster skip time (`advanceTime`) without overtaking a worker. Before it moves the clock, the cluster waits until every
   * worker is idle. The listener reports what this one is still doing, and which partitions it reads. Only a consumer with a handler takes
   * part: a `for await` loop reads whenever it likes, so it has no idle state.
   */
  #skipListener(): SkipListener {
    const { group, isWorker, autoCommit } = this.#context.options
    const uncommitted = (): readonly OwnedPartition[] => {
      if (
        this.#scheduler === null ||
        group === null ||
        !(autoCommit || this.#coordinator.exactlyOnce !== null)
      )
        return []
      return this.#assignment
        .partitions()
        .filter((one) => one.phase === 'reading' && one.hasUncommittedProgress && one.commitError === null)
    }
    return {
      // A test cluster calls this while a test waits. Without an early commit, the group would look stalled after a skip of time,
      // and retention could pass its offsets. A partition with `hasUncommittedOffset` already has a commit in progress.
      flush: () => {
        if (uncommitted().some((one) => !one.hasUncommittedOffset)) this.#coordinator.autoCommitNow()
      },
      activity: () => {
        // The scheduler runs the handlers. A worker has none until it has started, and a consumer without a handler never has one.
        if (this.#scheduler === null && !isWorker) return null
        if (this.#scheduler?.isBusy) {
          const attempts = Array.from(this.#assignment.inFlightDeliveries, (task) => [
            task.pending.startedAtMs,
            task.pending.readOrder,
            task.pending.offset,
            'attempt' in task ? Number(task.attempt) : 1,
          ])
          return { what: `a handler of group ${group} is running`, progress: attempts.join() }
        }
        if (this.#coordinator.isClosing) return null
        if (this.#scheduler === null || (group !== null && this.#coordinator.health().memberEpoch === 0))
          return { what: `a worker has not joined group ${group}` }
        return uncommitted().length > 0 ? { what: `a worker of group ${group} has yet to commit` } : null
      },
      subscription: () => {
        const scheduler = this.#scheduler
        if (scheduler === null || this.#coordinator.isClosing) return null
        const owned = this.#assignment.partitions().map((one) => {
          const isReading = scheduler.takesRecords && !one.isThrottled && !this.#assignment.isPaused(one)
          return { ...one.topicPartition, nextOffset: isReading ? one.readOffset : null }
        })
        return { group, topics: this.#coordinator.topicWatcher.topics, owned }
      },
    }
  }
}

/** Whether the argument is nothing or `{ signal, tx }`. The prototype is checked because a Map of offsets has no keys of its own. */
function isCommitOptions(given: unknown): boolean {
  // `signalOf` has a better message for a bare signal.
  if (given === undefined || given instanceof AbortSignal) return true
  return (
    isPlainObject(given) &&
    Object.entries(given).every(([key, value]) => key === 'signal' || key === 'tx' || value === undefined)
  )
}

interface DeliverySource<T> {
  readonly take: () => PendingDelivery<T> | null
  /** Tries to finish the delivery and to reuse it for the next record, which is cheaper than `take`. */
  readonly advance: (delivery: PendingDelivery<T>, nowMs: number) => boolean
}

/** One `for await` loop over the consumer. A record counts as processed when the loop requests the next (TXN-12). */
class PollLoop<T> implements IteratorSource<T> {
  readonly #context: GroupContext
  readonly #assignment: Assignment
  readonly #coordinator: ConsumerCoordinator
  readonly #source: DeliverySource<T>
  /** The record or batch that the loop body is processing; null while the loop waits. */
  current: PendingDelivery<T> | null = null
  /** An error caught in `nextIfReady`, which must not throw; `next` rethrows it. */
  #failure: { readonly error: unknown } | null = null

  constructor(context: GroupContext, coordinator: ConsumerCoordinator, source: DeliverySource<T>) {
    this.#context = context
    this.#coordinator = coordinator
    this.#assignment = coordinator.assignment
    this.#source = source
    coordinator.beginReading()
    // A loop processes one delivery at a time, and takes no records ahead of it.
    this.#assignment.beginReading(false, null)
  }

  nextIfReady(): T | null {
    // Read the clock for every record: any one of them may be the first that blocks the event loop for long.
    const nowMs = this.#context.clock.monotonicMs()
    const current = this.current
    try {
      // Deliveries pause after a time slice, so that the event loop can run. `changeNotifier` then wakes `next`.
      const mayDeliver =
        this.#failure === null &&
        !this.#coordinator.hasConsumptionEnded() &&
        this.#assignment.mayDeliverBeforeYield(nowMs)
      if (mayDeliver && current !== null && this.#source.advance(current, nowMs)) return current.value
      this.#endCurrentDelivery(true)
      if (mayDeliver) this.current = this.#source.take()
    } catch (error) {
      this.#endCurrentDelivery(true)
      this.#failure = { error }
    }
    if (this.current === null) return null
    this.#assignment.startDelivery(this.current, nowMs)
    return this.current.value
  }

  async next(): Promise<T | null> {
    for (;;) {
      const value = this.nextIfReady()
      if (this.#failure !== null) throw this.#failure.error
      if (value !== null || this.#coordinator.hasConsumptionEnded()) return value
      await this.#context.changeNotifier.next()
    }
  }

  onEnd(): void {
    this.#endCurrentDelivery(false)
    this.#assignment.endReading()
    this.#coordinator.endReading()
  }

  #endCurrentDelivery(isProcessed: boolean): void {
    if (this.current !== null) this.#assignment.endDelivery(this.current, isProcessed)
    this.current = null
  }
}
