import { VltavaError } from './errors.ts'
import { OFFSETS_TOPIC } from './group-names.ts'
import type { TopicName } from './ids.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from './limits.ts'

/** Applies Kafka's rules, and also rejects a leading "__" (internal topics) or "-" (it would read as a CLI option). */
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
  if (name.startsWith('-')) return `Topic name ${shown} must not start with "-".`
  return name.startsWith('__') ? `Topic name ${shown} is reserved: names with "__" are internal.` : null
}

/** Like `checkTopicName`, but also accepts `__consumer_offsets`. */
export function checkExistingTopicName(name: string): TopicName {
  return name === OFFSETS_TOPIC ? name : checkTopicName(name)
}
