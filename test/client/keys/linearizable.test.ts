import { describe, expect, it } from 'vitest'
import { pay, type StaleCall, stale } from './replaced-leader.ts'

describe('a replaced leader that clients still reach', () => {
  it.each<StaleCall>([
    ['KEY-22: a linearizable get', 100, (topic) => topic.get('a'), { value: 100 }],
    ['KEY-23: a function that throws', 100, (topic) => topic.update('a', pay), { value: 20 }],
    ['KEY-23: ifEndOffset', 100, (topic) => topic.append('a', [1], { ifEndOffset: 2 }), { offset: 2 }],
  ])('%s -> decided by the new value %s', (_, value, call, expected) =>
    stale(value, async (topic) => expect(await call(topic)).toMatchObject(expected)),
  )
})
