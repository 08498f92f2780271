// Recognizes dead-letter topics by name.

export function hasDeadLetterPrefix(topic: string): boolean {
  return topic.startsWith('dlq.')
}
