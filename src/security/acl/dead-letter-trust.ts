// Whether following a choice of unknown authorship, with the permissions of a replay or a broker, could widen anybody's.

import type { RequestOf } from '../../formats/protocol/api.ts'
import type { checkReplay } from '../../formats/protocol/security/check-replay.ts'
import { deadLetterTopicName, retryTopicName, sourcesInName } from '../../model/queues/dead-letter-format.ts'
import type { Authorizer } from './authorizer.ts'

/** The topic's name must denote the letter's source alone, or each of its writers must consume that source or be able to feed it. */
export function isTrustedLetter(authorizer: Authorizer, letter: RequestOf<typeof checkReplay>): boolean {
  const { deadLetterTopic, topic, group, toSource, readsSource } = letter
  const isNamedAfterIt = group !== null && deadLetterTopicName(topic, group) === deadLetterTopic
  if (
    isNamedAfterIt &&
    sourcesInName(deadLetterTopic, authorizer.image.topicIds).every((one) => one.topic === topic)
  )
    return true
  const destination = toSource || group === null ? topic : retryTopicName(topic, group)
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
