// Assembles the queue worker of `topic.work()` and `client.work()`.
import { fetchStoredTopics, type StoredTopic } from '../../admin/queues/stored-options.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import type { LastAttemptGate } from '../../queues/last-attempt-gate.ts'
import { QueueConsumer } from '../../queues/queue-consumer.ts'
import type { QueueTerms } from '../../queues/queue-context.ts'
import { RecordDecoder } from '../codecs/record-decoder.ts'
import type { TopicFormat } from '../codecs/topic-codecs.ts'
import type { Tracing } from '../common/tracing.ts'
import { ResultWriter } from './job-result-writer.ts'
import { prepareQueueTopics } from './queue-topics.ts'
import { QueueWorker } from './queue-worker.ts'
import { toQueueCallbacks } from './queue-worker-handler.ts'
import { type QueueWorkerOptions, resolveQueueWorkerOptions } from './queue-worker-options.ts'
import { requireHandler } from './worker-handler.ts'

/** What a queue worker needs of its client. */
export interface QueueWorkerClient {
  readonly context: ClientContext
  readonly tracing: Tracing
  /** Creates the consumer unless the client is closing, and closes it with the client. */
  readonly addQueueConsumer: (create: () => QueueConsumer) => QueueConsumer
  /** Lets the client's workers take turns to run a job alone if it may have crashed its previous worker, and has one attempt left. */
  readonly lastAttemptGate: LastAttemptGate
}

/** @param formats the most urgent topic first */
export function startQueueWorker(
  client: QueueWorkerClient,
  formats: readonly TopicFormat[],
  {
    group,
    handler,
    options,
  }: { readonly group: string; readonly handler: unknown; readonly options: object },
): QueueWorker {
  const { context, tracing } = client
  const resolved = resolveQueueWorkerOptions(
    formats.map(({ topic }) => topic),
    group,
    options as QueueWorkerOptions<unknown, unknown, unknown>,
  )
  const { results, resultsByKey } = resolved
  const resultWriter =
    results &&
    new ResultWriter({ context, group, results, resultsByKey, stopWorker: (error) => consumer.fail(error) })
  const callbacks = toQueueCallbacks({
    context,
    handler: requireHandler(handler, 'work'),
    options: resolved,
    decoders: formats.map((format) => new RecordDecoder(format)),
    tracing,
    resultWriter,
    log: context.environment.log,
  })
  // `prepare` runs again after a forced recovery, and must then create the same topics that the worker has joined with.
  let stored: ReadonlyMap<string, StoredTopic> | undefined
  const prepare = async (signal: AbortSignal): Promise<QueueTerms> => {
    if (resultWriter !== null) await resultWriter.checkTopic(signal)
    stored ??= await fetchStoredTopics(context, group, signal)
    const { sources, ...terms } = resolved.plan(stored)
    for (const { topic, failureTopics } of sources)
      await prepareQueueTopics(context, topic, failureTopics, signal)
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
          // An erasure marker is a tombstone. If no topic passes tombstones to the handler, the leaders need not deliver the markers.
          skipsErasures: formats.every(({ tombstones }) => !tombstones),
          resultsOutage: () => resultWriter?.outage ?? null,
        },
        client.lastAttemptGate,
      ),
  )
  return new QueueWorker(consumer, context.abortListeners)
}
