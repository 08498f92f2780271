import { describe, expect, it } from 'vitest'
import { errorOf } from '../groups/stage.ts'
import { INSUFFICIENT, LINEARIZABLE, pay, stale } from './replaced-leader.ts'
import type { Numbers } from './stage.ts'

describe('a replaced leader that still serves plain gets', () => {
  it.each<[string, number | null, (topic: Numbers) => Promise<unknown>, object]>([
    ['KEY-22: a linearizable get', 100, (topic) => topic.get('a', LINEARIZABLE), { value: 100 }],
    ['KEY-23: a function that throws', 100, (topic) => topic.update('a', pay), { value: 20 }],
    ['KEY-23: the same with an id', 100, (topic) => topic.update('a', pay, { id: 'i' }), { value: 20 }],
    [
      'KEY-23: a function that returns nothing',
      100,
      (topic) => topic.update('a', (cents) => (cents || undefined) as number),
      { value: 100 },
    ],
    [
      'KEY-23: the same in the last attempt',
      100,
      (topic) => errorOf(topic.update('a', pay, { attempts: 1 })),
      { code: 'CONDITION_FAILED', definite: true, cause: INSUFFICIENT },
    ],
    ['KEY-23: ifVersion', null, (topic) => topic.append('a', [1], { ifVersion: null }), { offset: 2 }],
    ['KEY-23: ifEndOffset', 100, (topic) => topic.append('a', [1], { ifEndOffset: 2 }), { offset: 2 }],
  ])('%s -> decided by the new value %s', (_, value, call, expected) =>
    stale(value, async (topic) => expect(await call(topic)).toMatchObject(expected)),
  )
})
