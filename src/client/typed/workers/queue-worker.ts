// The queue worker of `topic.work()` and `client.work()`. It prepares the queue's topics, and runs a QueueConsumer with the typed handler.

import { ASYNC_DISPOSE } from '../../../base/async/dispose.ts'
import { waitForQueuesCommand, waitsForQueues } from '../../../model/queues/queue-policy.ts'
import { startCall } from '../../admin/admin-call.ts'
import { fetchStoredTopics, type StoredTopic } from '../../admin/queues/stored-options.ts'
import { fetchMetadata } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { type AbortOptions, CallAbort, resolveSignal, type SharedAbortListeners } from '../../common/abort.ts'
import { isPlainObject, type Option, type OptionsInput, resolveOptions } from '../../common/options.ts'
import { durationOption, toMs } from '../../common/unit-options.ts'
import { RUN_OPTIONS } from '../../groups/run-options.ts'
import { QueueConsumer, type QueueWorkerHealth } from '../../queues/queue-consumer.ts'
import type { QueueTerms } from '../../queues/queue-context.ts'
import { RecordDecoder } from '../codecs/record-decoder.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import type { TopicClient } from '../common/topic-client.ts'
import { createFailureTopics } from './failure-topics.ts'
import { ResultWriter } from './job-result-writer.ts'
import { toQueueCallbacks } from './queue-worker-handler.ts'
import { type QueueWorkerOptions, resolveQueueWorkerOptions } from './queue-worker-options.ts'
import { requireHandler } from './worker-handler.ts'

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

/**
 * Builds the consumer of a worker, which first runs `prepare`, and then joins the queue `group`.
 * @param formats the name and the codecs of each topic, the most urgent topic first
 */
export function startQueueWorker(
  client: TopicClient,
  formats: readonly TopicFormat[],
  group: string,
  handler: unknown,
  options: object,
): QueueWorker {
  const { context } = client
  const resolved = resolveQueueWorkerOptions(
    formats.map(({ topic }) => topic),
    group,
    options as QueueWorkerOptions<unknown, unknown, unknown>,
  )
  // With the option `results`, a ResultWriter stores the progress and the return value of each handler call in a results topic. An error
  // that would keep every job from storing its result stops the worker.
  const resultWriter =
    resolved.results && new ResultWriter(context, resolved, (error) => consumer.fail(error))
  const callbacks = toQueueCallbacks(
    formats.map((format) => ({ client, options: resolved, decoder: new RecordDecoder(format) })),
    requireHandler(handler, 'work'),
    resultWriter,
  )
  // The topics that the queue already reads, each with the settings that the queue has stored for it, such as its dead-letter topic.
  let stored: ReadonlyMap<string, StoredTopic> | undefined
  // Creates the topics that the worker needs. It runs again after an operator's *forced recovery*, which rebuilds the cluster from one
  // surviving node, and so may lose those topics.
  const prepare = async (signal: AbortSignal): Promise<QueueTerms> => {
    if (resultWriter !== null) await resultWriter.checkTopic(signal)
    // Fetch this only once, so that a later run creates the same topics that the worker has joined with.
    stored ??= await fetchStoredTopics(context, group, signal)
    // `plan` merges the worker's options with the stored settings. `terms` are the subscriptions and options that the worker joins with.
    const { sources, ...terms } = resolved.plan(stored)
    // `sources` has an entry for each topic of the worker. Its `failureTopics` are the dead-letter topic, for jobs that have failed for
    // good, and the retry topic, to which those can be sent back. They are null if such jobs are discarded.
    for (const { topic, failureTopics } of sources) {
      await createFailureTopics(context, failureTopics, { signal, isQueue: true })
      // A warning must neither delay nor stop the worker, which reports an outage itself.
      warnIfJobsCanExpire(
        context,
        failureTopics === null ? [topic] : [topic, failureTopics.retry],
        signal,
      ).catch(() => {})
    }
    return terms
  }
  const consumer: QueueConsumer = client.addQueueConsumer(
    () =>
      new QueueConsumer(
        context,
        {
          ...resolved.consumer,
          ...callbacks,
          prepare,
          // A tombstone is a record without a value. An *erasure marker* is a special tombstone, which also removes the earlier records of
          // its key. The handler gets neither unless its topic has `tombstones`, so if no topic has, the leaders need not deliver markers.
          skipsErasures: formats.every(({ tombstones }) => !tombstones),
          resultsOutage: () => resultWriter?.outage ?? null,
        },
        // All workers of the client share this gate. A job that may have crashed a process runs its last attempt alone, as far as
        // possible, so that another crash does not use up the last attempts of other jobs.
        client.lastAttemptGate,
      ),
  )
  return new QueueWorker(consumer, context.abortListeners)
}

/** Warns of a topic whose retention or compaction can delete unfinished jobs. */
async function warnIfJobsCanExpire(
  context: ClientContext,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { topics } = await fetchMetadata(startCall(context, { signal }, 'work'), names)
  for (const { name: topic, error, configs: entries, expiresRecords } of topics) {
    const configs = new Map(entries.map(({ name, value }) => [name, value]))
    if (error !== null || waitsForQueues(configs)) continue
    const isCompacted = configs.get('cleanup.policy')?.includes('compact')
    if (expiresRecords === false && !isCompacted) continue
    const detail = isCompacted
      ? 'Compaction of this topic deletes unfinished jobs. To keep them, use a topic that was created with { queue: true }.'
      : `The retention of this topic does not wait for unfinished jobs. Create such topics with { queue: true }, or run: ${waitForQueuesCommand(topic)}`
    context.warnings.warn('jobs-can-expire', topic, detail)
    // Warn of one topic only: the retry topic matters only once the worker's own topic is safe.
    return
  }
}
