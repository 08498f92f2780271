// Sends the records of one `sendAll` call. A `Bulk` collects and encodes them. A `BulkDelivery` sends a list as fast as the producer's
// buffer takes it, and reports it as one outcome. A `StreamDelivery` sends an async iterable in parts, each as a list.
//
// An error is *definite* if the operation certainly had no effect. `CallAbort.step` runs a wait, and rejects as soon as the call's signal
// aborts; the work that it waited for goes on.
import { deferred, isPromiseLike, type MaybeAsync } from '../../../base/async/promises.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { CallAbort } from '../../common/abort.ts'
import type { OnSettled, ProducerRecord, Receipt } from '../../common/records.ts'
import { type JobRetryOptions, withRetryHeader } from '../../queues/job-retry.ts'
import { type OutgoingRecord, RECORD_OPTION_NAMES } from '../codecs/record-encoder.ts'

type Given = OutgoingRecord<unknown, unknown>

/** The records of one `sendAll` call. They all go the same way: to a producer, to a transaction or, if they have ids, as appends. */
export interface Bulk<Result> {
  /** Checks and encodes the call's next record. */
  add(record: Given): MaybeAsync<ProducerRecord>
  /** Sends the records that were added. Of a stream, it sends the next part, whose records are all encoded. */
  send(part?: StreamPart): Promise<Result>
}

export interface StreamPart {
  readonly firstIndex: number
  readonly count: number
}

/** The fields of a record. They are copied by name, because a spread misses those that a class defines as getters. */
const FIELDS = ['value', 'id', 'unique', ...RECORD_OPTION_NAMES] as const

/**
 * Applies the option `retry` of the call to the records that have none.
 * @throws VltavaError INVALID_ARGUMENT for an invalid `retry`, even if every record has its own
 */
export function withDefaultRetry<Result>(
  bulk: Bulk<Result>,
  retry: JobRetryOptions | undefined,
): Bulk<Result> {
  if (retry === undefined) return bulk
  // This call only validates the option.
  withRetryHeader([], retry, 'sendAll')
  return { ...bulk, add: (record) => bulk.add(addRetry(record, retry)) }
}

function addRetry(record: Given, retry: JobRetryOptions): Given {
  if (typeof record !== 'object' || (record as unknown) === null || record.retry !== undefined) return record
  const fields = FIELDS.filter((name) => name in record).map((name) => [name, Reflect.get(record, name)])
  return { ...record, ...Object.fromEntries(fields), retry }
}

/** The part of a producer that takes records with backpressure. */
interface Sink<T> {
  /** Returns false if the buffer has no room for the record. Try again after `writable` has resolved. */
  enqueue(record: T, onSettled: OnSettled): boolean
  writable(): Promise<void>
}

export class BulkDelivery {
  readonly #abort: CallAbort
  readonly #streamIndex: number | undefined
  readonly #allSettled = deferred<void>()
  #receipts: Receipt[] = []
  #acceptedCount = 0
  #acknowledgedCount = 0
  /** The accepted records without an outcome, plus one until the last record is accepted. */
  #unsettledCount = 1
  #firstFailure: { readonly index: number; readonly error: VltavaError } | null = null
  #hasIndefiniteFailure = false

  /** @param streamIndex for a part of a stream, the number of records before it */
  constructor(abort: CallAbort, streamIndex?: number) {
    this.#abort = abort
    this.#streamIndex = streamIndex
  }

  get hasStarted(): boolean {
    return this.#acceptedCount > 0
  }

  /** Resolves when the producer has accepted every record. It stops early once a record has failed or the signal has aborted. */
  async enqueue<T>(producer: Sink<T>, records: readonly T[]): Promise<void> {
    this.#abort.throwIfAborted()
    this.#receipts = new Array<Receipt>(records.length)
    try {
      while (this.#acceptedCount < records.length && this.#firstFailure === null) {
        const index = this.#acceptedCount
        if (producer.enqueue(records[index]!, (error, receipt) => this.#settle(index, error, receipt))) {
          this.#acceptedCount++
          this.#unsettledCount++
        } else await this.#abort.step(() => producer.writable())
      }
    } catch (thrown) {
      this.#fail(this.#acceptedCount, toVltavaError(thrown))
    }
    this.#countDown()
  }

  /** Waits for every accepted record, so that none is still in flight when the caller sees an error. */
  async receipts(): Promise<Receipt[]> {
    await this.#allSettled.promise
    if (this.#firstFailure === null) return this.#receipts
    const { index, error } = this.#firstFailure
    const firstFailed = index + (this.#streamIndex ?? 0)
    const outcome =
      this.#streamIndex === undefined
        ? `${this.#acknowledgedCount} of ${this.#receipts.length} records were acknowledged`
        : `the first ${firstFailed} records were acknowledged, and later ones may be`
    const detail = `sendAll: ${outcome}. The first that failed is at index ${firstFailed}: ${error.message}`
    const definite = this.#acknowledgedCount === 0 && !this.#hasIndefiniteFailure
    throw new VltavaError(error.code, detail, { cause: error, definite, retriable: error.retriable })
  }

  #settle(index: number, error: VltavaError | null, receipt: Receipt | null): void {
    if (error === null) {
      this.#receipts[index] = receipt!
      this.#acknowledgedCount++
    } else this.#fail(index, error)
    this.#countDown()
  }

  #fail(index: number, error: VltavaError): void {
    this.#hasIndefiniteFailure ||= !error.definite
    if (this.#firstFailure === null || index < this.#firstFailure.index) this.#firstFailure = { index, error }
  }

  #countDown(): void {
    if (--this.#unsettledCount === 0) this.#allSettled.resolve()
  }
}

const PART_MAX_BYTES = 1024 * 1024
const IN_FLIGHT_MAX_BYTES = 16 * 1024 * 1024
/** What a record costs in memory beyond its bytes, at most. */
const RECORD_OVERHEAD_BYTES = 512

/** Reads on only while few records are in flight, so the memory does not depend on the length of the stream. */
export class StreamDelivery {
  readonly #abort: CallAbort
  readonly #clock: Clock
  readonly #bulkFor: (first: Given) => Bulk<unknown>
  #bulk: Bulk<unknown> | undefined
  #sentCount = 0
  #partCount = 0
  #partBytes = 0
  /** Sends a part that is not full as soon as the stream has to wait for more. */
  #partTimer: Timer | undefined
  /** The parts in flight and the failed ones, oldest first. `failure` resolves to null if the part is acknowledged. */
  readonly #inFlight: { readonly bytes: number; readonly failure: Promise<VltavaError | null> }[] = []
  #inFlightBytes = 0
  readonly #failed = deferred<void>()
  #isEnded = false

  constructor(abort: CallAbort, clock: Clock, bulkFor: (first: Given) => Bulk<unknown>) {
    this.#abort = abort
    this.#clock = clock
    this.#bulkFor = bulkFor
  }

  /** Resolves to the number of records. Whatever ends the call, it first waits for the outcomes of the records that it has read. */
  async send(stream: AsyncIterable<Given> & { destroy?: () => void }): Promise<number> {
    let readError: { readonly thrown: unknown } | undefined
    try {
      await this.#abort.step(() => Promise.race([this.#read(stream), this.#failed.promise]))
    } catch (thrown) {
      readError = { thrown }
    }
    this.#sendPart()
    this.#isEnded = true
    const failures = await Promise.all(this.#inFlight.map(({ failure }) => failure))
    const failure = failures.find((one) => one !== null)
    if (failure === undefined && readError === undefined) return this.#sentCount
    // A Node stream that waits for data does not notice that its iterator was left.
    stream.destroy?.()
    const error = failure ?? readError!.thrown
    if (!(error instanceof VltavaError) || this.#sentCount === 0) throw error
    const stored =
      failure === undefined ? ` The ${this.#sentCount} records before that were acknowledged.` : ''
    throw new VltavaError(error.code, error.message + stored, {
      cause: error,
      definite: false,
      retriable: error.retriable,
    })
  }

  async #read(stream: AsyncIterable<Given>): Promise<void> {
    for await (const record of stream) {
      if (this.#isEnded) return
      if (typeof record === 'string' || ArrayBuffer.isView(record))
        throw new VltavaError(
          'INVALID_ARGUMENT',
          'sendAll: needs a stream of { value, key }, but this one has text or bytes. Split it into records, and map each to such an object.',
        )
      this.#bulk ??= this.#bulkFor(record)
      const encoding = this.#bulk.add(record)
      const { key, value, headers = [] } = isPromiseLike(encoding) ? await encoding : encoding
      this.#partCount++
      this.#partBytes += RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
      for (const header of headers) this.#partBytes += header.key.length + (header.value?.length ?? 0)
      if (this.#partBytes >= PART_MAX_BYTES) this.#sendPart()
      else this.#partTimer ??= this.#clock.setTimer(0, () => this.#sendPart())
      while (this.#inFlightBytes >= IN_FLIGHT_MAX_BYTES && !this.#isEnded) await this.#inFlight[0]!.failure
    }
  }

  #sendPart(): void {
    this.#partTimer?.cancel()
    this.#partTimer = undefined
    const [count, bytes] = [this.#partCount, this.#partBytes]
    if (count === 0 || this.#isEnded) return
    const failure = this.#bulk!.send({ firstIndex: this.#sentCount, count }).then(
      () => {
        this.#inFlight.splice(this.#inFlight.indexOf(part), 1)
        this.#inFlightBytes -= bytes
        return null
      },
      (thrown: unknown) => {
        this.#isEnded = true
        this.#failed.resolve()
        return toVltavaError(thrown)
      },
    )
    const part = { bytes, failure }
    this.#inFlight.push(part)
    this.#inFlightBytes += bytes
    this.#sentCount += count
    this.#partCount = 0
    this.#partBytes = 0
  }
}
