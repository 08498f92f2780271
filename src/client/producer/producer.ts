// The room of the producer. The way of a record: producer.ts takes it or makes its sender wait for room in the buffer,
// record-intake.ts encodes it and chooses its partition, accumulator.ts puts it into a batch, and sender.ts sends that.
import { deferred } from '../../base/async/deferred.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { requireCompressor } from '../../record/batch-compression.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { closedError, integerOption, resolveOptions, showValue } from '../common/options.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../common/records.ts'
import { Accumulator } from './accumulator.ts'
import { BufferWaiters } from './buffer-waiters.ts'
import { callSettled } from './producer-batch.ts'
import { type ProducerHealth, producerHealth } from './producer-health.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'
import { RecordIntake } from './record-intake.ts'
import { Sender } from './sender.ts'

const CLOSE_OPTIONS = {
  /** Milliseconds for the flush. 0 to 86,400,000. */
  timeoutMs: integerOption({ min: 0, max: 86_400_000, fallback: 30_000 }),
} as const

/**
 * Sends records. Made by `client.producer()`.
 *
 * The records of one partition are appended once, in the order in which they were taken, across all retries and changes of
 * leader. Without `idempotence` a retry can append records twice, because a failed attempt may have been carried out.
 */
export class Producer {
  readonly #options: ResolvedProducerOptions
  readonly #context: ClientContext
  readonly #accumulator: Accumulator
  readonly #intake: RecordIntake
  readonly #sender: Sender
  readonly #waiters: BufferWaiters
  readonly #onClosed: (producer: Producer) => void
  #closing: Promise<void> | null = null

  /** For the client; users call `client.producer()`. */
  constructor(
    context: ClientContext,
    producer: {
      readonly options: ResolvedProducerOptions
      readonly onClosed: (producer: Producer) => void
    },
  ) {
    const { environment, connections, metadata } = context
    const { clock, random, cpu, log } = environment
    const { options } = producer
    if (options.compression !== 'none') requireCompressor(options.compression, cpu)
    this.#options = options
    this.#context = context
    this.#onClosed = producer.onClosed
    this.#accumulator = new Accumulator({ ...options, cpu, random })
    const accumulator = this.#accumulator
    this.#intake = new RecordIntake({ clock, cpu, log, metadata, accumulator, options })
    this.#waiters = new BufferWaiters({ clock, ...options })
    this.#sender = new Sender({
      environment,
      connections,
      metadata,
      accumulator,
      intake: this.#intake,
      options,
      onRoom: () => this.#waiters.wake(),
    })
  }

  /** The option of this name. */
  get acks(): ResolvedProducerOptions['acks'] {
    return this.#options.acks
  }

  /** Records taken and not settled yet, including those in flight. */
  get bufferedRecords(): number {
    return this.#accumulator.bufferedRecords
  }

  /** Bytes of those records; an upper bound of their bytes in batches. At most `bufferBytes`. */
  get bufferedBytes(): number {
    return this.#accumulator.bufferedBytes
  }

  /** Records in batches that were sent and not answered yet. */
  get inFlightRecords(): number {
    return this.#accumulator.inFlightRecords
  }

  /** How the producer is doing. Looks at every partition with records, so do not call it for each record. */
  health(): ProducerHealth {
    const { environment, metadata } = this.#context
    return producerHealth({
      accumulator: this.#accumulator,
      unresolved: this.#intake.unresolved(),
      metadata,
      nowMs: environment.clock.monotonicMs(),
    })
  }

  /**
   * Sends one record. While the buffer is full the record waits outside of it, up to `maxBlockMs`; its bytes must not
   * change until then. With `await` after each call, every record costs a round trip: to send many, call `send` without
   * waiting, or use `enqueue`.
   * @returns where the record stands, once it is acknowledged as `acks` says.
   * @throws VltavaError whose `definite` tells whether the record was certainly not appended. DELIVERY_TIMEOUT when
   *   `deliveryTimeoutMs` passed (the message names the reasons), BUFFER_FULL, BOOTSTRAP_UNREACHABLE,
   *   UNKNOWN_TOPIC_OR_PARTITION, RECORD_TOO_LARGE, INVALID_TOPIC, INVALID_TOKEN, INVALID_ARGUMENT, CLOSED, or a non-retriable
   *   error that a broker answered.
   */
  send(record: ProducerRecord): Promise<Receipt> {
    const { promise, resolve, reject } = deferred<Receipt>()
    const onSettled: OnSettled = (error, receipt) => {
      if (error === null) resolve(receipt!)
      else reject(error)
    }
    if (!this.enqueue(record, onSettled)) {
      this.#waiters.add(() => this.#take(record, onSettled), reject)
    }
    return promise
  }

  /**
   * Takes one record without making a promise for it, which is faster than `send`. The bytes of the record are copied,
   * so you may use them again.
   * @param onSettled called exactly once if the record was taken, never before this call has returned, with either
   *   the error (as `send` throws) or the receipt. An error that it throws surfaces as an uncaught one.
   * @returns false when the buffer is full or earlier calls wait for room: the record was not taken and `onSettled` will
   *   not be called. Wait for `writable()` and try again.
   * @throws VltavaError INVALID_ARGUMENT if `onSettled` is no function.
   */
  enqueue(record: ProducerRecord, onSettled: OnSettled): boolean {
    if (typeof onSettled !== 'function') {
      const detail = `enqueue: needs a function that takes the outcome, got ${showValue(onSettled)}. Give one, or use send.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    if (this.#closing !== null) {
      settleLater(onSettled, closedError('producer'))
      return true
    }
    return this.#waiters.isEmpty && this.#take(record, onSettled)
  }

  /**
   * Resolves when the buffer has room for the record that `enqueue` has just refused, and for a batch or a quarter of the
   * buffer, whichever is less.
   * @throws VltavaError BUFFER_FULL after `maxBlockMs`, CLOSED
   */
  writable(): Promise<void> {
    if (this.#closing !== null) return Promise.reject(closedError('producer'))
    const { batchBytes, bufferBytes } = this.#options
    const neededBytes = Math.max(this.#intake.refusedBytes, Math.min(batchBytes, Math.floor(bufferBytes / 4)))
    if (this.#waiters.isEmpty && this.#accumulator.hasRoom(neededBytes)) return Promise.resolve()
    const { promise, resolve, reject } = deferred<void>()
    const attempt = (): boolean => {
      if (!this.#accumulator.hasRoom(neededBytes)) return false
      resolve()
      return true
    }
    this.#waiters.add(attempt, reject)
    return promise
  }

  /**
   * Sends lingering batches at once, and resolves when every record given so far is settled, acknowledged or not. It
   * takes `maxBlockMs` and `deliveryTimeoutMs` at most, and never rejects.
   */
  async flush(): Promise<void> {
    await this.#whenAccepted()
    await Promise.all(
      this.#intake.unresolved().map((topic) => new Promise<void>((resolve) => topic.whenPlaced(resolve))),
    )
    const settled: Promise<void>[] = []
    for (const { batches } of this.#accumulator.active) {
      // The last batch is settled last. Sealing it keeps later records out.
      const last = batches[batches.length - 1]!
      last.isSealed = true
      settled.push(new Promise((resolve) => last.whenSettled(resolve)))
    }
    this.#sender.loop.wake()
    await Promise.all(settled)
  }

  /**
   * Takes no more records, flushes, and fails the records that are left then with CLOSED. Calling it again waits for the
   * first call.
   * @param options timeoutMs: milliseconds for the flush, 0 to 86,400,000, default 30,000.
   * @throws VltavaError INVALID_ARGUMENT for the option; nothing is closed then.
   */
  async close(options: { readonly timeoutMs?: number | undefined } = {}): Promise<void> {
    const { timeoutMs } = resolveOptions(CLOSE_OPTIONS, options, 'producer.close')
    this.#closing ??= this.#close(timeoutMs)
    await this.#closing
  }

  async #close(timeoutMs: number): Promise<void> {
    const timedOut = deferred<void>()
    const timer = this.#context.environment.clock.setTimer(timeoutMs, timedOut.resolve)
    await Promise.race([this.flush(), timedOut.promise])
    timer.cancel()
    const error = closedError('producer')
    this.#sender.close(error)
    this.#intake.close(error)
    this.#waiters.close(error)
    this.#onClosed(this)
  }

  /** Resolves when every call that waits for room now has got it or failed. */
  async #whenAccepted(): Promise<void> {
    if (this.#waiters.isEmpty) return
    const { promise, resolve } = deferred<void>()
    const attempt = (): boolean => {
      resolve()
      return true
    }
    this.#waiters.add(attempt, () => resolve())
    await promise
  }

  /** @returns false when the buffer is full. Errors go to `onSettled`, after this call has returned. */
  #take(record: ProducerRecord, onSettled: OnSettled): boolean {
    try {
      this.#sender.loop.wake()
      if (!this.#intake.take(record, onSettled)) return false
    } catch (thrown) {
      settleLater(onSettled, toVltavaError(thrown))
    }
    return true
  }
}

/** A callback must not run before `enqueue` has returned. */
function settleLater(onSettled: OnSettled, error: VltavaError): void {
  queueMicrotask(() => callSettled(onSettled, error, null))
}
