// The producer that applications use, and its backpressure: while the buffer is full, calls wait here in the order of their arrival.
//
// A record takes this way. That of a typed topic comes from `Topic.send` (typed/topic.ts), which has run its codecs.
// 1. `Producer.send` passes it to record-appender.ts, which turns its strings into bytes (record-input.ts) and chooses its partition.
// 2. accumulator.ts adds it to the last batch of that partition (producer-batch.ts).
// 3. sender.ts takes the batch when it is due and flow-control.ts has room for it. It numbers the batch (idempotence.ts), and sends a
//    produce request to the leader.
// 4. sender.ts also gets the response, and retries or completes the batch. A completed batch gives each record its receipt.

import { ASYNC_DISPOSE } from '../../base/async/dispose.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import { deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { requireCompressor } from '../../formats/record/batch-compression.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type AbortOptions, abortedError, CallAbort, resolveSignal } from '../common/abort.ts'
import { AcceptedWrites } from '../common/accepted-writes.ts'
import type { AnyFields } from '../common/argument-inference.ts'
import { requireOwnRequest } from '../common/environment.ts'
import {
  closedError,
  integerOption,
  type OptionNames,
  refuseOptions,
  resolveOptions,
  showValue,
} from '../common/options.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../common/records.ts'
import {
  DELAY_NAMES,
  hasDelayOptions,
  ONE_OPTIONS_OBJECT,
  resolveWriteSignal,
  writeNames,
} from '../common/write-options.ts'
import { Accumulator, type KeyAddress } from './accumulator.ts'
import { invokeCallback } from './producer-batch.ts'
import type { ProducerContext } from './producer-context.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'
import { type OnAwaitingMetadata, RecordAppender } from './record-appender.ts'
import { copyRecord, IN_RECORD } from './record-input.ts'
import { Sender } from './sender.ts'
import {
  type Delayed,
  type ProducerSendArgument,
  type ProducerSendResult,
  resolveSchedule,
  sendDelayed,
  type TimerAddress,
  toCancellationRecord,
} from './timer-record.ts'

export const CLOSE_OPTIONS = {
  timeoutMs: integerOption({ min: 0, max: 86_400_000, fallback: 30_000 }),
} as const

const TIMEOUT = [['timeout', 'timeoutMs'], 'Pass { signal: AbortSignal.timeout(ms) } instead.'] as const

const PRODUCER_SEND_NAMES = writeNames(['signal', ...DELAY_NAMES], [IN_RECORD, TIMEOUT])

const PRODUCER_CANCEL_NAMES = writeNames(['signal'], [TIMEOUT])

/** The state of a producer, for health checks and for diagnosing why records are not acknowledged. */
export interface ProducerHealth {
  /** Records that were accepted but are not yet acknowledged or failed. */
  readonly bufferedRecords: number
  /** The age of the oldest buffered record; 0 if there is none. */
  readonly waitingForMs: number
  /** The latest error of the oldest record's batch or topic; null if nothing has failed. */
  readonly lastError: VltavaError | null
}

/**
 * Sends records. Created by `client.producer()`.
 *
 * The records of a partition are appended once and in send order, across retries and leader changes. Without `idempotence`, a
 * retry can create duplicates.
 *
 * @example
 * ```ts
 * import { createClient } from 'vltava/client'
 *
 * await using client = createClient({ bootstrap: '127.0.0.1:7101' })
 * await using producer = client.producer({ compression: 'lz4' })
 *
 * const record = { topic: 'orders', key: 'customer-7', value: 'two coffees' }
 * const { partition, offset } = await producer.send(record, { signal: AbortSignal.timeout(5_000) })
 * console.log(`stored in partition ${partition} at offset ${offset}`)
 * ```
 */
export class Producer {
  readonly #context: ProducerContext
  readonly #accumulator: Accumulator
  readonly #appender: RecordAppender
  readonly #sender: Sender
  readonly #bufferWaiters: BufferWaiters
  readonly #onClosed: ((producer: Producer) => void) | undefined
  /** The sends that typed topics have accepted but not passed to this producer yet, as while an asynchronous codec encodes them. */
  readonly #accepted = new AcceptedWrites()
  #closing: Promise<void> | null = null
  /**
   * Whether the producer refuses records. Before `close` sets it, it waits up to its timeout for the sends that typed topics have accepted.
   */
  #isClosed = false

  /** Internal; use `client.producer()`. */
  constructor(context: ProducerContext, onClosed?: (producer: Producer) => void) {
    const { options, environment } = context
    if (options.compression !== 'none') requireCompressor(options.compression, environment.cpu)
    this.#context = context
    this.#onClosed = onClosed
    this.#accumulator = new Accumulator(context)
    this.#appender = new RecordAppender(context, this.#accumulator)
    this.#bufferWaiters = new BufferWaiters(context)
    this.#sender = new Sender(context, this.#accumulator, this.#appender, () => this.#bufferWaiters.wake())
  }

  /** Internal. Closes the producer without a flush, and fails its records with this error. */
  static discard(producer: Producer, error: VltavaError): void {
    producer.#closing ??= Promise.resolve()
    producer.#isClosed = true
    producer.#failAllAndStop(error)
  }

  /** Internal. Whether no record is buffered or waiting for buffer space. */
  static isEmpty(producer: Producer): boolean {
    return producer.bufferedRecords === 0 && producer.#bufferWaiters.isEmpty
  }

  /** Internal. What `flush` and `close` wait for besides the buffer. */
  static acceptedBy(producer: Producer): AcceptedWrites {
    return producer.#accepted
  }

  /** Internal. A flush of only the partitions of these keys; null if they have no records here. */
  static flushKeys(producer: Producer, topic: string, keys: readonly KeyAddress[]): Promise<void> | null {
    const queue = producer.#appender.topicQueue(topic)
    const hasRecords =
      producer.#bufferWaiters.hasRecordsOf(topic) ||
      (queue !== undefined &&
        (queue.recordsAwaitingMetadata.size > 0 || queue.lastBatchesOf(keys).length > 0))
    return hasRecords ? producer.#flushKeys(topic, keys) : null
  }

  /** The configured `acks`. */
  get acks(): ResolvedProducerOptions['acks'] {
    return this.#context.options.acks
  }

  /** Records that were accepted but are not yet acknowledged or failed, including those in flight. */
  get bufferedRecords(): number {
    return this.#accumulator.bufferedRecords
  }

  /** The buffer space used by `bufferedRecords`; at most `bufferBytes`, and an upper bound of their encoded size. */
  get bufferedBytes(): number {
    return this.#accumulator.bufferedBytes
  }

  /** Records that were sent and await a response. */
  get inFlightRecords(): number {
    return this.#accumulator.inFlightRecords
  }

  /** Reports the producer's state. Scans every partition with buffered records, so do not call it for each record. */
  health(): ProducerHealth {
    const { environment, metadata } = this.#context
    const nowMs = environment.clock.monotonicMs()
    let oldestMs = nowMs
    let lastError: VltavaError | null = null
    for (const { batches } of this.#accumulator.nonEmptyQueues) {
      const { createdAtMs, history } = batches[0]!
      if (createdAtMs >= oldestMs) continue
      oldestMs = createdAtMs
      lastError = history.lastError
    }
    for (const { awaitsMetadataSinceMs } of this.#appender.topicsAwaitingMetadata()) {
      if (awaitsMetadataSinceMs >= oldestMs) continue
      oldestMs = awaitsMetadataSinceMs
      lastError = metadata.lastFailure
    }
    return { bufferedRecords: this.bufferedRecords, waitingForMs: nowMs - oldestMs, lastError }
  }

  /**
   * Sends one record. While the buffer is full, it waits for up to `maxBlockMs`. The record is copied, so it can be reused.
   * Awaiting each call costs a round trip per record: for throughput, call `send` without awaiting, or use `enqueue`.
   * @returns the record's partition and offset, once it is acknowledged according to `acks`
   * @throws VltavaError DELIVERY_TIMEOUT (the message gives the reasons), BUFFER_FULL, BOOTSTRAP_UNREACHABLE,
   * UNKNOWN_TOPIC_OR_PARTITION, RECORD_TOO_LARGE, INVALID_TOPIC, INVALID_TOKEN, INVALID_ARGUMENT, CLOSED, or a broker's
   * non-retriable error. `definite` is true if the record was certainly not appended.
   */
  send<_TimerId extends string = string, _Given = Delayed, _Fields = AnyFields>(
    record: ProducerRecord,
  ): Promise<Receipt>
  /**
   * Sends one record, now or later. If `signal` aborts first, a record that still waits for buffer space or metadata is withdrawn, and the
   * error is `definite`. A record that is already in a batch may still be stored. With `delay` or `at`, the broker publishes the
   * record later. Such records are published by due time, and not in the order of the calls.
   * @returns the receipt, or for a delayed record the id of its timer, once it is acknowledged according to `acks`
   * @throws VltavaError ABORTED, and the errors of `send` without options. For a delayed record also INVALID_RECORD if the topic does
   * not exist or would refuse the record; POLICY_VIOLATION if the broker has too many timers
   */
  send<TimerId extends string = string, Given = Delayed, Fields = AnyFields>(
    record: ProducerRecord,
    options: ProducerSendArgument<Given, Fields>,
  ): Promise<ProducerSendResult<Given, TimerId>>
  // TypeScript infers the parameters of a mock only if both overloads have the same type parameters.
  send(record: ProducerRecord, options?: AbortOptions, extra?: unknown): Promise<Receipt | string> {
    if (options === undefined && extra === undefined) return this.#send(record)
    // Not async: sends must settle in the same order with and without options.
    try {
      refuseOptions(extra, 'send', ONE_OPTIONS_OBJECT)
      const signal = resolveSendSignal(options, 'send', PRODUCER_SEND_NAMES)
      if (!hasDelayOptions(options)) return this.#sendWithSignal(record, signal)
      const schedule = resolveSchedule(options, this.#context.environment, 'send')
      return sendDelayed(record, schedule, (timer) => this.#sendWithSignal(timer, signal))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  /**
   * Cancels a delayed record. It also succeeds if there is no such timer, as when the record is already published.
   * @throws VltavaError as a delayed `send` does
   */
  async cancelTimer(timer: TimerAddress, options: AbortOptions = {}): Promise<void> {
    const signal = resolveSendSignal(options, 'cancelTimer', PRODUCER_CANCEL_NAMES)
    await this.#sendWithSignal(toCancellationRecord(timer, this.#context.environment), signal)
  }

  /** May throw synchronously. */
  #sendWithSignal(record: ProducerRecord, signal: AbortSignal | null): Promise<Receipt> {
    if (signal?.aborted) throw abortedError(signal, { call: 'send' })
    if (signal === null || this.#isClosed) return this.#send(record)
    requireOwnRequest(this.#context)
    return this.#sendAbortably(record, signal)
  }

  /** A record can be withdrawn until it is written into a batch, which may be in flight. */
  #sendAbortably(record: ProducerRecord, signal: AbortSignal): Promise<Receipt> {
    return new Promise((resolve, reject) => {
      /**
       * Takes the record back, and returns whether it will certainly not be sent. The function is replaced as the record moves on: from the
       * wait for buffer space, perhaps to the wait for metadata, and then into a batch, where it is too late.
       */
      let withdraw = (): boolean => true
      const stopListening = this.#context.abortListeners.add(signal, () => {
        const possibleEffect = withdraw()
          ? undefined
          : 'the record was already in a batch, and may still be stored'
        reject(abortedError(signal, { call: 'send', possibleEffect }))
        // The records that waited behind this one may fit now.
        this.#bufferWaiters.wake()
      })
      const fail = (error: VltavaError): void => {
        stopListening()
        reject(error)
      }
      const onSettled: OnSettled = (error, receipt) => {
        if (error !== null) return fail(error)
        stopListening()
        resolve(receipt!)
      }
      const attempt = (input: ProducerRecord): boolean => {
        // The abort of another send with the same signal has freed the space, and this send's abort listener is about to run. Returning true
        // leaves the queue of waiters without appending.
        if (signal.aborted) return true
        const withdrawFromWaiters = withdraw
        withdraw = () => false
        const isAccepted = this.#append(input, onSettled, (withdrawFromTopic) => {
          withdraw = withdrawFromTopic
        })
        if (!isAccepted) withdraw = withdrawFromWaiters
        return isAccepted
      }
      if (this.#bufferWaiters.isEmpty && attempt(record)) return
      const copy = copyRecord(record)
      const stopWaiting = this.#bufferWaiters.add(() => attempt(copy), fail, copy?.topic)
      withdraw = () => {
        stopWaiting()
        return true
      }
    })
  }

  /** Why no record is accepted, if so: the producer is closed, or in Cloudflare Workers the client belongs to another request. */
  #refusal(): VltavaError | null | undefined {
    return this.#isClosed ? closedError('producer') : this.#context.environment.crossRequestError?.()
  }

  #send(record: ProducerRecord): Promise<Receipt> {
    const { promise, resolve, reject } = deferred<Receipt>()
    const onSettled: OnSettled = (error, receipt) => {
      if (error === null) resolve(receipt!)
      else reject(error)
    }
    if (!this.enqueue(record, onSettled)) {
      const copy = copyRecord(record)
      this.#bufferWaiters.add(() => this.#append(copy, onSettled), reject, copy?.topic)
    }
    return promise
  }

  /**
   * Like `send`, but faster, with a callback instead of a promise. The record's bytes are copied, so they can be reused.
   * @param onSettled called exactly once and asynchronously for an accepted record, with either an error (as `send` throws) or
   * the receipt. If it throws, the exception is uncaught.
   * @returns false if the buffer is full or earlier calls are waiting for space. The record is then not accepted and `onSettled`
   * is not called: await `writable()` and try again.
   * @throws VltavaError INVALID_ARGUMENT if `onSettled` is not a function
   */
  enqueue(record: ProducerRecord, onSettled: OnSettled): boolean
  enqueue(record: ProducerRecord, onSettled: OnSettled, extra?: unknown): boolean {
    if (extra !== undefined) refuseOptions(extra, 'enqueue', 'Only send takes options.')
    if (typeof onSettled !== 'function') {
      const detail = `enqueue: needs a function that takes the outcome, got ${showValue(onSettled)}. Give one, or use send.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const refusal = this.#refusal()
    if (refusal) {
      failInMicrotask(onSettled, refusal)
      return true
    }
    return this.#bufferWaiters.isEmpty && this.#append(record, onSettled)
  }

  /** @returns false only if the buffer is full. An invalid record counts as accepted, and `onSettled` gets its error asynchronously. */
  #append(record: ProducerRecord, onSettled: OnSettled, onAwaitingMetadata?: OnAwaitingMetadata): boolean {
    try {
      // The sender runs in a microtask, and so after this append.
      this.#sender.loop.wake()
      if (!this.#appender.append(record, onSettled, onAwaitingMetadata)) return false
    } catch (thrown) {
      failInMicrotask(onSettled, toVltavaError(thrown))
    }
    return true
  }

  /**
   * Resolves when the buffer has space for the record that `enqueue` last rejected, and for at least one batch or a quarter of
   * the buffer, whichever is less.
   * @throws VltavaError BUFFER_FULL after `maxBlockMs`, ABORTED, CLOSED
   */
  writable(options?: AbortOptions): Promise<void> {
    return options === undefined ? this.#writable(() => {}) : this.#writableWithOptions(options)
  }

  async #writableWithOptions(options: AbortOptions): Promise<void> {
    const abort = new CallAbort(this.#context.abortListeners, resolveSignal(options, 'writable'), 'writable')
    let stopWaiting = (): void => {}
    await abort.step(
      () =>
        this.#writable((stop) => {
          stopWaiting = stop
        }),
      () => {
        stopWaiting()
        this.#bufferWaiters.wake()
      },
    )
  }

  /** @param onWaiting receives a function that gives up the call's place in the queue for buffer space */
  #writable(onWaiting: (stopWaiting: () => void) => void): Promise<void> {
    const refusal = this.#refusal()
    if (refusal) return Promise.reject(refusal)
    const { batchBytes, bufferBytes } = this.#context.options
    const neededBytes = Math.max(
      this.#appender.lastRejectedRecordBytes,
      Math.min(batchBytes, Math.floor(bufferBytes / 4)),
    )
    if (this.#bufferWaiters.isEmpty && this.#accumulator.hasCapacity(neededBytes)) return Promise.resolve()
    const { promise, resolve, reject } = deferred<void>()
    const attempt = (): boolean => {
      if (!this.#accumulator.hasCapacity(neededBytes)) return false
      resolve()
      return true
    }
    onWaiting(this.#bufferWaiters.add(attempt, reject))
    return promise
  }

  /**
   * Sends lingering batches immediately, and resolves when every record sent so far is acknowledged or has failed. Bounded by
   * `maxBlockMs` and `deliveryTimeoutMs`. A failed record rejects its own `send`, not the flush.
   * @throws VltavaError ABORTED if `signal` aborts. That only ends the wait: the records are still sent.
   */
  flush(options?: AbortOptions): Promise<void> {
    return options === undefined ? this.#flush() : this.#flushWithOptions(options)
  }

  async #flushWithOptions(options: AbortOptions): Promise<void> {
    const signal = resolveSignal(options, 'flush')
    const possibleEffect = 'the buffered records are still being sent'
    await new CallAbort(this.#context.abortListeners, signal, 'flush', possibleEffect).step(() =>
      this.#flush(),
    )
  }

  /** Follows the sends through each place where they can wait: in a typed topic, for buffer space, for metadata, and in a batch. */
  #flush(): Promise<void> {
    const refusal = this.#context.environment.crossRequestError?.()
    if (refusal) return Promise.reject(refusal)
    return this.#accepted.isEmpty
      ? this.#flushBuffer()
      : this.#awaitAccepted().then(() => this.#flushBuffer())
  }

  #awaitAccepted(): Promise<void> {
    return this.#withoutLinger(this.#accepted.drained())
  }

  /**
   * Turns lingering off while it waits for records to reach a batch. Those records may need the buffer space of the lingering batches. They
   * may also never arrive, and must then not hold those batches up.
   */
  async #withoutLinger(waiting: Promise<unknown>): Promise<void> {
    this.#accumulator.waitingFlushes++
    this.#sender.loop.wake()
    await waiting
    this.#accumulator.waitingFlushes--
  }

  async #flushKeys(topic: string, keys: readonly KeyAddress[]): Promise<void> {
    if (this.#bufferWaiters.hasRecordsOf(topic)) await this.#awaitBlockedSends()
    const queue = this.#appender.topicQueue(topic)
    if (queue === undefined) return
    await new Promise<void>((resolve) => queue.whenMetadataWaitEnds(resolve))
    const batches = queue.lastBatchesOf(keys)
    // Without lingering, a batch leaves as soon as it can, and sealing would only make it smaller.
    if (this.#context.options.lingerMs > 0) {
      for (const batch of batches) batch.isSealed = true
      this.#sender.loop.wake()
    }
    await Promise.all(batches.map((batch) => new Promise<void>((resolve) => batch.whenSettled(resolve))))
  }

  async #flushBuffer(): Promise<void> {
    await this.#awaitBlockedSends()
    await Promise.all(
      this.#appender
        .topicsAwaitingMetadata()
        .map((topic) => new Promise<void>((resolve) => topic.whenMetadataWaitEnds(resolve))),
    )
    const settled: Promise<void>[] = []
    for (const { batches } of this.#accumulator.nonEmptyQueues) {
      // A partition's batches complete in order, so wait for the last one, and close it to later records.
      const last = batches[batches.length - 1]!
      last.isSealed = true
      settled.push(new Promise((resolve) => last.whenSettled(resolve)))
    }
    this.#sender.loop.wake()
    await Promise.all(settled)
  }

  /**
   * Waits for the sends that typed topics have accepted, stops accepting records, flushes, and fails any remaining records with
   * CLOSED. Repeated calls wait for the first.
   * @param options `timeoutMs`: how long the flush may take. 0 to 86,400,000 ms, default 30,000.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option, before anything is closed
   */
  async close(options: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    const { timeoutMs } = resolveOptions(CLOSE_OPTIONS, options, 'producer.close')
    requireOwnRequest(this.#context)
    this.#closing ??= this.#close(timeoutMs)
    await this.#closing
  }

  /** `await using producer = client.producer()` flushes and closes the producer at the end of the block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  async #close(timeoutMs: number): Promise<void> {
    const timedOut = deferred<void>()
    const timer = this.#context.environment.clock.setTimer(timeoutMs, timedOut.resolve)
    if (!this.#accepted.isEmpty) await Promise.race([this.#awaitAccepted(), timedOut.promise])
    this.#isClosed = true
    await Promise.race([this.#flushBuffer(), timedOut.promise])
    timer.cancel()
    this.#failAllAndStop(closedError('producer'))
  }

  #failAllAndStop(error: VltavaError): void {
    // The waiters go first: failing the batches frees space, and a record that took it would never be sent or failed.
    this.#bufferWaiters.close(error)
    this.#sender.close(error)
    this.#appender.close(error)
    this.#onClosed?.(this)
  }

  /** Resolves when every call now waiting for buffer space has been accepted or has failed. */
  async #awaitBlockedSends(): Promise<void> {
    if (this.#bufferWaiters.isEmpty) return
    const { promise, resolve } = deferred<void>()
    const attempt = (): boolean => {
      resolve()
      return true
    }
    this.#bufferWaiters.add(attempt, () => resolve())
    await this.#withoutLinger(promise)
  }
}

function resolveSendSignal(
  options: AbortOptions | undefined,
  call: string,
  names: OptionNames,
): AbortSignal | null {
  // The record of an `exactlyOnce` handler may be passed for its signal. Ignoring its `tx` would write outside the transaction.
  if ((options as { readonly tx?: unknown } | null | undefined)?.tx)
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `${call}: only typed topics take { tx }. Call tx.${call}(${call === 'send' ? 'record' : 'timer'}) instead.`,
    )
  return resolveWriteSignal(options, call, names)
}

/** Fails a record asynchronously: its callback must not run before `enqueue` returns. */
function failInMicrotask(onSettled: OnSettled, error: VltavaError): void {
  queueMicrotask(() => invokeCallback(onSettled, error, null))
}

interface BufferSpaceWaiter {
  /** Tries to claim buffer space; returns false while there is not enough. */
  readonly attempt: () => boolean
  readonly fail: (error: VltavaError) => void
  readonly timer: Timer
  readonly topic: string | undefined
}

/** The calls that wait because the producer's buffer is full. They get space in the order of their arrival, or fail after `maxBlockMs`. */
class BufferWaiters {
  readonly #context: ProducerContext
  readonly #waiters = new Set<BufferSpaceWaiter>()
  readonly #countsByTopic = new Map<string | undefined, number>()

  constructor(context: ProducerContext) {
    this.#context = context
  }

  get isEmpty(): boolean {
    return this.#waiters.size === 0
  }

  hasRecordsOf(topic: string): boolean {
    return this.#countsByTopic.has(topic)
  }

  /**
   * Queues the call until `attempt` returns true, or `fail` is called on timeout or close.
   * @param topic of the record that waits, if the call has one
   * @returns a function that removes the call from the queue
   */
  add(attempt: () => boolean, fail: (error: VltavaError) => void, topic?: string): () => void {
    const { maxBlockMs, bufferBytes } = this.#context.options
    const timer = this.#context.environment.clock.setTimer(maxBlockMs, () => {
      this.#remove(waiter)
      const detail = `The buffer of ${bufferBytes} bytes (bufferBytes) was full for ${maxBlockMs} ms (maxBlockMs).`
      fail(new VltavaError('BUFFER_FULL', detail))
    })
    const waiter = { attempt, fail, timer, topic }
    this.#waiters.add(waiter)
    this.#countsByTopic.set(topic, (this.#countsByTopic.get(topic) ?? 0) + 1)
    return () => this.#remove(waiter)
  }

  /** Retries the waiters in order, stopping at the first that does not fit. */
  wake(): void {
    for (const waiter of this.#waiters) {
      if (!waiter.attempt()) return
      this.#remove(waiter)
    }
  }

  close(error: VltavaError): void {
    for (const waiter of [...this.#waiters]) {
      this.#remove(waiter)
      waiter.fail(error)
    }
  }

  #remove(waiter: BufferSpaceWaiter): void {
    if (!this.#waiters.delete(waiter)) return
    waiter.timer.cancel()
    const count = this.#countsByTopic.get(waiter.topic)! - 1
    if (count === 0) this.#countsByTopic.delete(waiter.topic)
    else this.#countsByTopic.set(waiter.topic, count)
  }
}
