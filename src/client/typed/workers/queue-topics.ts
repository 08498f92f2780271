// Prepares the topics of a queue worker, and warns about those whose retention can delete unfinished jobs.

import { hasKeyIndex } from '../../../model/keys.ts'
import { waitForQueuesCommand, waitsForQueues } from '../../../model/queues/queue-retention.ts'
import { startCall } from '../../admin/admin-call.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { fetchMetadata } from '../../cluster/routes.ts'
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
    // No job is at risk, and as a queue the topic would take the default retention, and lose its state.
    if (hasKeyIndex(configs) && expiresRecords === false && !isCompacted) return
    const detail = isCompacted
      ? 'Compaction of this topic deletes unfinished jobs. To keep them, use a topic that was created with { queue: true }.'
      : `The retention of this topic does not wait for unfinished jobs. Create such topics with { queue: true }, or run: ${waitForQueuesCommand(topic)}`
    context.warnings.warn('jobs-can-expire', topic, detail)
    // The retry topic matters only once its source is safe.
    return
  }
}
