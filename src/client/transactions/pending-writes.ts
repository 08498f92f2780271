// Tracks the calls made on one `tx`, the object through which an application writes in a transaction. The commit waits for all of them and
// fails if any has failed, so that neither a missing `await` nor a caught error lets part of a transaction commit.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { AbortOptions } from '../common/abort.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { showValue } from '../common/options.ts'
import type { ProducerRecord, Receipt } from '../common/records.ts'
import { DELAY_NAMES, hasDelayOptions, resolveWriteSignal, writeNames } from '../common/write-options.ts'
import { IN_RECORD } from '../producer/record-input.ts'
import { type Delayed, resolveSchedule, sendDelayed } from '../producer/timer-record.ts'

export class PendingWrites {
  readonly #onFailure: (() => void) | null
  #count = 0
  #failure: VltavaError | null = null
  #isClosed = false
  #wake: (() => void) | null = null

  constructor(onFailure: (() => void) | null = null) {
    this.#onFailure = onFailure
  }

  /** The first failure. */
  get failure(): VltavaError | null {
    return this.#failure
  }

  get isSettled(): boolean {
    return this.#count === 0 || this.#failure !== null
  }

  /** Throws unless a new call may start. */
  checkOpen(): void {
    if (this.#isClosed) {
      const detail =
        'This tx has ended: it works only until its callback or handler returns. Await the code that uses it.'
      const error = new VltavaError('INVALID_TXN_STATE', detail)
      // If the commit has not begun, it must not go ahead without this write.
      this.fail(error)
      throw error
    }
    this.throwIfFailed()
  }

  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure
  }

  /** Starts a call. Until `close`, its rejection does not count as unhandled, because the transaction reports it. */
  track<T>(start: () => Promise<T>): Promise<T> {
    let call: Promise<T>
    try {
      this.checkOpen()
      call = start()
    } catch (thrown) {
      call = Promise.reject(thrown)
      if (this.#isClosed) return call
    }
    this.begin()
    call.then(this.succeed, this.fail)
    return call
  }

  /** Counts a call that will end with `succeed` or `fail`. */
  begin(): void {
    this.#count++
  }

  readonly succeed = (): void => {
    if (--this.#count === 0) this.#wake?.()
  }

  readonly fail = (thrown: unknown): void => {
    if (this.#failure !== null) return
    this.#failure = toVltavaError(thrown)
    this.#onFailure?.()
    this.#wake?.()
  }

  /** Refuses new calls. */
  close(): void {
    this.#isClosed = true
  }

  /** Resolves when all calls have succeeded, or one has failed. Serves one waiter. */
  settled(): Promise<void> {
    return new Promise((resolve) => {
      if (this.isSettled) resolve()
      else this.#wake = resolve
    })
  }
}

/** What a typed topic needs of a `tx`. Call `write` and `writeAll` only inside `writes.track`; they may throw synchronously. */
export interface TransactionWriter {
  readonly writes: PendingWrites
  write(record: ProducerRecord): Promise<Receipt | undefined>
  writeAll(records: readonly ProducerRecord[]): Promise<Receipt[] | undefined>
}

/** Starts a call in what the application passed as the option `tx`. */
export function trackIn<T>(
  tx: unknown,
  call: string,
  start: (writer: TransactionWriter) => Promise<T>,
): Promise<T> {
  const writer = tx as TransactionWriter | null
  if (writer?.writes instanceof PendingWrites) return writer.writes.track(() => start(writer))
  const detail = `${call}: option "tx" must come from client.transaction() or an exactlyOnce handler, got ${showValue(tx)}.`
  return Promise.reject(new VltavaError('INVALID_ARGUMENT', detail))
}

const TRANSACTION_SEND_NAMES = writeNames(DELAY_NAMES, [
  IN_RECORD,
  [['signal', 'timeoutMs'], 'It is an option of client.transaction().'],
])

/** The method `send` of a `tx`. If the options delay the record, it writes a timer instead, and resolves to the timer's id. */
export function sendIn(
  writer: TransactionWriter,
  environment: ClientEnvironment,
  record: ProducerRecord,
  options: Delayed | undefined,
): Promise<unknown> {
  return writer.writes.track((): Promise<unknown> => {
    resolveWriteSignal(options as AbortOptions | undefined, 'tx.send', TRANSACTION_SEND_NAMES)
    if (!hasDelayOptions(options)) return writer.write(record)
    return sendDelayed(record, resolveSchedule(options, environment, 'send'), (timer) => writer.write(timer))
  })
}
