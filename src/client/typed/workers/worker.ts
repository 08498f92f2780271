// The worker of `topic.consume()` and `topic.consumeBatches()`. It creates its dead-letter and retry topics, and then runs a GroupConsumer
// with the typed handler.
//
// A record takes this way. The paths are in src/client/.
// 1. consumer/fetcher.ts fetches its batch into the buffer, and wakes the loop of groups/handler-scheduler.ts.
// 2. The scheduler pulls: with a free slot, it asks groups/handler-task-queue.ts for the next task. The queue takes the record from
//    groups/assignment.ts, which has consumer/record-delivery.ts read it from the buffer, and notes it as unfinished.
// 3. The scheduler starts an attempt, for which worker-handler.ts or batch-handler.ts in this folder decodes it and calls the handler.
// 4. The scheduler retries a failed attempt. After a success, groups/offset-committer.ts commits the offset.
import { ASYNC_DISPOSE } from '../../../base/async/dispose.ts'
import { type AbortOptions, CallAbort, resolveSignal, type SharedAbortListeners } from '../../common/abort.ts'
import { refuseOptions } from '../../common/options.ts'
import { GroupConsumer } from '../../groups/group-consumer.ts'
import type { GroupConsumerHealth } from '../../groups/group-health.ts'
import type { RecordHandler, RunOptions } from '../../groups/run-options.ts'
import { RecordDecoder } from '../codecs/record-decoder.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import type { TopicClient } from '../common/topic-client.ts'
import { createBatchDeliver } from './batch-handler.ts'
import { createFailureTopics } from './failure-topics.ts'
import { createDeliver, toRecordHandler } from './worker-handler.ts'
import type { ResolvedWorkerOptions } from './worker-options.ts'

/**
 * A running member of a consumer group, created by `topic.consume()` or `topic.consumeBatches()`. It passes each record to its
 * handler at least once, and commits the offsets of processed records.
 * @example
 * ```ts
 * import { createClient, json } from 'vltava/client'
 *
 * const client = createClient({ bootstrap: '127.0.0.1:7101' })
 * const orders = client.topic('orders', { value: json<{ id: string }>() })
 * const worker = orders.consume('billing', ({ value }) => console.log(value.id), { deadLetter: true })
 * process.once('SIGTERM', () => worker.close())
 * await worker.done
 * await client.close()
 * ```
 */
export class Worker {
  /**
   * Resolves when the worker has closed. Rejects if it stops with an error, such as HANDLER_FAILED after a record's last attempt
   * without `deadLetter`. The worker has left its group by then. Unless you await or catch this promise, the rejection is
   * unhandled, which ends a Node process.
   */
  readonly done: Promise<void>
  readonly #consumer: GroupConsumer
  readonly #abortListeners: SharedAbortListeners
  readonly #topicsCreated: Promise<void>
  /** The latest attempt to create the worker's topics. `ready` reports its failure, while the worker tries again. */
  #creationAttempt: Promise<void> = Promise.resolve()
  /** Like `done`, but for internal use: waiting on `done` itself would mark its rejection as handled. */
  readonly #stopped: Promise<void>

  /** Internal; use `topic.consume()`. */
  constructor(
    client: TopicClient,
    format: TopicFormat,
    options: ResolvedWorkerOptions,
    handler: (...args: unknown[]) => unknown,
  ) {
    const { requestTimeoutMs, waitForTopics, batchLimits } = options.consumer
    const worker = { client, options, decoder: new RecordDecoder(format) }
    const deliver =
      batchLimits === null ? createDeliver(worker, handler) : createBatchDeliver(worker, handler)
    const closed = new AbortController()
    this.#abortListeners = client.context.abortListeners
    this.#consumer = client.createGroupConsumer(options.consumer, () => closed.abort())
    this.#topicsCreated = GroupConsumer.prepare(
      this.#consumer,
      (signal) => {
        this.#creationAttempt = createFailureTopics(client.context, options.failureTopics, {
          signal,
          requestTimeoutMs,
          waitForTopics,
        })
        return this.#creationAttempt
      },
      closed.signal,
    )
    this.#stopped = this.#run(toRecordHandler(worker, deliver), options.run)
    this.done = this.#stopped.then(() => {})
  }

  /** True as soon as the worker begins to stop. */
  get isClosed(): boolean {
    return this.#consumer.isClosed
  }

  /**
   * Resolves once the worker has joined its group and its start offsets are fixed. From then on, `from: 'end'` misses no record.
   * @throws VltavaError the error that stopped the worker, which `done` reports too; after `requestTimeoutMs`, the error of an
   * outage that the worker is still waiting out; CLOSED, ABORTED
   */
  async ready(options?: AbortOptions): Promise<void> {
    const abort = new CallAbort(this.#abortListeners, resolveSignal(options, 'ready'), 'ready')
    await abort.step(() =>
      Promise.race([
        this.#topicsCreated,
        this.#creationAttempt.catch((thrown: unknown) => {
          if (!this.isClosed) throw thrown
        }),
      ]),
    )
    await this.#consumer.ready(options)
  }

  /** The worker's status, for a health check. It sends no request, so it is cheap to call. */
  health(): GroupConsumerHealth {
    return this.#consumer.health()
  }

  /** Stops taking new records, and stays in the group. Records that were already taken are finished. Throws CLOSED. */
  pause(): void {
    this.#consumer.pause()
  }

  /** Takes records again after `pause`. Throws CLOSED. */
  resume(): void {
    this.#consumer.resume()
  }

  /**
   * Waits for running handlers, commits and leaves the group, so a handler must not await it. Never rejects: `done` reports errors.
   */
  close(): Promise<void>
  async close(extra?: unknown): Promise<void> {
    refuseOptions(extra, 'close', 'Give shutdownTimeout to consume().')
    await this.#consumer.close()
    await this.#stopped.catch(() => {})
  }

  /** Closes the worker at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.close()
  }

  async #run(handler: RecordHandler, runOptions: RunOptions): Promise<void> {
    try {
      await this.#topicsCreated
      await this.#consumer.run(handler, runOptions)
    } finally {
      await this.#consumer.close()
    }
  }
}
