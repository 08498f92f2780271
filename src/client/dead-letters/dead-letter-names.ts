// Recognizes dead-letter topics and replay's groups by name. The console's first view needs this, and none of the rest.

export const PROGRESS_GROUP_PREFIX = 'vltava-replay.'

/** Whether a group only stores the progress of replays. Its lag is not that of a consumer. */
export function isProgressGroup(group: string): boolean {
  return group.startsWith(PROGRESS_GROUP_PREFIX)
}

export function hasDeadLetterPrefix(topic: string): boolean {
  return topic.startsWith('dlq.')
}
