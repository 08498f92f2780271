// The public API of the single-topic consumer. A record's path: fetcher.ts requests it, topic-fetch.ts validates its batch,
// subscription-state.ts buffers the batch, and record-delivery.ts delivers the record.

import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions/transaction.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { fetchOffsets, type PartitionOffsets } from '../cluster/partition-offsets.ts'
import { parseSeekTarget, startingPositions } from '../cluster/start-position.ts'
import { type AbortOptions, CallAbort, resolveSignal } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError, resolveOptions, showValue } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { recordToken } from '../common/token.ts'
import { chosenPartitions, encodeFilterKeys } from '../reads/key-filter.ts'
import { ownTransactions } from '../reads/own-transactions.ts'
import { TokenPositions } from '../reads/token-positions.ts'
import { type BlockedPartition, findBlockedPartitions } from '../reads/transaction-wait.ts'
import { withTransactionalIds } from '../reads/transactional-ids.ts'
import { WAIT_FOR_TRANSACTIONS_OPTIONS, type WaitForTransactionsOptions } from './blocked-partitions.ts'
import { ChangeNotifier } from './change-notifier.ts'
import type { ConsumerBatch } from './consumer-batch.ts'
import { type ConsumerHealth, consumerHealth } from './consumer-health.ts'
import type { ConsumerSetup, ResolvedConsumerOptions } from './consumer-options.ts'
import { Fetcher } from './fetcher.ts'
import type { PartitionState } from './partition-state.ts'
import { ConsumerIterator, RecordDelivery } from './record-delivery.ts'
import type { SubscriptionState } from './subscription-state.ts'
import { TopicDiscovery } from './topic-discovery.ts'
import type { TopicFetch } from './topic-fetch.ts'

export type { ConsumerBatch }

/**
 * Reads all or some partitions of one topic, in offset order, without a group. Create one with `client.consumer({ topic })`.
 *
 * `for await (const record of consumer)` reads record by record; `consumer.batches()` reads batch by batch, which is faster. A
 * loop runs until you exit it or close the consumer. Only one loop can run at a time, and the next continues where the last one
 * stopped. Within a partition, offsets are never repeated or reordered, except after `seek` or an `autoOffsetReset`.
 *
 * If neither `partitions` nor `from` names partitions, the consumer also reads partitions added to the topic later, from their
 * beginning regardless of `from`. Brokers announce them at once; a client that misses the announcement finds them within
 * `metadataMaxAgeMs`, or, if everything is paused or the buffer is full, when fetching resumes.
 *
 * The consumer sends no request before its first use.
 *
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using consumer = client.consumer({ topic: 'orders', from: new Date(Date.now() - 3_600_000) })
 * for await (const { partition, offset } of consumer) console.log(partition, offset)
 * ```
 */
export class Consumer implements AsyncIterable<ConsumerRecord> {
  readonly #context: ClientContext
  readonly #options: ResolvedConsumerOptions
  readonly #keys: readonly Uint8Array[] | undefined
  readonly #onClosed: (consumer: Consumer) => void
  readonly #notifier: ChangeNotifier
  readonly #fetcher: Fetcher
  readonly #recordDelivery: RecordDelivery
  #topic: TopicFetch | null = null
  #subscription: SubscriptionState | null = null
  #fatalError: VltavaError | null = null
  #isReading = false
  #isClosed = false
  /** Seeks and pauses made before the partitions were known, in call order. */
  readonly #deferredChanges: ((subscription: SubscriptionState) => void)[] = []
  #removeAbortListener: (() => void) | null = null

  /** Internal; use `client.consumer()`. */
  constructor(context: ClientContext, consumer: ConsumerSetup<ResolvedConsumerOptions, Consumer>) {
    const { options, onClosed, session: sessionPositions } = consumer
    this.#context = context
    this.#options = options
    this.#keys = encodeFilterKeys(options, context.environment.cpu)
    if (this.#keys !== undefined && options.causal) {
      const detail =
        'consumer: "causal" cannot be combined with "keys", which hide the records that others depend on.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#onClosed = onClosed
    this.#notifier = new ChangeNotifier(context.environment.clock)
    const onProgress = (): void => this.#notifier.notify()
    this.#fetcher = new Fetcher({
      context,
      options,
      tokenPositions: (sessionPositions ?? new TokenPositions()).addToken(options.after),
      keys: this.#keys,
      hasDynamicAssignment: false,
      reservedBytes: () => 0,
      onProgress,
      onFatal: (error) => {
        this.#fatalError = error
        onProgress()
      },
    })
    this.#recordDelivery = new RecordDelivery(this.#fetcher, {
      context,
      options,
      sessionPositions,
      onDue: onProgress,
    })
    const { signal } = options
    if (signal?.aborted === true) this.#isClosed = true
    else if (signal !== null)
      this.#removeAbortListener = context.abortListeners.add(signal, () => this.#close())
  }

  /** The topic that the consumer reads. */
  get topic(): string {
    return this.#options.topic
  }

  /** True after `close`, or once the signal has aborted. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  /**
   * Reads record by record. Exiting the loop does not close the consumer.
   * @throws VltavaError (from the loop) UNKNOWN_TOPIC_OR_PARTITION, BOOTSTRAP_UNREACHABLE, OFFSET_OUT_OF_RANGE, LOG_TRUNCATED,
   * CORRUPT_MESSAGE, INVALID_RECORD and other non-retriable errors; INVALID_ARGUMENT for a second concurrent loop. After one
   * partition fails, a new loop reads the others; `seek` restarts the failed one.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord> {
    return this.#createIterator(
      () => this.#recordDelivery.nextRecordInBatch(),
      () => this.#recordDelivery.pollRecord(),
    )
  }

  /**
   * Reads batch by batch, as they were produced. A batch counts against `maxBufferedBytes` until the next one is requested.
   * Exiting the loop does not close the consumer. If only transaction markers or aborted records remain before the end of a
   * partition, the loop gets a batch without records.
   * @throws VltavaError as the record loop does.
   */
  batches(): AsyncIterableIterator<ConsumerBatch> {
    return this.#createIterator(
      () => null,
      () => this.#recordDelivery.pollBatch(),
    )
  }

  /**
   * Resolves once the start offset of every partition is known. From then on, `from: 'end'` misses no record.
   * @throws VltavaError the consumer's fatal error or that of a failed partition; after `requestTimeoutMs`, the error that
   * prevents the offset lookup (the consumer keeps retrying); ABORTED, which leaves the consumer open; CLOSED
   */
  async ready(options?: AbortOptions): Promise<void> {
    await this.#callAbort(options, 'ready').step(() => this.#awaitStartOffsets())
  }

  /**
   * The offset of the next record of each partition; waits until all are known.
   * @throws VltavaError as `ready` does.
   */
  async positions(options?: AbortOptions): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    const states = await this.#callAbort(options, 'positions').step(() => this.#awaitStartOffsets())
    return new Map(
      states
        .map(({ partition, position }) => [partition, position.offset] as const)
        .toSorted(compareByPartition),
    )
  }

  /**
   * Each partition's position with its leader epoch, to store and later pass to `from` or `seek`; waits until all are known. The
   * epoch is -1 if no record was read yet and no epoch was given. A consumer created from a checkpoint reads only these
   * partitions, so add a position for each partition created since.
   * @throws VltavaError as `ready` does.
   */
  async checkpoint(options?: AbortOptions): Promise<ReadonlyMap<PartitionIndex, EpochPosition>> {
    const states = await this.#callAbort(options, 'checkpoint').step(() => this.#awaitStartOffsets())
    const positions = states.map(({ partition, position: { offset, leaderEpoch } }) => {
      return [partition, { offset, leaderEpoch }] as const
    })
    return new Map(positions.toSorted(compareByPartition))
  }

  /**
   * Each partition's current high watermark, or with read_committed its last stable offset. A loop that reaches these offsets has
   * read every record that was readable at the time of the call. The loop may also receive records of partitions added later.
   * An open transaction holds back acknowledged records too. To get them all, call `waitForTransactions` first.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; after `requestTimeoutMs`, LEADER_NOT_AVAILABLE or another leader error;
   * ABORTED, CLOSED
   */
  async endOffsets(options?: AbortOptions): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    if (this.#isClosed) throw closedError('consumer')
    const offsets = await this.#lookUpEnds(this.#callAbort(options, 'endOffsets'), this.#options.isolation)
    const ends = [...offsets].map(([partition, { highWatermark }]) => [partition, highWatermark] as const)
    return new Map(ends.toSorted(compareByPartition))
  }

  /**
   * Waits until the transactions that are open now in the consumer's partitions have ended. With read_uncommitted it never waits.
   * It does not wait for the transaction whose callback has called it.
   * @returns the partitions that are still blocked after `timeoutMs`, ascending. If there are none, `endOffsets()` covers every
   * record that was acknowledged with `acks: 'all'` before this call.
   * @throws VltavaError as `endOffsets` does; INVALID_ARGUMENT
   */
  async waitForTransactions(options: WaitForTransactionsOptions = {}): Promise<readonly BlockedPartition[]> {
    const { timeoutMs, signal } = resolveOptions(
      WAIT_FOR_TRANSACTIONS_OPTIONS,
      options,
      'waitForTransactions',
    )
    const abort = this.#callAbort({ signal }, 'waitForTransactions')
    const { topic, isolation, requestTimeoutMs } = this.#options
    if (isolation === 'read_uncommitted') return []
    let topicId: TopicId | undefined
    const blocked = await findBlockedPartitions({
      topic,
      timeoutMs,
      clock: this.#context.environment.clock,
      own: ownTransactions(this.#context, abort),
      lookUp: () => {
        if (this.#isClosed) throw closedError('consumer')
        return this.#lookUpEnds(abort, 'read_uncommitted', (found) => {
          topicId = found
        })
      },
      sleep: (delayMs) => abort.step(() => this.#notifier.until(() => this.#isClosed, delayMs)),
    })
    return await withTransactionalIds(new Call(this.#context, requestTimeoutMs, abort), topicId!, blocked)
  }

  /**
   * Moves a partition to this offset and drops its buffered records. Restarts a failed partition.
   * @param to an offset from 0 to 2^53-1, optionally with its leader epoch (see StartPosition). If it is outside the log,
   * `autoOffsetReset` applies.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED; UNKNOWN_TOPIC_OR_PARTITION if the consumer does not read the partition. If the
   * partitions are not known yet, the next use of the consumer throws that error instead.
   */
  seek(
    partition: PartitionIndex,
    to: Offset | { readonly offset: Offset; readonly leaderEpoch?: LeaderEpoch | undefined },
  ): void {
    if (typeof partition !== 'number')
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `seek: the partition must be a number, got ${showValue(partition)}.`,
      )
    const position = parseSeekTarget(to)
    this.#changeSubscription((subscription) =>
      subscription.seek(this.#requirePartition(subscription, partition), position),
    )
  }

  /**
   * Stops fetching and delivering these partitions. Without an argument it pauses all, including partitions added later, until
   * `resume()` is called without an argument. Buffered records are kept unless other partitions need the space.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION if the consumer does not read a partition; INVALID_ARGUMENT, CLOSED
   */
  pause(partitions?: readonly PartitionIndex[]): void {
    this.#setPaused(partitions, true)
  }

  /**
   * Resumes these partitions; without an argument all, including partitions added later.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION if the consumer does not read a partition; INVALID_ARGUMENT, CLOSED
   */
  resume(partitions?: readonly PartitionIndex[]): void {
    this.#setPaused(partitions, false)
  }

  /**
   * The consistency token of a record from this consumer. Pass it as `dependsOn` when you produce a record in response.
   * @throws VltavaError INVALID_ARGUMENT for any other record.
   */
  tokenOf(record: ConsumerRecord): string {
    return recordToken(record, this.#topic?.identity ?? null)
  }

  /** The consumer's status. It sends no request, so it is cheap to call. */
  health(): ConsumerHealth {
    return consumerHealth({
      isOpen: !this.#isClosed,
      fatal: this.#fatalError,
      subscription: this.#subscription,
      unmetDependencies: this.#recordDelivery.unmetDependencyCount,
      problemAfterMs: this.#options.problemAfterMs,
      nowMs: this.#context.environment.clock.monotonicMs(),
    })
  }

  /** Stops reading. A waiting loop ends without an error. Idempotent. */
  close(): Promise<void> {
    this.#close()
    return Promise.resolve()
  }

  /** `await using consumer = client.consumer(...)` closes the consumer at the end of the block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  #callAbort(options: AbortOptions | undefined, call: string): CallAbort {
    return new CallAbort(this.#context.abortListeners, resolveSignal(options, call), call)
  }

  #lookUpEnds(
    abort: CallAbort,
    isolation: IsolationLevel,
    onTopic?: (topicId: TopicId) => void,
  ): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    const { topic, from, requestTimeoutMs } = this.#options
    return fetchOffsets(new Call(this.#context, requestTimeoutMs, abort), topic, {
      isolation,
      queriesFor: (found) => {
        this.#context.metadata.refreshIfPartitionsAdded(found)
        const { name, topicId, partitions } = found
        onTopic?.(topicId)
        const chosen = chosenPartitions(this.#options, this.#keys, found)
        const positions = startingPositions(from, { name, partitionsCount: partitions.length, chosen })
        return new Map([...positions.keys()].map((partition) => [partition, { type: 'latest' }]))
      },
    })
  }

  async #awaitStartOffsets(): Promise<readonly PartitionState[]> {
    const { requestTimeoutMs } = this.#options
    let states: readonly PartitionState[] = []
    let missing: PartitionState | undefined
    const isLocated = (): boolean => {
      if (this.#isClosed) throw closedError('consumer')
      this.#start()
      states = [...(this.#subscription?.partitions() ?? [])]
      missing = states.find(({ position }) => position.offset < 0)
      const error = this.#fatalError ?? missing?.failure?.error
      if (error !== undefined) throw error
      return this.#subscription !== null && missing === undefined
    }
    if (await this.#notifier.until(isLocated, requestTimeoutMs)) return states
    const detail = `The positions were not found within ${requestTimeoutMs} ms.`
    throw missing?.lastError ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#removeAbortListener?.()
    this.#recordDelivery.close()
    if (this.#topic !== null) this.#fetcher.removeTopic(this.#topic)
    this.#notifier.notify()
    this.#onClosed(this)
  }

  #createIterator<T>(nextIfReady: () => T | null, poll: () => T | null): AsyncIterableIterator<T> {
    if (this.#isReading) {
      const detail = 'The consumer is being read already; leave that loop first, or make another consumer.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#isReading = true
    return new ConsumerIterator({
      nextIfReady,
      next: () => this.#pollUntilAvailable(poll),
      onEnd: () => {
        this.#recordDelivery.returnBatchToBuffer()
        this.#isReading = false
      },
    })
  }

  async #pollUntilAvailable<T>(poll: () => T | null): Promise<T | null> {
    while (!this.#isClosed) {
      this.#start()
      const value = poll()
      if (value !== null) return value
      if (this.#fatalError !== null) throw this.#fatalError
      await this.#notifier.next()
    }
    return null
  }

  #start(): void {
    requireOwnRequest(this.#context)
    this.#topic ??= this.#fetcher.addTopic(
      new TopicDiscovery({
        context: this.#context,
        options: this.#options,
        keys: this.#keys,
        onSubscribed: (subscription) => {
          for (const change of this.#deferredChanges.splice(0)) change(subscription)
          this.#subscription = subscription
          this.#notifier.notify()
        },
        wakeAt: (dueMs) => this.#fetcher.wakeAt(dueMs),
      }),
    )
  }

  #changeSubscription(change: (subscription: SubscriptionState) => void): void {
    if (this.#isClosed) throw closedError('consumer')
    const subscription = this.#subscription
    if (subscription === null) {
      this.#deferredChanges.push(change)
      return
    }
    change(subscription)
    this.#fetcher.wake()
    this.#notifier.notify()
  }

  #setPaused(partitions: readonly PartitionIndex[] | undefined, isPaused: boolean): void {
    const isList = Array.isArray(partitions) && partitions.every((one) => typeof one === 'number')
    if (partitions !== undefined && !isList) {
      const detail = `${isPaused ? 'pause' : 'resume'}: needs a list of partitions such as [0, 1], got ${showValue(partitions)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#changeSubscription((subscription) => {
      const states =
        partitions === undefined
          ? [...subscription.partitions()]
          : partitions.map((partition) => this.#requirePartition(subscription, partition))
      for (const state of states) state.isPaused = isPaused
      if (partitions === undefined) subscription.pausesNewPartitions = isPaused
    })
  }

  #requirePartition(subscription: SubscriptionState, partition: PartitionIndex): PartitionState {
    const state = subscription.partition(partition)
    if (state !== null) return state
    const read = [...subscription.partitions()].map((other) => other.partition).toSorted((a, b) => a - b)
    const detail = `Partition ${partition} of topic "${this.topic}" is not being read; ${read.join(', ')} are.`
    throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
  }
}

function compareByPartition(
  a: readonly [PartitionIndex, unknown],
  b: readonly [PartitionIndex, unknown],
): number {
  return a[0] - b[0]
}
