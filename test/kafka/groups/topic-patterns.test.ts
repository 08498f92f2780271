import { expect, it } from 'vitest'
import { TopicPatterns } from '../../../src/kafka/groups/consumer-heartbeats.ts'

it('SEC-51: a pattern that would backtrack for ever -> ends; one that compiles to a huge program -> refused', async () => {
  const patterns = new TopicPatterns()
  await patterns.loadRegexEngine()
  const topics = new Map(['a'.repeat(249), 'ab'].map((name) => [name, name]))
  expect([...patterns.matching('(a+)+b', topics)]).toEqual(['ab'])
  expect(() => patterns.matching('(abc){999}', topics)).toThrow('Shorten it')
})
