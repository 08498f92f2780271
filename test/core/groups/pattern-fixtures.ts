import fc from 'fast-check'
import { expect } from 'vitest'
import { TestGroup } from './test-group.ts'

export const BY_PATTERN = { topics: [], pattern: 't.*' }
export const IDS = ['a', 'b', 'c']

export const topicsOf = (test: TestGroup): readonly string[] =>
  test.group.members.memberViews(test.catalog).map(({ topics }) => topics.join())

export function settle(test: TestGroup, ids: readonly string[] = IDS): TestGroup {
  for (let round = 0; round < 4; round++) for (const id of ids) test.beat(id, BY_PATTERN)
  expect(test.group.members.state).toBe('stable')
  return test
}

export function checkRandomSteps(numRuns: number): void {
  const step = fc.record({
    kind: fc.constantFrom('beat', 'beat', 'beat', 'create', 'delete', 'hide', 'leave', 'fail over'),
    id: fc.constantFrom(...IDS),
    topic: fc.constantFrom('t', 't1', 't2', 'other'),
  })
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 50 }), (steps) => {
    const test = new TestGroup()
    for (const { kind, id, topic } of steps) {
      if (kind === 'create') test.catalog.set(topic, 4)
      else if (kind === 'delete') test.catalog.topics.delete(topic)
      else if (kind === 'hide') test.hidden.set(id, [topic])
      else if (kind === 'leave') test.leave(id)
      else if (kind === 'fail over') test.failOver()
      test.run((ctx) => test.group.topicsChanged(ctx))
      if (kind !== 'beat') continue
      test.beat(id, BY_PATTERN)
      expect(new Set(topicsOf(test)).size).toBe(1)
      const { topics } = test.group.members.find(id)!.metadata
      expect(topics.filter((name) => name === 'other' || test.hidden.get(id)?.includes(name))).toEqual([])
    }
    settle(test)
  })
  fc.assert(property, { seed: 32, numRuns })
}
