// Prepares the topics of a queue worker, and warns about those whose retention can delete unfinished jobs.
import { waitForQueuesCommand, waitsForQueues } from '../../../model/queues/queue-retention.ts'
import { startCall } from '../../admin/admin-call.ts'
import { fetchMetadata } from '../../cluster/call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { createFailureTopics, type FailureTopics } from './failure-topics.ts'

export async function prepareQueueTopics(
  context: ClientContext,
  topic: string,
  failureTopics: FailureTopics | null,
  signal: AbortSignal,
): Promise<void> {
  await createFailureTopics(context, failureTopics, { signal, isQueue: true })
  // A warning must neither delay nor stop the worker, which reports an outage itself.
  warnIfJobsCanExpire(context, failureTopics === null ? [topic] : [topic, failureTopics.retry], signal).catch(
    () => {},
  )
}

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
