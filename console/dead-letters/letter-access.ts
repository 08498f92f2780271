// The permissions that listing and replaying dead letters need. Checking them first hides the actions that would be refused, and keeps
// denied requests out of the audit log.
import type { Admin, DeadLetterInfo } from '../../src/client/browser.ts'
import {
  retryTopicName,
  sourceProgressGroup,
  topicProgressGroup,
} from '../../src/model/queues/dead-letter-format.ts'
import { fetchAccess, type Requirement } from '../app/access.ts'

/** The retry topic of the group that failed, or the source topic. */
export type Destination = 'group' | 'source'
export type LetterSource = Pick<DeadLetterInfo, 'topic' | 'group'>

/** Listing also reads the group that keeps the progress of replays. */
export function neededToList(deadLetterTopic: string): readonly Requirement[] {
  return [
    { operation: 'read', resource: 'topic', name: deadLetterTopic },
    { operation: 'describe', resource: 'group', name: topicProgressGroup(deadLetterTopic) },
  ]
}

/** @param source null for a record that is no dead letter, which a replay passes over */
export function neededToReplay(
  deadLetterTopic: string,
  source: LetterSource | null,
  destination: Destination,
): readonly Requirement[] {
  const progressGroup = topicProgressGroup(deadLetterTopic)
  const toAdvance: readonly Requirement[] = [
    { operation: 'read', resource: 'topic', name: deadLetterTopic },
    { operation: 'read', resource: 'group', name: progressGroup },
    { operation: 'write', resource: 'transactional-id', name: progressGroup },
  ]
  if (source === null) return toAdvance
  const { topic, group } = source
  const target = destination === 'group' && group !== null ? retryTopicName(topic, group) : topic
  return [
    ...toAdvance,
    { operation: 'read', resource: 'group', name: sourceProgressGroup(deadLetterTopic, source) },
    { operation: 'write', resource: 'topic', name: target },
  ]
}

/** The topics need not exist. */
export async function readableLetterTopics(
  admin: Admin,
  topics: readonly string[],
): Promise<readonly string[]> {
  const may = await fetchAccess(admin, topics.flatMap(neededToList))
  return topics.filter((topic) => may(neededToList(topic)))
}
