// Hands the records of a typed topic to a producer in the order of the calls, even if a codec is async or the buffer is full.
import { deferred } from '../../base/async/deferred.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { type AbortOptions, abortedError, CallAbort, resolveSignal } from '../common/abort.ts'
import { requireObject, showValue } from '../common/options.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import type { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import type { Producer } from '../producer/producer.ts'
import { trackIn } from '../transactions/pending-writes.ts'
import { BulkDelivery } from './bulk-delivery.ts'
import { isPromiseLike, type MaybeAsync, mayBeUnawaited } from './maybe-async.ts'
import { encodeRecord, type OutgoingRecord, type RecordOptions } from './record-encoder.ts'
import type { TopicFormat } from './topic-codecs.ts'
import type { Tracing } from './tracing.ts'

export interface TopicSenderOptions {
  readonly format: TopicFormat
  /** Creates the producer on first use. Throws CLOSED. */
  readonly producer: () => Producer
  readonly abortListeners: SharedAbortListeners
  readonly tracing: Tracing
}

export class TopicSender {
  readonly #options: TopicSenderOptions
  /** Resolves when the latest call that had to wait has passed its records to the producer; null if no call is waiting. */
  #lastWaitingCall: Promise<void> | null = null

  constructor(options: TopicSenderOptions) {
    this.#options = options
  }

  /** Not async, because a second promise for each record would cost a tenth of the throughput. */
  send(value: unknown, options: RecordOptions<unknown> & AbortOptions): Promise<Receipt> {
    const { format, tracing } = this.#options
    try {
      const record = encodeRecord(format, value, options, null)
      const span = tracing.startSend(format.topic, null)
      if (span === null && this.#lastWaitingCall === null && !isPromiseLike(record))
        return this.#options.producer().send(record, options)
      const sending = this.#sendInOrder(record, options, span?.inject)
      return span === null ? sending : span.endAfter(sending)
    } catch (thrown) {
      return Promise.reject(toVltavaError(thrown))
    }
  }

  async sendAll(
    given: Iterable<OutgoingRecord<unknown, unknown>>,
    options: AbortOptions,
  ): Promise<Receipt[]> {
    const { format, tracing } = this.#options
    const signal = resolveSignal(options, 'sendAll')
    const { records, count } = this.#encodeAll(given)
    const span = tracing.startSend(format.topic, count)
    const abort = new CallAbort(this.#options.abortListeners, signal, 'sendAll')
    const delivery = new BulkDelivery(abort)
    const sending = abort
      .step(() =>
        this.#inOrder(records, (encoded) =>
          delivery.enqueue(this.#options.producer(), span === null ? encoded : encoded.map(span.inject)),
        ).then(() => delivery.receipts()),
      )
      .catch((thrown: unknown) => {
        if (signal?.aborted !== true || !delivery.hasStarted) throw thrown
        throw abortedError(signal, { call: 'sendAll', possibleEffect: 'some of the records may be stored' })
      })
    return await (span === null ? sending : span.endAfter(sending))
  }

  /** Encodes inside `track`, so that the commit waits for an async codec, and an invalid value fails the transaction. */
  sendInTransaction(
    tx: unknown,
    value: unknown,
    options: RecordOptions<unknown> & AbortOptions,
  ): Promise<Receipt | undefined> {
    const { format, tracing } = this.#options
    return trackIn(tx, 'send', (writer) => {
      const record = encodeRecord(format, value, options, null)
      const signal = resolveSignal(options, 'send')
      const span = tracing.startSend(format.topic, null)
      const sending = this.#writeInOrder(record, { signal, call: 'send' }, (encoded) =>
        writer.write(span?.inject(encoded) ?? encoded),
      )
      return span === null ? sending : span.endAfter(sending)
    })
  }

  sendAllInTransaction(
    tx: unknown,
    given: Iterable<OutgoingRecord<unknown, unknown>>,
    options: AbortOptions,
  ): Promise<Receipt[] | undefined> {
    const { format, tracing } = this.#options
    return trackIn(tx, 'sendAll', (writer) => {
      const { records, count } = this.#encodeAll(given)
      const signal = resolveSignal(options, 'sendAll')
      const span = tracing.startSend(format.topic, count)
      const sending = this.#writeInOrder(records, { signal, call: 'sendAll' }, (encoded) =>
        writer.writeAll(span === null ? encoded : encoded.map(span.inject)),
      )
      return span === null ? sending : span.endAfter(sending)
    })
  }

  async #writeInOrder<T, Result>(
    encoding: MaybeAsync<T>,
    { signal, call }: { readonly signal: AbortSignal | null; readonly call: string },
    write: (encoded: T) => Promise<Result>,
  ): Promise<Result> {
    if (signal === null && this.#lastWaitingCall === null && !isPromiseLike(encoding))
      return await write(encoding)
    return await new CallAbort(this.#options.abortListeners, signal, call).step(async () => {
      let writing: Promise<Result> | undefined
      await this.#inOrder(encoding, (encoded) => {
        writing = mayBeUnawaited(write(encoded))
      })
      return await writing!
    })
  }

  #encodeAll(given: Iterable<OutgoingRecord<unknown, unknown>>): {
    readonly records: MaybeAsync<ProducerRecord[]>
    readonly count: number
  } {
    const { format } = this.#options
    if (typeof given !== 'object' || !(Symbol.iterator in Object(given)))
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `sendAll: needs a list of { value, key }, got ${showValue(given)}.`,
      )
    const encodings = Array.from(given, (one, index) =>
      encodeRecord(format, requireObject(one, 'sendAll: a record').value, one, index),
    )
    const records = encodings.some(isPromiseLike)
      ? mayBeUnawaited(Promise.all(encodings.map((one) => Promise.resolve(one))))
      : (encodings as ProducerRecord[])
    return { records, count: encodings.length }
  }

  async #sendInOrder(
    record: MaybeAsync<ProducerRecord>,
    options: AbortOptions,
    inject: ((record: ProducerRecord) => ProducerRecord) | undefined,
  ): Promise<Receipt> {
    const abort = new CallAbort(this.#options.abortListeners, resolveSignal(options, 'send'), 'send')
    let sending: Promise<Receipt> | undefined
    const submit = (encoded: ProducerRecord): void => {
      abort.throwIfAborted()
      sending = mayBeUnawaited(this.#options.producer().send(inject?.(encoded) ?? encoded, options))
    }
    await abort
      .step(() => this.#inOrder(record, submit))
      .catch((thrown: unknown) => {
        // Once the producer has the record, only it knows whether an abort is definite.
        if (sending === undefined) throw thrown
      })
    return await sending!
  }

  /** Calls `submit` once the input is encoded and the earlier calls have submitted theirs; synchronously if possible. */
  async #inOrder<T>(encoding: MaybeAsync<T>, submit: (encoded: T) => Promise<void> | void): Promise<void> {
    const earlier = this.#lastWaitingCall
    const { promise, resolve } = deferred<void>()
    this.#lastWaitingCall = promise
    try {
      if (earlier !== null) await earlier
      const submitting = submit(isPromiseLike(encoding) ? await encoding : encoding)
      if (submitting !== undefined) await submitting
    } finally {
      if (this.#lastWaitingCall === promise) this.#lastWaitingCall = null
      resolve()
    }
  }
}
