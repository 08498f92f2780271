import { describe, expect, it } from 'vitest'
import type { MemberMetadata } from '../../../src/core/groups/group-records.ts'
import {
  MEMBERS_PER_GROUP_MAX,
  PARTITIONS_PER_GROUP_MAX,
  TOPICS_PER_GROUP_MAX,
} from '../../../src/model/limits.ts'
import { JOIN, TestGroup } from './test-group.ts'

const error = (code: string): Error => expect.objectContaining({ code }) as Error
const as = (memberId: string, memberEpoch: number) => ({ memberId, memberEpoch })
const STATIC = { instanceId: 'one' }
const STALE = 'STALE_MEMBER_EPOCH'

/** Both are in epoch 2: a with partitions 0 and 1, b with 2 and 3. */
function pair(ofB: Partial<MemberMetadata> = {}): TestGroup {
  const test = new TestGroup()
  for (const memberId of ['a', 'b', 'a', 'a', 'b']) test.beat(memberId, memberId === 'b' ? ofB : {})
  return test
}

describe('members', () => {
  it('a member is slow to give up partitions -> it may commit them, and keeps them until its deadline', () => {
    const test = new TestGroup()
    test.beat('a')
    test.beat('b')
    test.send('a')
    expect(test.pass(4_999)).toEqual([])
    test.send('a')
    expect([test.beat('b'), test.commit(as('a', 1), { 3: 1 }), test.group.members.state]).toEqual([
      [],
      [null],
      'reconciling',
    ])
    expect(test.pass(1)).toEqual(['a: it did not give up partitions in time'])
    expect(test.beat('b')).toEqual([0, 1, 2, 3])
  })

  it('two answers in a row are lost -> the old epoch still counts', () => {
    const test = pair()
    test.leave('b')
    test.send('a')
    test.catalog.set('t', 5)
    test.run((ctx) => test.group.topicsChanged(ctx))
    test.send('a')
    expect(test.beat('a')).toEqual([0, 1, 2, 3, 4])
  })

  it('a stable group: heartbeats and a failover -> no record', () => {
    const test = pair()
    const { length } = test.log
    test.failOver()
    expect([test.beat('a'), test.beat('b', { host: 'other' }), test.log.length]).toEqual([
      [0, 1],
      [2, 3],
      length,
    ])
  })

  it('a topic that does not exist yet -> named as missing, and assigned when it is made', () => {
    const test = new TestGroup()
    const profile = { topics: ['u', 'u'] }
    test.beat('a', profile)
    expect(test.send('a', profile).missingTopics).toEqual(['u'])
    test.catalog.set('u', 2)
    test.run((ctx) => test.group.topicsChanged(ctx))
    expect([[...test.told], test.beat('a', profile)]).toEqual([['a'], [0, 1]])
  })

  it('wishes for assignors -> the majority wins, uniform at a tie', () => {
    const test = pair({ assignor: 'range' })
    expect(test.group.members.assignor).toBe('range')
    test.beat('a', { assignor: 'uniform' })
    expect(test.group.members.assignor).toBe('uniform')
  })

  it.each(['leaves', 'dies'])(
    'a static member %s, and its successor comes -> the same partitions; no other member notices',
    (how) => {
      const test = pair(STATIC)
      const claim = test.claims.get('b')
      if (how === 'leaves') test.leave('b', true)
      else test.disconnect('b')
      expect(test.pass(44_000)).toEqual([])
      expect([test.beat('c', STATIC), [...test.told]]).toEqual([[2, 3], []])
      expect(() => test.send('b', STATIC, claim)).toThrow(error('FENCED_INSTANCE_ID'))
    },
  )

  it('a static member stays away -> others get its surplus at once, and the rest after the session', () => {
    const test = new TestGroup()
    test.beat('a', STATIC)
    test.leave('a', true)
    test.pass(44_000)
    expect(test.beat('b')).toEqual([2, 3])
    expect(test.pass(1_000)).toEqual(['a: it did not connect again'])
  })

  it('a replica has missed the tombstones of a member -> the newer holder keeps the partitions', () => {
    const test = pair()
    test.leave('a')
    test.beat('b')
    test.log = test.log.filter(({ record }) => record.value !== null)
    test.failOver()
    expect([test.beat('b'), [...test.stored.members.keys()]]).toEqual([[0, 1, 2, 3], ['b']])
  })

  it('SEC-42: the largest group joins at once -> one more target serves all, and a further member is refused', () => {
    const test = new TestGroup()
    test.catalog.set('t', PARTITIONS_PER_GROUP_MAX)
    const ids = Array.from({ length: MEMBERS_PER_GROUP_MAX }, (_, i) => `m${i}`)
    for (const id of ids) test.beat(id)
    expect([test.told.size, test.group.members.state]).toEqual([0, 'reconciling'])
    test.pass(test.group.members.assignorRunDueMs)
    expect([...test.told]).toEqual(['m0'])
    expect(new Set(['m0', ...ids].map((id) => test.beat(id).length))).toEqual(new Set([10]))
    expect(() => test.beat('late')).toThrow(error('GROUP_MAX_SIZE_REACHED'))
    test.leave('m0')
    test.pass(200)
    expect(test.told.size).toBe(10)
  })
})

const manyTopics = Array.from({ length: TOPICS_PER_GROUP_MAX }, (_, i) => `t${i}`)

it.each<[string, string, (test: TestGroup) => unknown]>([
  ['an epoch ahead', 'FENCED_MEMBER_EPOCH', (t) => t.send('a', {}, { ...JOIN, memberEpoch: 3 })],
  [
    'an epoch before the join',
    'FENCED_MEMBER_EPOCH',
    (t) => t.send('b', STATIC, { ...JOIN, memberEpoch: 1 }),
  ],
  [
    'an old epoch with lost partitions',
    'FENCED_MEMBER_EPOCH',
    (t) => t.send('a', {}, { ...t.claims.get('b')!, memberEpoch: 1 }),
  ],
  ['a stranger', 'UNKNOWN_MEMBER_ID', (t) => t.send('c', {}, t.claims.get('a'))],
  [
    'a join with partitions',
    'INVALID_REQUEST',
    (t) => t.send('a', {}, { ...t.claims.get('a')!, memberEpoch: 0 }),
  ],
  ['one instance id twice', 'UNRELEASED_INSTANCE_ID', (t) => t.send('c', STATIC)],
  ['a changed instance id', 'INVALID_REQUEST', (t) => t.send('a', STATIC)],
  ['a bad topic name', 'INVALID_TOPIC', (t) => t.send('a', { topics: ['a b'] })],
  ['too many topics', 'GROUP_MAX_SIZE_REACHED', (t) => t.send('c', { topics: manyTopics })],
  [
    'too many partitions',
    'GROUP_MAX_SIZE_REACHED',
    (t) => t.catalog.set('u', PARTITIONS_PER_GROUP_MAX) && t.send('c', { topics: ['u'] }),
  ],
  ['a commit of a stranger', 'UNKNOWN_MEMBER_ID', (t) => t.commit(as('c', 2), { 0: 1 })],
  ['a commit in an epoch ahead', 'FENCED_MEMBER_EPOCH', (t) => t.commit(as('a', 3), { 0: 1 })],
  ['a reset beside members', 'NON_EMPTY_GROUP', (t) => t.commit(null, { 0: 1 })],
  ['a deletion beside members', 'NON_EMPTY_GROUP', (t) => t.run((ctx) => t.group.delete(ctx))],
])('bad input: %s -> %s, and nothing changes', (_name, code, act) => {
  const test = pair(STATIC)
  const before = test.group.view(test.catalog)
  expect(() => act(test)).toThrow(error(code))
  expect(test.group.view(test.catalog)).toEqual(before)
})

describe('positions', () => {
  it('TXN-15: a commit of an old epoch -> counts only for partitions that the member has had ever since', () => {
    const test = pair()
    expect(test.commit(as('a', 1), { 0: 5, 2: 5, 4: 5 })).toEqual([null, STALE, 'UNKNOWN_TOPIC_OR_PARTITION'])
    test.leave('b')
    test.beat('a')
    test.failOver()
    expect(test.commit(as('a', 1), { 0: 6, 2: 6 })).toEqual([null, STALE])
    test.beat('a', {}, JOIN)
    expect([test.commit(as('a', 3), { 0: 7 }), test.offsets]).toEqual([[STALE], [6]])
  })

  it.each([
    ['a Kafka member in its current epoch -> stored', { pattern: '' }, 2, null, [5]],
    ['a Kafka member in an older epoch -> refused', { pattern: '' }, 1, STALE, []],
    ['a native member -> refused', {}, 2, STALE, []],
  ])('TXN-15: a commit for the partition of another member, by %s', (_, metadata, epoch, code, offsets) => {
    const test = pair(metadata)
    expect([test.commit(as('b', epoch), { 0: 5 }), test.offsets]).toEqual([[code], offsets])
  })

  it('TXN-15: a late commit -> the position goes back only on request', () => {
    const test = pair()
    for (const offset of [5, 4]) test.commit(as('a', 2), { 0: offset })
    expect(test.offsets).toEqual([5])
    test.commit(as('a', 2), { 0: 4 }, { rewind: true })
    expect(test.offsets).toEqual([4])
  })

  it.each([
    [10, 3, null],
    [11, 3, 'OFFSET_OUT_OF_RANGE'],
    [11, 2, null],
  ])('offset %i of epoch 3, the leader of epoch %i ends at 10 -> %s', (offset, leaderEpoch, code) => {
    const test = new TestGroup()
    const ends = new Map([[test.catalog.byName('t')!.partitions[0]!.key, { logEndOffset: 10, leaderEpoch }]])
    expect(test.commit(null, { 0: offset }, { ends })).toEqual([code])
  })

  it('starts of a topic -> all or none, of the first subscriber that sends them', () => {
    const test = pair()
    const initial = true
    test.catalog.set('u', 1)
    expect(test.commit(as('a', 2), { 0: 1 }, { initial, topic: 'u' })).toEqual([STALE])
    expect(test.commit(as('a', 2), { 0: 1, 9: 1 }, { initial })).not.toContain(null)
    test.commit(as('a', 2), { 0: 2, 1: 2, 2: 2 }, { initial })
    expect(test.commit(as('b', 2), { 2: 3, 3: 3 }, { initial })).toEqual([null, null])
    expect(test.offsets).toEqual([2, 2, 2])
  })

  it('as many positions as allowed -> they move on, and one more is refused', () => {
    const test = new TestGroup()
    test.catalog.set('u', PARTITIONS_PER_GROUP_MAX)
    test.commit(null, Array<number>(PARTITIONS_PER_GROUP_MAX).fill(1), { topic: 'u' })
    expect([test.commit(null, { 0: 2 }, { topic: 'u' }), test.commit(null, { 0: 2 })]).toEqual([
      [null],
      ['GROUP_MAX_SIZE_REACHED'],
    ])
  })

  it.each(['runs', 'starts later'])(
    'the topic is recreated, and the coordinator %s -> every partition is at 0, and no start counts',
    (coordinator) => {
      const test = new TestGroup()
      const notice = (): void =>
        coordinator === 'runs' ? test.run((ctx) => test.group.topicsChanged(ctx)) : test.failOver()
      test.commit(null, { 1: 5, 3: 7 })
      test.catalog.topics.clear()
      notice()
      expect([test.offsets, test.group.offsets.byTopic.size, test.group.offsets.size]).toEqual([[], 0, 1])
      const { topicId } = test.catalog.set('t', 3).byName('t')!
      notice()
      test.beat('a')
      test.commit(as('a', 1), { 0: 9, 1: 9, 2: 9 }, { initial: true })
      expect(test.group.offsets.all()).toMatchObject(
        [0, 1, 2].map((partition) => ({ topicId, partition, offset: 0 })),
      )
      test.commit(as('a', 1), { 0: 2 })
      test.failOver()
      const ofMember = test.run((ctx) =>
        test.group.offsets.select([{ topicId, partitions: [0, 1, 2] }], ctx.catalog),
      )
      expect([test.offsets, ofMember.map(({ offset }) => offset)]).toEqual([[2, 0, 0], [2]])
    },
  )

  it('the topic is recreated with fewer partitions between two coordinators -> no old offset is left', () => {
    const test = new TestGroup()
    test.commit(null, { 0: 5, 3: 7 })
    test.catalog.topics.clear()
    test.catalog.set('t', 2)
    test.failOver()
    const { length } = test.log
    test.failOver()
    expect([test.offsets, test.log.length]).toEqual([[0, 0], length])
  })

  it('deleted topics -> the newest are remembered, up to a limit and until their offsets would expire', () => {
    const test = new TestGroup()
    for (let i = 0; i <= TOPICS_PER_GROUP_MAX; i++) {
      test.catalog.topics.clear()
      test.catalog.set(`t${i}`, 1)
      test.pass(1)
      test.commit(null, { 0: 5 }, { topic: `t${i}` })
    }
    test.catalog.topics.clear()
    test.failOver()
    expect([test.group.offsets.size, test.group.offsets.get('t0', 0)]).toEqual([
      TOPICS_PER_GROUP_MAX,
      undefined,
    ])
    test.run((ctx) => test.group.expireOffsets(test.nowMs, ctx))
    expect([test.group.exists, test.stored.isDeleted]).toEqual([false, true])
  })

  it('expiry -> never with a subscriber; counted from the last leave or commit, for a whole topic, across failovers', () => {
    const test = new TestGroup()
    const expire = (beforeMs: number): readonly number[] => {
      test.failOver()
      test.run((ctx) => test.group.expireOffsets(beforeMs, ctx))
      return test.offsets
    }
    test.beat('a')
    test.commit(as('a', 1), { 0: 5 })
    test.pass(100)
    expect(expire(99)).toEqual([5])
    test.leave('a')
    expect(expire(99)).toEqual([5])
    test.pass(100)
    test.commit(null, { 1: 6 })
    expect(expire(199)).toEqual([5, 6])
    expect([expire(200), test.stored.isDeleted]).toEqual([[], true])
  })
})
