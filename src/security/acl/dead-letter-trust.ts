// Keeps dead letters from being used to get around ACLs. A replay copies a dead letter to where its headers say, with the
// permissions of the replaying client. A broker writes dead letters to the topic that a group's config names, with unlimited permissions.
// Nobody knows who wrote those headers or that config. So the functions here ask whether the ACLs give any principal the means to make such
// a choice, but not the access that it would gain by it.

import type { RequestOf } from '../../formats/protocol/api.ts'
import type { checkReplay } from '../../formats/protocol/security.ts'
import { deadLetterTopicName, retryTopicName, sourcesInName } from '../../model/queues/dead-letter-format.ts'
import type { Authorizer } from './authorizer.ts'

/**
 * Whether a replay may follow a letter's headers. It may if the dead-letter topic is named after the letter's source, and after no other
 * topic. Otherwise, everyone who may write to the dead-letter topic must be a consumer of that source, or be allowed to write to the source
 * or to the replay's destination. If the replay reads the record from the source, they must also be allowed to read it.
 */
export function isTrustedLetter(authorizer: Authorizer, letter: RequestOf<typeof checkReplay>): boolean {
  const { deadLetterTopic, topic, group, toSource, readsSource } = letter
  const isNamedAfterIt = group !== null && deadLetterTopicName(topic, group) === deadLetterTopic
  if (
    isNamedAfterIt &&
    sourcesInName(deadLetterTopic, authorizer.image.topicIds).every((one) => one.topic === topic)
  )
    return true
  const destination = toSource || group === null ? topic : retryTopicName(topic, group)
  // The test is true for a principal who would gain access by forging the letter.
  return !authorizer.somePrincipal((may) => {
    if (!may('write', 'topic', deadLetterTopic)) return false
    const mayRead = may('read', 'topic', topic)
    if (readsSource && !mayRead) return true
    const isConsumer =
      mayRead && may('read', 'topic', destination) && (group === null || may('read', 'group', group))
    return !isConsumer && !may('write', 'topic', destination) && !may('write', 'topic', topic)
  })
}

/** Whether someone could have set the group's dead-letter topic in advance, to read records of a topic that is closed to them. */
export function configExposesTopic(
  authorizer: Authorizer,
  { groupId, topic, deadLetterTopic }: Readonly<Record<'groupId' | 'topic' | 'deadLetterTopic', string>>,
): boolean {
  return authorizer.somePrincipal(
    (may) =>
      may('alter-configs', 'group', groupId) &&
      may('write', 'topic', deadLetterTopic) &&
      may('read', 'topic', deadLetterTopic) &&
      !may('read', 'topic', topic),
  )
}
