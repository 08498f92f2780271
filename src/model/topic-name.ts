// The rules for topic names, and the names of the internal topics, in which the coordinators of groups, transactions and timers keep their
// state.
import { VltavaError } from './errors.ts'
import { OFFSETS_TOPIC } from './group-names.ts'
import type { PartitionIndex, TopicName } from './ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from './limits.ts'

/** The internal topic that stores the state of each transactional id. */
export const TRANSACTIONS_TOPIC: TopicName = '__transaction_state'

/** The internal topic that stores delayed records until they are due. Unlike the others, clients produce to it. */
export const TIMERS_TOPIC: TopicName = '__vltava_timers'

const KAFKA_INTERNAL_TOPICS: readonly string[] = [
  OFFSETS_TOPIC,
  TRANSACTIONS_TOPIC,
  '__share_group_state',
  '__cluster_metadata',
]

/** Whether the name is reserved for an internal topic. Only brokers create these topics, and clients produce only to `TIMERS_TOPIC`. */
export function isInternalTopicName(name: string): boolean {
  return KAFKA_INTERNAL_TOPICS.includes(name) || name.startsWith('__vltava')
}

/** Whether this is one of the internal topics that exist in Vltava. Each stores the state of a coordinator. */
export function isCoordinatorTopic(name: string): boolean {
  return name === OFFSETS_TOPIC || name === TRANSACTIONS_TOPIC || name === TIMERS_TOPIC
}

/** Whether the name is like those of the dead-letter and retry topics that workers create. */
export function hasWorkerTopicPrefix(name: string): boolean {
  return name.startsWith('dlq.') || name.startsWith('retry.')
}

/** Whether this is a coordinator's topic to which clients cannot produce. */
export function isWrittenOnlyByBrokers(name: string): boolean {
  return isCoordinatorTopic(name) && name !== TIMERS_TOPIC
}

/** Applies Kafka's rules, and also rejects the names of internal topics. */
export function checkTopicName(name: string): TopicName {
  const problem = topicNameValidationError(name)
  if (problem !== null) throw new VltavaError('INVALID_TOPIC', problem)
  return name
}

export function topicNameValidationError(name: string): string | null {
  const shown = JSON.stringify(name.length > 60 ? `${name.slice(0, 60)}...` : name)
  if (name.length === 0) return 'The topic name is empty.'
  if (name.length > TOPIC_NAME_MAX_CHARACTERS)
    return `Topic name ${shown} has ${name.length} characters; at most ${TOPIC_NAME_MAX_CHARACTERS} are allowed.`
  if (!/^[a-zA-Z0-9._-]+$/.test(name)) return `Topic name ${shown} may hold only a-z A-Z 0-9 . _ and -.`
  if (name === '.' || name === '..') return `Topic name ${shown} is not allowed.`
  return isInternalTopicName(name) ? `Topic name ${shown} is reserved for an internal topic.` : null
}

/** Like `checkTopicName`, but also accepts the coordinators' topics. */
export function checkExistingTopicName(name: string): TopicName {
  return isCoordinatorTopic(name) ? name : checkTopicName(name)
}

/**
 * The partition of an internal topic that stores this key, such as a group id. That partition's leader is the key's coordinator. As in
 * Kafka, it is abs(key.hashCode()) % partitions, where abs(Integer.MIN_VALUE) is 0.
 */
export function partitionForCoordinatorKey(key: string, partitions: number): PartitionIndex {
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0
  return (Math.abs(hash) % 2 ** 31) % partitions
}
