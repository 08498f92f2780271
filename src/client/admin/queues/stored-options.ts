// Completes what a worker asks of its queue with what the queue has already. The coordinator keeps the options that a worker leaves out,
// but the worker must know the queue's dead-letter topics before it joins: only a topic that has one also has a retry topic to read.
import { toVltavaError } from '../../../model/errors.ts'
import type { QueueOptions, ResettableOption } from '../../../model/queues/queue-policy.ts'
import type { ClientContext } from '../../cluster/client-context.ts'
import { startCall } from '../admin-call.ts'
import { type DescribeQueueResponse, fetchQueue } from './queue-description.ts'

/**
 * A key in the options of `work()` for `vltava consume --queue`, whose handler never fails a job. Such a worker creates no topics, reads
 * only those that it names, and leaves the choice of a dead-letter topic to the queue's other workers.
 */
export const WITHOUT_POLICY = Symbol('without a policy')

export type StoredTopic = DescribeQueueResponse['topics'][number]

/** With the last two, the heartbeat is refused too, and its error names the remedy for a worker. */
const NO_QUEUE_CODES: readonly string[] = [
  'GROUP_ID_NOT_FOUND',
  'GROUP_AUTHORIZATION_FAILED',
  'INCONSISTENT_GROUP_PROTOCOL',
]

/** The topics that the queue has, by name. */
export async function fetchStoredTopics(
  context: ClientContext,
  group: string,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, StoredTopic>> {
  try {
    const { response } = await fetchQueue(startCall(context, { signal }, 'work'), group)
    return new Map(response.topics.map((stored) => [stored.topic, stored]))
  } catch (thrown) {
    if (NO_QUEUE_CODES.includes(toVltavaError(thrown).code)) return new Map()
    throw thrown
  }
}

/** The topic's dead-letter topic; false if its failed jobs are to be discarded, and undefined if nobody has decided that. */
export function storedDeadLetter(stored: StoredTopic | undefined): string | false | undefined {
  return stored?.policy.deadLetterTopic ?? (stored?.discardsFailedJobs ? false : undefined)
}

/** A coordinator of 0.6.0 stores every option that it gets. So those that are left out are sent with the values that are in effect. */
export function withEffectiveValues(
  options: QueueOptions,
  leftOut: readonly ResettableOption[],
  stored: StoredTopic | undefined,
): QueueOptions {
  if (stored === undefined) return options
  // The maximum in effect may be only the default, which must not shorten a backoff that the worker states.
  const backoffMaxMs = Math.max(stored.policy.backoffMaxMs, options.backoffMs ?? 0)
  const values = { ...stored.policy, backoffMaxMs, deadLetterTopic: options.deadLetterTopic }
  return { ...options, ...Object.fromEntries(leftOut.map((name) => [name, values[name]])) }
}
