import fc from 'fast-check'
import { expect, it } from 'vitest'
import { TOPICS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { TestGroup } from './test-group.ts'

const BY_PATTERN = { topics: [], pattern: 't.*' }
const IDS = ['a', 'b', 'c']

const topicsOf = (test: TestGroup): readonly string[] =>
  test.group.members.memberViews(test.catalog).map(({ topics }) => topics.join())

function settle(test: TestGroup, ids: readonly string[] = IDS): TestGroup {
  for (let round = 0; round < 4; round++) for (const id of ids) test.beat(id, BY_PATTERN)
  expect(test.group.members.state).toBe('stable')
  return test
}

it('a matching topic is created -> the first heartbeat updates all members, with one rebalance and one member record', () => {
  const test = settle(new TestGroup())
  const { epoch } = test.group.members
  test.catalog.set('t2', 3)
  test.log = []
  test.beat('a', BY_PATTERN)
  expect(topicsOf(test)).toEqual(['t,t2', 't,t2', 't,t2'])
  settle(test)
  expect(test.group.members.epoch).toBe(epoch + 1)
  expect(test.log.filter(({ record }) => record.type === 'member')).toHaveLength(1)
})

it('the next coordinator, although most records lack a later match -> moves no partition, and follows the pattern', () => {
  const test = settle(new TestGroup())
  test.catalog.set('t2', 5)
  const before = new Map(settle(test).claims)
  const { epoch } = test.group.members
  test.failOver()
  expect([settle(test).claims, test.group.members.epoch]).toEqual([before, epoch])
  test.failOver()
  test.catalog.topics.delete('t')
  test.beat('b', BY_PATTERN)
  expect(topicsOf(test)).toEqual(['t2', 't2', 't2'])
})

it('names beside the pattern, and another pattern -> stay with their members', () => {
  const test = new TestGroup()
  test.beat('a', { ...BY_PATTERN, topics: ['named'] })
  test.beat('b', { topics: [], pattern: 'u.*' })
  test.failOver()
  test.catalog.set('t2', 1)
  test.beat('c', BY_PATTERN)
  expect(topicsOf(test).toSorted()).toEqual(['', 'named,t,t2', 't,t2'])
})

it('SEC-35: a member may not describe a match -> nobody with its pattern has the topic until that member leaves', () => {
  const test = settle(new TestGroup())
  test.settings.assignmentIntervalMs = 1_000
  test.hidden.set('b', ['top-secret'])
  const { topicId } = test.catalog.set('top-secret', 6).byName('top-secret')!
  test.beat('a', BY_PATTERN)
  expect(JSON.stringify(test.send('b', BY_PATTERN))).not.toContain(topicId)
  test.pass(1_000)
  expect(topicsOf(settle(test))).toEqual(['t', 't', 't'])
  test.leave('b')
  test.beat('a', BY_PATTERN)
  expect(topicsOf(test)).toEqual(['t,top-secret', 't,top-secret'])
})

it('a pattern at the limit of topics -> follows a replaced topic; one more is refused and changes nothing', () => {
  const test = new TestGroup()
  for (let i = 1; i < TOPICS_PER_GROUP_MAX; i++) test.catalog.set(`t${i}`, 1)
  for (const id of IDS) test.beat(id, BY_PATTERN)
  test.catalog.set('t-new', 1).topics.delete('t1')
  test.beat('a', BY_PATTERN)
  const before = topicsOf(test)
  expect(before[2]).toContain('t-new')
  test.catalog.set('t-more', 1)
  expect(() => test.beat('b', BY_PATTERN)).toThrow('1001 topics')
  expect(topicsOf(test)).toEqual(before)
})

it('any order of heartbeats, topics, permissions and coordinators -> after each heartbeat all members have the same topics', () => {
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
  fc.assert(property, { seed: 32, numRuns: 150 })
})
