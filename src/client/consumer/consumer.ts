// The room of the consumer. The way of a record: fetcher.ts requests it, fetched-batches.ts checks its batch,
// subscription-state.ts holds that until its turn, reader.ts hands the record out, and consumer.ts is the public API.
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset, PartitionIndex } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { seekPlaceOf, startingPositions } from '../cluster/start-position.ts'
import { closedError, showValue } from '../common/options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { recordToken } from '../common/token.ts'
import { Marks } from '../reads/marks.ts'
import { type CausalRuns, causalRunsOf } from './causal-runs.ts'
import type { ConsumerBatch } from './consumer-batch.ts'
import { type ConsumerHealth, consumerHealth } from './consumer-health.ts'
import type { ResolvedConsumerOptions } from './consumer-options.ts'
import { Fetcher } from './fetcher.ts'
import type { PartitionState } from './partition-state.ts'
import { Reader, type Reading, ReadingIterator } from './reader.ts'
import type { SubscriptionState } from './subscription-state.ts'

export type { ConsumerBatch }

/**
 * Reads the partitions of one topic, or some of them, in the order of their offsets. Made by `client.consumer()`.
 *
 * `for await (const record of consumer)` reads record by record, `consumer.batches()` batch by batch, which is faster.
 * A loop runs until it is left or the consumer is closed. One loop can run at a time, and the next one continues where the
 * last one was left. Within a partition no offset is handed out twice or before a lower one, except after `seek` and after
 * a reset that `autoOffsetReset` asked for.
 *
 * A consumer that reads all partitions (neither `partitions` nor `from` names any) also reads partitions that are added to
 * the topic later, from their beginning whatever `from` says, because all their records are newer. Brokers announce them
 * at once; a client that missed the announcement finds them when its metadata is `metadataMaxAgeMs` old. While nothing is
 * fetched, because everything is paused or the buffer is full, it looks for them when fetching resumes.
 *
 * The consumer sends no request before its first use.
 */
export class Consumer implements AsyncIterable<ConsumerRecord> {
  readonly #context: ClientContext
  readonly #options: ResolvedConsumerOptions
  readonly #onClosed: (consumer: Consumer) => void
  readonly #reader: Reader
  readonly #marks: Marks
  readonly #causal: CausalRuns | null
  #fetcher: Fetcher | null = null
  #isReading = false
  #isClosed = false
  /** Resolved at the next progress, when its waiters check again. */
  #progress: Deferred<void> | null = null
  /** Seeks and pauses that wait until the topic is known, in order. */
  #early: ((subscription: SubscriptionState) => void)[] = []
  #stopWatching: (() => void) | null = null

  /** For the client; users call `client.consumer()`. */
  constructor(
    context: ClientContext,
    consumer: {
      readonly options: ResolvedConsumerOptions
      readonly onClosed: (consumer: Consumer) => void
      /** The marks of the session that made the consumer. */
      readonly session: Marks | null
    },
  ) {
    this.#context = context
    this.#options = consumer.options
    this.#onClosed = consumer.onClosed
    const { session, options } = consumer
    this.#marks = (session ?? new Marks()).addToken(options.after)
    this.#causal = causalRunsOf(context.environment, options, {
      find: (mark) => this.#fetcher!.partitionOf(mark),
      onDue: () => this.#notifyProgress(),
    })
    this.#reader = new Reader({
      causal: this.#causal,
      onHandedOut:
        session &&
        (({ partition, position: { offset, leaderEpoch } }) =>
          session.add({ topic: this.#fetcher!.tokenTopic!, partition, offset, leaderEpoch })),
      cpu: context.environment.cpu,
      topic: this.#options.topic,
      subscription: () => this.#fetcher?.subscription ?? null,
      fatal: () => this.#fetcher?.fatal ?? null,
      isClosed: () => this.#isClosed,
      progressed: () => this.#progressed(),
      onRoom: () => this.#fetcher?.wake(),
    })
    const { signal } = this.#options
    if (signal?.aborted === true) this.#isClosed = true
    else if (signal !== null) this.#stopWatching = context.abortWatch.add(signal, () => this.#close())
  }

  get topic(): string {
    return this.#options.topic
  }

  /** After `close`, and after the signal was aborted. */
  get isClosed(): boolean {
    return this.#isClosed
  }

  /**
   * Reads record by record. Leaving the loop does not close the consumer.
   * @throws VltavaError (from the loop) UNKNOWN_TOPIC_OR_PARTITION, BOOTSTRAP_UNREACHABLE, OFFSET_OUT_OF_RANGE,
   *   LOG_TRUNCATED, CORRUPT_MESSAGE, INVALID_RECORD and other errors that a retry does not solve; INVALID_ARGUMENT for a
   *   second loop. After an error of one partition a new loop reads the others; `seek` revives the failed one.
   */
  [Symbol.asyncIterator](): AsyncIterableIterator<ConsumerRecord> {
    return this.#read({
      ready: () => this.#reader.readyRecord(),
      next: () => this.#reader.nextRecord(),
    })
  }

  /**
   * Reads batch by batch, as they were written. The memory of a batch counts as held until the next one is asked for.
   * Leaving the loop does not close the consumer.
   * @throws VltavaError as the loop over records does.
   */
  batches(): AsyncIterableIterator<ConsumerBatch> {
    return this.#read({ ready: () => null, next: () => this.#reader.nextBatch() })
  }

  /**
   * Resolves when every partition knows where it starts. From then on, `from: 'end'` misses no record.
   * @throws VltavaError the one that ended the consumer or failed a partition; after `requestTimeoutMs` the one that keeps
   *   a start from being found (the consumer keeps trying); CLOSED
   */
  async ready(): Promise<void> {
    await this.#whenLocated()
  }

  /**
   * The next offset to hand out of each partition; waits until all are known.
   * @throws VltavaError as `ready` does.
   */
  async positions(): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    const states = await this.#whenLocated()
    return new Map(
      states.map(({ partition, position }) => [partition, position.offset] as const).toSorted(byPartition),
    )
  }

  /**
   * The position of each partition with its leader epoch, to be stored and given to `from` or `seek` later; waits until all
   * are known. The epoch is -1 where no record was read yet and no epoch was given. A consumer that is made with them reads
   * only these partitions: add a position for each partition that was added since.
   * @throws VltavaError as `ready` does.
   */
  async checkpoint(): Promise<ReadonlyMap<PartitionIndex, EpochPosition>> {
    const states = await this.#whenLocated()
    const places = states.map(({ partition, position: { offset, leaderEpoch } }) => {
      return [partition, { offset, leaderEpoch }] as const
    })
    return new Map(places.toSorted(byPartition))
  }

  /**
   * The high watermark of each partition at the time of the call. A loop that has read up to them has read every record
   * that the leaders knew to be committed then. The loop may also get records of partitions that are added later.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION; LEADER_NOT_AVAILABLE and other errors of a leader after
   *   `requestTimeoutMs`; CLOSED
   */
  async endOffsets(): Promise<ReadonlyMap<PartitionIndex, Offset>> {
    if (this.#isClosed) throw closedError('consumer')
    const { calls, metadata } = this.#context
    const { topic, from, partitions: chosen, requestTimeoutMs } = this.#options
    const offsets = await calls.allOffsets(topic, {
      deadlineMs: calls.deadlineMs(requestTimeoutMs),
      queriesFor: (found) => {
        metadata.refreshIfFewer(found)
        const { name, partitions } = found
        const positions = startingPositions(from, { name, partitionsCount: partitions.length, chosen })
        return new Map([...positions.keys()].map((partition) => [partition, { type: 'latest' }]))
      },
    })
    const ends = [...offsets].map(([partition, { highWatermark }]) => [partition, highWatermark] as const)
    return new Map(ends.toSorted(byPartition))
  }

  /**
   * Continues at this offset, and drops fetched records that were not handed out. Revives a failed partition.
   * @param to an offset, 0 to 2^53-1, with its leader epoch where that is known (see StartPosition). If it is outside of
   *   the log, the partition fails or is reset as `autoOffsetReset` says.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED, UNKNOWN_TOPIC_OR_PARTITION when the partition is not being read. Before
   *   the partitions are known, the next use of the consumer throws that instead.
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
    const place = seekPlaceOf(to)
    this.#change((subscription) => subscription.seek(this.#known(subscription, partition), place))
  }

  /**
   * Stops fetching and handing out records of these partitions. Without the argument it stops all, and partitions that are
   * added later begin paused, until `resume` is called without it. Fetched records are kept, unless other partitions need
   * their room.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION when a partition is not being read, INVALID_ARGUMENT, CLOSED
   */
  pause(partitions?: readonly PartitionIndex[]): void {
    this.#setPaused(partitions, true)
  }

  /**
   * Ends `pause` for these partitions; without the argument for all, and for partitions that are added later.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION when a partition is not being read, INVALID_ARGUMENT, CLOSED
   */
  resume(partitions?: readonly PartitionIndex[]): void {
    this.#setPaused(partitions, false)
  }

  /**
   * The token of a record that this consumer has handed out, for the `dependsOn` of its answer.
   * @throws VltavaError INVALID_ARGUMENT for another record.
   */
  tokenOf(record: ConsumerRecord): string {
    return recordToken(record, this.#fetcher?.tokenTopic ?? null)
  }

  /** How the consumer is doing. It sends no request, so you may call it often. */
  health(): ConsumerHealth {
    return consumerHealth({
      isOpen: !this.#isClosed,
      fatal: this.#fetcher?.fatal ?? null,
      subscription: this.#fetcher?.subscription ?? null,
      unmetDependencies: this.#causal?.unmetCount ?? 0,
      problemAfterMs: this.#options.problemAfterMs,
      nowMs: this.#context.environment.clock.monotonicMs(),
    })
  }

  /** Stops reading. A waiting loop ends without an error. Calling it again does nothing. */
  close(): Promise<void> {
    this.#close()
    return Promise.resolve()
  }

  /**
   * The partitions, once the start of each is known. A partition that is added before the caller resumes is not included.
   * @throws VltavaError as `ready` does.
   */
  async #whenLocated(): Promise<readonly PartitionState[]> {
    const { clock } = this.#context.environment
    const { requestTimeoutMs } = this.#options
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs
    const timer = clock.setTimer(requestTimeoutMs, () => this.#notifyProgress())
    try {
      for (;;) {
        const states = this.#locatedPartitions(clock.monotonicMs() >= deadlineMs)
        if (states !== null) return states
        await this.#progressed()
      }
    } finally {
      timer.cancel()
    }
  }

  /** Starts the consumer. @returns null while a start is not known. @throws VltavaError as `ready` does. */
  #locatedPartitions(isLate: boolean): readonly PartitionState[] | null {
    if (this.#isClosed) throw closedError('consumer')
    const { subscription, fatal } = this.#start()
    if (fatal !== null) throw fatal
    const states = [...(subscription?.partitions() ?? [])]
    const missing = states.find(({ position }) => position.offset < 0)
    if (subscription !== null && missing === undefined) return states
    if (missing !== undefined && missing.failure !== null) throw missing.failure.error
    if (!isLate) return null
    const detail = `The positions were not found within ${this.#options.requestTimeoutMs} ms.`
    throw missing?.lastError ?? new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
  }

  #close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#stopWatching?.()
    this.#fetcher?.close()
    this.#causal?.close()
    this.#notifyProgress()
    this.#onClosed(this)
  }

  #read<T>(reading: Omit<Reading<T>, 'onEnd'>): AsyncIterableIterator<T> {
    if (this.#isReading) {
      const detail = 'The consumer is being read already; leave that loop first, or make another consumer.'
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#isReading = true
    return new ReadingIterator({
      ready: reading.ready,
      next: () => {
        if (!this.#isClosed) this.#start()
        return reading.next()
      },
      onEnd: () => {
        this.#reader.putBack()
        this.#isReading = false
      },
    })
  }

  /** Connects at the first use. */
  #start(): Fetcher {
    this.#fetcher ??= new Fetcher({
      context: this.#context,
      options: this.#options,
      marks: this.#marks,
      onSubscribed: (subscription) => this.#subscribed(subscription),
      onProgress: () => this.#notifyProgress(),
    })
    return this.#fetcher
  }

  /** Applies the early seeks and pauses. @throws VltavaError as `seek` does. */
  #subscribed(subscription: SubscriptionState): void {
    for (const change of this.#early) change(subscription)
    this.#early = []
  }

  /** Applies the change now, or as soon as the partitions are known. */
  #change(change: (subscription: SubscriptionState) => void): void {
    if (this.#isClosed) throw closedError('consumer')
    const subscription = this.#fetcher?.subscription ?? null
    if (subscription === null) {
      this.#early.push(change)
      return
    }
    change(subscription)
    this.#fetcher!.wake()
    this.#notifyProgress()
  }

  #setPaused(partitions: readonly PartitionIndex[] | undefined, isPaused: boolean): void {
    const isList = Array.isArray(partitions) && partitions.every((one) => typeof one === 'number')
    if (partitions !== undefined && !isList) {
      const detail = `${isPaused ? 'pause' : 'resume'}: needs a list of partitions such as [0, 1], got ${showValue(partitions)}.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    this.#change((subscription) => {
      const states =
        partitions === undefined
          ? [...subscription.partitions()]
          : partitions.map((partition) => this.#known(subscription, partition))
      for (const state of states) state.isPaused = isPaused
      if (partitions === undefined) subscription.pausesAdded = isPaused
    })
  }

  #known(subscription: SubscriptionState, partition: PartitionIndex): PartitionState {
    const state = subscription.partition(partition)
    if (state !== null) return state
    const read = [...subscription.partitions()].map((other) => other.partition).toSorted((a, b) => a - b)
    const detail = `Partition ${partition} of topic "${this.topic}" is not being read; ${read.join(', ')} are.`
    throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
  }

  #progressed(): Promise<void> {
    this.#progress ??= deferred<void>()
    return this.#progress.promise
  }

  #notifyProgress(): void {
    const progress = this.#progress
    this.#progress = null
    progress?.resolve()
  }
}

function byPartition(a: readonly [PartitionIndex, unknown], b: readonly [PartitionIndex, unknown]): number {
  return a[0] - b[0]
}
