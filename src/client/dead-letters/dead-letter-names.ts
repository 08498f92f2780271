// Recognizes dead-letter topics by name. The console's first view needs this, and none of the rest.

export function hasDeadLetterPrefix(topic: string): boolean {
  return topic.startsWith('dlq.')
}
