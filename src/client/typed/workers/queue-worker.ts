import { ASYNC_DISPOSE } from '../../../base/async/dispose.ts'
import { type AbortOptions, CallAbort, resolveSignal, type SharedAbortListeners } from '../../common/abort.ts'
import { isPlainObject, type Option, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import { RUN_OPTIONS } from '../../groups/run-options.ts'
import type { QueueConsumer, QueueWorkerHealth } from '../../queues/queue-consumer.ts'

const CLOSE_OPTIONS = {
  /** How long to wait for running handlers. It can also cut short an earlier `close()`. At most `'1h'`. Default: `shutdownTimeout`. */
  timeout: durationOption({ min: 0, max: '1h', fallback: null }),
} as const

/** The options of a queue worker's `close()`. */
export type QueueWorkerCloseOptions = OptionsInput<typeof CLOSE_OPTIONS>

/**
 * A running member of a queue, created by `topic.work()` or `client.work()`. It takes as many records as it can start, keeps them locked while its
 * handler runs, and acknowledges each by itself.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const emails = client.topic('emails', { value: json<{ to: string }>() })
 * await emails.create({ queue: true, ifNotExists: true })
 * const worker = emails.work('senders', ({ value }) => console.log(value.to), { concurrency: 50 })
 * process.once('SIGTERM', () => worker.close())
 * await worker.done
 * await client.close()
 * ```
 */
export class QueueWorker {
  /**
   * Resolves when the worker has closed. Rejects if it stops with an error that retrying cannot fix, such as a missing permission.
   * Failing handlers and outages do not stop it. Unless you await or catch this promise, the rejection is unhandled, which ends a
   * Node process.
   */
  readonly done: Promise<void>
  readonly #consumer: QueueConsumer
  readonly #abortListeners: SharedAbortListeners

  /** Internal; use `topic.work()`. */
  constructor(consumer: QueueConsumer, abortListeners: SharedAbortListeners) {
    this.#consumer = consumer
    this.#abortListeners = abortListeners
    this.done = consumer.closed.then((error) => {
      if (error !== null) throw error
    })
  }

  /** True as soon as the worker begins to stop. */
  get isClosed(): boolean {
    return this.#consumer.isClosing
  }

  /**
   * Resolves once the worker has joined its group and its start offsets are fixed. From then on, `from: 'end'` misses no record.
   * @throws VltavaError the error that stopped the worker, which `done` reports too; after `requestTimeoutMs`, the error that is
   * blocking it; CLOSED, ABORTED
   */
  async ready(options?: AbortOptions): Promise<void> {
    const abort = new CallAbort(this.#abortListeners, resolveSignal(options, 'ready'), 'ready')
    await abort.step(() => this.#consumer.ready())
  }

  /** The worker's status, for a health check. It sends no request, so it is cheap to call. */
  health(): QueueWorkerHealth {
    return this.#consumer.health()
  }

  /** The most handlers that this worker runs at once. */
  get concurrency(): number {
    return this.#consumer.concurrency
  }

  /**
   * Changes `concurrency`, from 1 to 10,000. After a decrease, running handlers are finished, and no other starts until fewer than
   * the new number run.
   * @throws VltavaError INVALID_ARGUMENT, CLOSED
   */
  setConcurrency(concurrency: number): void {
    const { allowed, check } = RUN_OPTIONS.concurrency
    const required: Option<number> = { allowed: `${allowed} (to take no jobs, call pause())`, check }
    resolveOptions({ concurrency: required }, { concurrency }, 'setConcurrency')
    this.#consumer.setConcurrency(concurrency)
  }

  /** Stops taking new records, and stays in the group. Running handlers are finished. Throws CLOSED. */
  pause(): void {
    this.#consumer.setPaused(true)
  }

  /** Takes records again after `pause`. Throws CLOSED. */
  resume(): void {
    this.#consumer.setPaused(false)
  }

  /**
   * Waits for running handlers and for the confirmation of their acknowledgements, then leaves the group. So a handler must not
   * await it. Records whose handler has not started or finished go back to the queue without losing an attempt.
   * @throws VltavaError only INVALID_ARGUMENT; `done` reports the worker's errors
   */
  async close(options?: QueueWorkerCloseOptions): Promise<void> {
    // An event emitter that calls this method passes arguments of its own.
    const given = isPlainObject(options) ? options : { timeout: Object(options).timeout }
    const { timeout } = resolveOptions(CLOSE_OPTIONS, given, 'close')
    await this.#consumer.close(timeout === null ? undefined : toMs(timeout))
  }

  /** Closes the worker at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }
}
