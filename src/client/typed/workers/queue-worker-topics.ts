// Turns the topics of a queue worker into its subscriptions. Each has the dead-letter and retry topics that it would have alone.
import { VltavaError } from '../../../model/errors.ts'
import { SHARE_PRIORITIES_MAX } from '../../../model/limits.ts'
import type { QueueStart } from '../../../model/queues/queue-policy.ts'
import type { QueueSubscription } from '../../queues/queue-context.ts'
import type { FailureTopics } from './failure-topics.ts'

export interface QueueSource {
  readonly topic: string
  readonly failureTopics: FailureTopics | null
}

/** @param sources the most urgent first. The group's options name the dead-letter topic of the first. */
export function toSubscriptions(
  sources: readonly QueueSource[],
  from: QueueStart | null,
): readonly QueueSubscription[] {
  if (sources.length === 0 || sources.length > SHARE_PRIORITIES_MAX)
    throw invalid(`needs 1 to ${SHARE_PRIORITIES_MAX} topics, got ${sources.length}.`)
  const subscriptions = sources.flatMap(({ topic, failureTopics }, priority): QueueSubscription[] => {
    if (failureTopics === null)
      return [{ topic, from, priority, deadLetterTopic: sources[0]!.failureTopics === null ? undefined : '' }]
    const { deadLetter, retry } = failureTopics
    // A subscription names its dead-letter topic only if that differs from the group's. The retry topic, which brings replayed dead letters
    // back, has the priority of its source, and starts at its beginning so that no replay is skipped.
    const deadLetterTopic = deadLetter === sources[0]!.failureTopics?.deadLetter ? undefined : deadLetter
    return [
      { topic, from, priority, deadLetterTopic },
      { topic: retry, from: { type: 'beginning' }, priority, deadLetterTopic },
    ]
  })
  const names = subscriptions.map(({ topic }) => topic)
  for (const [index, name] of names.entries()) {
    if (names.indexOf(name) < index)
      throw invalid(`the worker would read "${name}" twice. List each topic once, and no retry topic.`)
    if (sources.some(({ failureTopics }) => failureTopics?.deadLetter === name))
      throw invalid(
        `the worker reads "${name}", so it would get its own dead letters. Give deadLetter another name.`,
      )
  }
  return subscriptions
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', `work: ${detail}`)
}
