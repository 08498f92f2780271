import { expect, it } from 'vitest'
import { TOPICS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { BY_PATTERN, checkRandomSteps, IDS, settle, topicsOf } from './pattern-fixtures.ts'
import { TestGroup } from './test-group.ts'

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

it('any order of heartbeats, topics, permissions and coordinators -> after each heartbeat all members have the same topics', () =>
  checkRandomSteps(25))
