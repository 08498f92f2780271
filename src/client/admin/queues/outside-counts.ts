// For `queues.describe`: counts the records of a queue that are outside its topics, which are its dead letters and its timers. Their topics
// have ACLs and leaders of their own. So if a count fails, it is reported as unknown, and the rest of the description is still returned.
import { VltavaError } from '../../../model/errors.ts'
import type { Call } from '../../cluster/call.ts'
import { attemptWithin } from '../admin-call.ts'
import { countPendingTimers } from '../timers/timer-queries.ts'
import { type CountsByTopic, type DescribeQueueResponse, retrySources } from './queue-description.ts'

/** Limits each count, so that the caller gets a description in good time even if a dead-letter or timer partition has no leader. */
const COUNT_TIMEOUT_MS = 5_000

export interface PendingLettersQuery {
  readonly deadLetterTopic: string
  readonly group: string
  readonly topics: readonly string[]
  readonly signal: AbortSignal
}

/** Counts a group's pending letters by source topic. The client supplies it, because dead letters are built on the admin. */
export type CountPendingLetters = (query: PendingLettersQuery) => Promise<CountsByTopic>

export interface OutsideCounts {
  readonly counts: CountsByTopic
  readonly warnings: readonly string[]
}

export const NOT_COUNTED: OutsideCounts = { counts: new Map(), warnings: [] }

export async function countDeadLetters(
  call: Call,
  queue: { readonly name: string; readonly response: DescribeQueueResponse },
  count: CountPendingLetters,
): Promise<OutsideCounts> {
  const retryTopics = retrySources(queue.name, queue.response)
  const sources = new Map<string, string[]>()
  for (const { topic, policy } of queue.response.topics)
    if (policy.deadLetterTopic !== null && !retryTopics.has(topic))
      sources.set(policy.deadLetterTopic, [...(sources.get(policy.deadLetterTopic) ?? []), topic])
  const parts = await Promise.all(
    [...sources].map(([deadLetterTopic, topics]) =>
      countOrWarn(call, `The dead letters in "${deadLetterTopic}"`, (_part, signal) =>
        count({ deadLetterTopic, group: queue.name, topics, signal }),
      ),
    ),
  )
  return {
    counts: new Map(parts.flatMap(({ counts }) => [...counts])),
    warnings: parts.flatMap(({ warnings }) => warnings),
  }
}

export function countDelayed(call: Call, { topics }: DescribeQueueResponse): Promise<OutsideCounts> {
  return countOrWarn(call, 'The timers', async (part) => {
    const timers = await countPendingTimers(part)
    const pending = new Map(timers.map((one) => [one.topic, one.pending]))
    return new Map(topics.map(({ topic }) => [topic, pending.get(topic) ?? 0]))
  })
}

async function countOrWarn(
  call: Call,
  subject: string,
  count: (part: Call, signal: AbortSignal) => Promise<CountsByTopic>,
): Promise<OutsideCounts> {
  const timeoutMs = Math.min(COUNT_TIMEOUT_MS, call.remainingMs)
  const counts = await attemptWithin(call, timeoutMs, count)
  return counts instanceof VltavaError
    ? { counts: new Map(), warnings: [`${subject} were not counted. ${counts.message}`] }
    : { counts, warnings: [] }
}
