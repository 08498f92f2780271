// The public API of the single-topic consumer. A fetch runs through the files of this folder in this order:
//
// 1. fetcher.ts runs the loop, and sends each broker the fetch that the buffer has space for.
// 2. topic-fetch.ts plans which partitions of a topic that fetch asks for, and handles each partition's response.
// 3. fetch-session-handler.ts turns the plan into an incremental request, and matches the response to it.
// 4. consumer-batch.ts validates the batches, which subscription-state.ts buffers.
// 5. record-delivery.ts decodes them, and hands their records to the application.

import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { ChangeNotifier } from '../../base/async/waiting.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type TopicView, UNKNOWN_TOPIC_WAIT_MS, unknownTopicError } from '../cluster/cluster-view.ts'
import { fetchOffsets, type PartitionOffsets } from '../cluster/partition-offsets.ts'
import { parseSeekTarget, readsAllPartitions, startingPositions } from '../cluster/start-position.ts'
import { warnIfStateExpires } from '../cluster/topic-warnings.ts'
import { type AbortOptions, CallAbort, resolveSignal, SIGNAL_OPTION } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError, type OptionsInput, resolveOptions, showValue } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { recordToken } from '../common/token.ts'
import { chosenPartitions, encodeFilterKeys } from '../reads/key-filter.ts'
import { ownTransactions, withTransactionalIds } from '../reads/open-transactions.ts'
import { TokenPositions } from '../reads/token-positions.ts'
import {
  type BlockedPartition,
  findBlockedPartitions,
  TRANSACTION_WAIT_OPTION,
} from '../reads/transaction-wait.ts'
import type { ConsumerBatch } from './consumer-batch.ts'
import type { ConsumerContext } from './consumer-context.ts'
import { type ConsumerHealth, isStuck, partitionHealth } from './consumer-health.ts'
import type { ResolvedConsumerOptions } from './consumer-options.ts'
import { recreatedTopicError } from './fetch-rules.ts'
import { Fetcher } from './fetcher.ts'
import { ConsumerIterator, RecordDelivery } from './record-delivery.ts'
import type { PartitionState, SubscriptionState } from './subscription-state.ts'
import type { TopicFetch, TopicResolver } from './topic-fetch.ts'

const WAIT_FOR_TRANSACTIONS_OPTIONS = {
  /** Milliseconds to wait; 0 only checks. 0 to 3,600,000, default 5,000. */
  timeoutMs: TRANSACTION_WAIT_OPTION,
  /** Aborting it makes the call throw ABORTED. Default: none. */
  signal: SIGNAL_OPTION,
} as const

/** The options of `consumer.waitForTransactions()`. All are optional. */
export type WaitForTransactionsOptions = OptionsInput<typeof WAIT_FOR_TRANSACTIONS_OPTIONS>

const byPartition = (a: PartitionState, b: PartitionState): number => a.partition - b.partition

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
  readonly #context: ConsumerContext<ResolvedConsumerOptions>
  readonly #onClosed: (consumer: Consumer) => void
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
  constructor(
    client: ClientContext,
    options: ResolvedConsumerOptions,
    session: TokenPositions | null,
    onClosed: (consumer: Consumer) => void,
  ) {
    const keys = encodeFilterKeys(options, client.environment.cpu)
    if (keys !== undefined && options.causal) {
      const detail =
        'consumer: "causal" cannot be combined with "keys", which hide the records that others depend on.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const changeNotifier = new ChangeNotifier(client.environment.clock)
    this.#context = {
      client,
      options,
      changeNotifier,
      fail: (error) => {
        this.#fatalError = error
        changeNotifier.notify()
      },
      keys,
      sessionPositions: session,
      tokenPositions: (session ?? new TokenPositions()).addToken(options.after),
      hasDynamicAssignment: false,
      confirmMembership: () => true,
    }
    this.#onClosed = onClosed
    this.#fetcher = new Fetcher(this.#context, () => changeNotifier.notify())
    this.#recordDelivery = new RecordDelivery(this.#context, this.#fetcher)
    const { signal } = options
    if (signal?.aborted === true) this.#isClosed = true
    else if (signal !== null)
      this.#removeAbortListener = client.abortListeners.add(signal, () => this.#close())
  }

  /** The topic that the consumer reads. */
  get topic(): string {
    return this.#context.options.topic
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
      states.toSorted(byPartition).map(({ partition, position }) => [partition, position.offset]),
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
    return new Map(
      states
        .toSorted(byPartition)
        .map(({ partition, position: { offset, leaderEpoch } }) => [partition, { offset, leaderEpoch }]),
    )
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
    const offsets = await this.#lookUpEnds(
      this.#callAbort(options, 'endOffsets'),
      this.#context.options.isolation,
    )
    const ends = [...offsets].map(([partition, { highWatermark }]) => [partition, highWatermark] as const)
    return new Map(ends.sort(([a], [b]) => a - b))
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
    const { client, changeNotifier } = this.#context
    const { topic, isolation, requestTimeoutMs } = this.#context.options
    if (isolation === 'read_uncommitted') return []
    let topicId: TopicId | undefined
    const blocked = await findBlockedPartitions({
      topic,
      timeoutMs,
      clock: client.environment.clock,
      own: ownTransactions(client, abort),
      lookUp: () => {
        if (this.#isClosed) throw closedError('consumer')
        return this.#lookUpEnds(abort, 'read_uncommitted', (found) => {
          topicId = found
        })
      },
      sleep: (delayMs) => abort.step(() => changeNotifier.until(() => this.#isClosed, delayMs)),
    })
    return await withTransactionalIds(new Call(client, requestTimeoutMs, abort), topicId!, blocked)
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
    const { client, options } = this.#context
    const subscription = this.#subscription
    const nowMs = client.environment.clock.monotonicMs()
    const partitions = [...(subscription?.partitions() ?? [])]
      .sort(byPartition)
      .map((state) => partitionHealth(state, nowMs))
    const live = !this.#isClosed && this.#fatalError === null
    return {
      live,
      progressing: live && !partitions.some((one) => isStuck(one, options.problemAfterMs)),
      isWaitingForUser: subscription?.hasDeliverableBatch ?? false,
      bufferedBytes: subscription?.bufferedBytes ?? 0,
      lastError:
        this.#fatalError ?? partitions.findLast(({ lastError }) => lastError !== null)?.lastError ?? null,
      unmetDependencies: this.#recordDelivery.unmetDependencyCount,
      partitions,
    }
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
    return new CallAbort(this.#context.client.abortListeners, resolveSignal(options, call), call)
  }

  #lookUpEnds(
    abort: CallAbort,
    isolation: IsolationLevel,
    onTopic?: (topicId: TopicId) => void,
  ): Promise<ReadonlyMap<PartitionIndex, PartitionOffsets>> {
    const { client, options, keys } = this.#context
    return fetchOffsets(new Call(client, options.requestTimeoutMs, abort), options.topic, {
      isolation,
      queriesFor: (found) => {
        client.metadata.refreshIfPartitionsAdded(found)
        const { name, topicId, partitions } = found
        onTopic?.(topicId)
        const chosen = chosenPartitions(options, keys, found)
        const positions = startingPositions(options.from, {
          name,
          partitionsCount: partitions.length,
          chosen,
        })
        return new Map([...positions.keys()].map((partition) => [partition, { type: 'latest' }]))
      },
    })
  }

  async #awaitStartOffsets(): Promise<readonly PartitionState[]> {
    const { requestTimeoutMs } = this.#context.options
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
    if (await this.#context.changeNotifier.until(isLocated, requestTimeoutMs)) return states
    const detail = `The positions were not found within ${requestTimeoutMs} ms.`
    throw missing?.lastError ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#removeAbortListener?.()
    this.#recordDelivery.close()
    if (this.#topic !== null) this.#fetcher.removeTopic(this.#topic)
    this.#context.changeNotifier.notify()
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
        this.#recordDelivery.endBatch()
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
      await this.#context.changeNotifier.next()
    }
    return null
  }

  #start(): void {
    requireOwnRequest(this.#context.client)
    this.#topic ??= this.#fetcher.addTopic(
      new TopicDiscovery(this.#context, this.#fetcher, (subscription) => {
        for (const change of this.#deferredChanges.splice(0)) change(subscription)
        this.#subscription = subscription
        this.#context.changeNotifier.notify()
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
    this.#context.changeNotifier.notify()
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

/**
 * Resolves the consumer's topic: waits for its metadata, subscribes to the partitions that the options select, and follows added
 * partitions. A missing or re-created topic is fatal.
 */
class TopicDiscovery implements TopicResolver {
  readonly name: string
  readonly readsAllPartitions: boolean
  topicId: TopicId | null = null
  readonly #context: ConsumerContext<ResolvedConsumerOptions>
  readonly #fetcher: Fetcher
  readonly #onSubscribed: (subscription: SubscriptionState) => void
  /** The deadline for the first metadata, excluding time in which the process was frozen. */
  readonly #deadlineExcludingPausesMs: number
  #partitionsCount = 0

  /** `onSubscribed` is called once, when the partitions are known and before the first request for them. An error that it throws is fatal. */
  constructor(
    context: ConsumerContext<ResolvedConsumerOptions>,
    fetcher: Fetcher,
    onSubscribed: (subscription: SubscriptionState) => void,
  ) {
    const { client, options } = context
    this.name = options.topic
    this.readsAllPartitions = readsAllPartitions(options.from, options.partitions)
    this.#context = context
    this.#fetcher = fetcher
    this.#onSubscribed = onSubscribed
    this.#deadlineExcludingPausesMs =
      client.environment.clock.monotonicMs() - client.metadata.frozenMs + options.requestTimeoutMs
  }

  lookup(nowMs: number): TopicView | null {
    const { client, options } = this.#context
    const { metadata } = client
    const topic = metadata.view.topic(this.name)
    if (topic !== null) return topic
    const isStarting = this.topicId === null
    const unknown = metadata.view.unknownTopic(this.name)
    if (unknown !== null) {
      const error = unknownTopicError(this.name, { nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS, unknown })
      if (error !== null) throw error
    } else if (isStarting && metadata.bootstrapFailure !== null) {
      throw metadata.bootstrapFailure
    } else if (isStarting && nowMs >= this.#firstMetadataDeadlineMs) {
      const detail = `The metadata of topic "${this.name}" did not arrive within ${options.requestTimeoutMs} ms.`
      throw metadata.lastFailure ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
    }
    metadata.requestTopic(this.name)
    const dueMs = unknown === null ? this.#firstMetadataDeadlineMs : unknown.sinceMs + UNKNOWN_TOPIC_WAIT_MS
    // A wake-up time in the past would spin the loop, so wait for a metadata update instead.
    if (isStarting && dueMs > nowMs) this.#fetcher.wakeAt(dueMs)
    return null
  }

  addPartitions(topic: TopicView, subscription: SubscriptionState): void {
    const { name, topicId, partitions } = topic
    const { client, options, keys } = this.#context
    const partitionsCount = partitions.length
    if (this.topicId === null) {
      const starts = startingPositions(options.from, {
        name,
        partitionsCount,
        chosen: chosenPartitions(options, keys, topic),
      })
      for (const [partition, start] of starts) subscription.add(partition, start)
      this.topicId = topicId
      this.#partitionsCount = partitionsCount
      if (keys !== undefined && options.from === 'beginning') warnIfStateExpires(client.warnings, topic)
      this.#onSubscribed(subscription)
    } else if (topicId !== this.topicId) {
      throw recreatedTopicError(name)
    }
    // Partitions added later are read from the beginning, whatever `from` says: all their records are newer than the consumer.
    while (this.readsAllPartitions && this.#partitionsCount < partitionsCount)
      subscription.add(this.#partitionsCount++, 'beginning')
  }

  get #firstMetadataDeadlineMs(): number {
    return this.#deadlineExcludingPausesMs + this.#context.client.metadata.frozenMs
  }
}
