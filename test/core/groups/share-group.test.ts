import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeRecord, encodeRecord } from '../../../src/core/groups/record-format.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { SHARE_SNAPSHOT_MAX_BYTES, TOPICS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import type { QueueOptions, QueuePolicy } from '../../../src/model/queues/queue-policy.ts'
import { TestShareGroup } from './test-share-group.ts'

const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name'
const refusal = (code: string, words = ''): Error =>
  expect.objectContaining({ code, message: expect.stringContaining(words) as string }) as Error

describe("Kafka's members", () => {
  it('a second one joins and leaves -> each gets a changed assignment once', () => {
    const test = new TestShareGroup()
    expect(test.shareBeat('a', 0)).toEqual([2, [0, 1, 2, 3]])
    expect(test.shareBeat('a', 2)).toEqual([2, null])
    expect(test.shareBeat('b', 0)).toEqual([3, [2, 3]])
    expect([test.shareBeat('a', 2), test.shareBeat('a', 3)]).toEqual([
      [3, [0, 1]],
      [3, null],
    ])
    test.leave('b')
    expect(test.shareBeat('a', 3)).toEqual([4, [0, 1, 2, 3]])
  })

  it('responses are lost -> the old epoch gets the assignment again, until a newer one was reported', () => {
    const test = new TestShareGroup()
    test.shareBeat('a', 0)
    for (const other of ['b', 'c']) {
      const [epoch] = test.shareBeat(other, 0)
      expect(test.shareBeat('a', 2)).toEqual([epoch, [0, 1]])
    }
    test.shareBeat('a', 4)
    for (const epoch of [2, 5])
      expect(() => test.shareBeat('a', epoch)).toThrow(refusal('FENCED_MEMBER_EPOCH'))
  })

  it('a topic appears, grows and goes -> the assignment follows; names that cannot be queues match nothing', () => {
    const test = new TestShareGroup()
    test.catalog.set(OFFSETS_TOPIC, 5)
    expect(test.shareBeat('a', 0, ['u', 'no name', OFFSETS_TOPIC, 'x'.repeat(30_000)])).toEqual([2, []])
    test.catalog.set('u', 1)
    test.topicsChanged()
    expect(test.shareBeat('a', 2)).toEqual([3, [0]])
    test.catalog.set('u', 2)
    test.topicsChanged()
    expect(test.shareBeat('a', 3)).toEqual([4, [0, 1]])
    test.catalog.topics.delete('u')
    test.topicsChanged()
    expect(test.shareBeat('a', 4)).toEqual([5, []])
    expect(test.view.members[0]!.topics).toEqual([OFFSETS_TOPIC, 'no name', 'u'])
  })

  it('an assignment interval -> later joins share one assignment', () => {
    const test = new TestShareGroup()
    test.settings.shareAssignmentIntervalMs = 1_000
    expect(['a', 'b', 'c'].map((id) => test.shareBeat(id, 0))).toEqual([
      [2, [0, 1, 2, 3]],
      [2, []],
      [2, []],
    ])
    test.pass(1_000)
    expect(test.shareBeat('c', 2)).toEqual([4, [3]])
  })

  it('bad heartbeats -> refused, and create no group', () => {
    const test = new TestShareGroup()
    expect(() => test.shareBeat('a', 3)).toThrow(refusal('UNKNOWN_MEMBER_ID'))
    expect(() => test.shareBeat('a', 0, null)).toThrow(refusal('INVALID_REQUEST'))
    expect(() => test.work('w', {}, { topics: [OFFSETS_TOPIC] })).toThrow(refusal('INVALID_TOPIC'))
    expect([test.group.exists, test.log]).toEqual([false, []])
  })
})

describe('members of both protocols', () => {
  it('workers come and go -> the assignment of the Kafka members stays, and all count toward the size', () => {
    const test = new TestShareGroup()
    test.settings.shareMembersMax = 2
    test.shareBeat('a', 0)
    test.work('w')
    expect(() => test.work('x')).toThrow(refusal('GROUP_MAX_SIZE_REACHED', 'group.share.max.size'))
    expect(() => test.shareBeat('b', 0)).toThrow(refusal('GROUP_MAX_SIZE_REACHED'))
    expect(() => test.shareBeat('w', 2)).toThrow(refusal('UNKNOWN_MEMBER_ID'))
    expect(test.view.members.map(({ assignment }) => assignment[0]!.partitions.length)).toEqual([4, 4])
    test.leave('w')
    expect(test.shareBeat('a', 2)).toEqual([2, null])
  })

  it('connections close -> a worker goes after the grace period, a Kafka member after its session', () => {
    const test = new TestShareGroup()
    test.shareBeat('a', 0)
    for (const id of ['w', 'back']) test.work(id)
    for (const id of ['a', 'w', 'back']) test.disconnect(id)
    test.work('back')
    expect([999, 1, 43_999, 1].map((ms) => test.pass(ms))).toEqual([[], ['w'], [], ['a', 'back']])
  })

  it('a failover -> members go on without joining, and keep a reset out', () => {
    const test = new TestShareGroup()
    test.shareBeat('a', 0)
    test.work('old', { deliveryCountLimit: 3 })
    test.work('new', { deliveryCountLimit: 9 })
    test.failOver()
    expect(() => test.reset({ 0: 0 })).toThrow(refusal('NON_EMPTY_GROUP', '3 members'))
    expect(test.shareBeat('a', 2)).toEqual([3, [0, 1, 2, 3]])
    test.work('old', { deliveryCountLimit: 3 })
    expect(test.policy.deliveryCountLimit).toBe(9)
    expect([test.pass(14_999), test.pass(1)]).toEqual([[], ['new']])
  })

  it('steady heartbeats -> no records', () => {
    const test = new TestShareGroup()
    test.shareBeat('a', 0)
    test.work('w')
    test.log = []
    test.shareBeat('a', 2, ['t'])
    test.work('w')
    expect(test.log).toEqual([])
  })
})

describe('one namespace', () => {
  it('an empty share group -> refuses consumers and offsets, never expires, and frees its name when deleted', () => {
    const test = new TestShareGroup()
    test.reset({ 0: 5 })
    const wrongKind = (code: string): Error => refusal(code, 'vltava queue')
    expect(() => test.beat('a')).toThrow(wrongKind('INCONSISTENT_GROUP_PROTOCOL'))
    expect(() => test.run((ctx) => test.group.join({} as never, 1, ctx))).toThrow(
      wrongKind('INCONSISTENT_GROUP_PROTOCOL'),
    )
    expect(() => test.commit(null, { 0: 1 })).toThrow(wrongKind('GROUP_ID_NOT_FOUND'))
    const inTransaction = { member: null, initial: false, positions: [], producerId: 7 }
    expect(() => test.run((ctx) => test.group.commit(inTransaction, new Map(), ctx))).toThrow(
      wrongKind('GROUP_ID_NOT_FOUND'),
    )
    expect(() => test.group.requireExists()).toThrow(wrongKind('GROUP_ID_NOT_FOUND'))
    test.run((ctx) => test.group.expireOffsets(Number.MAX_SAFE_INTEGER, ctx))
    expect(test.startOffsets[0]).toBe(5)
    test.run((ctx) => test.group.delete(ctx))
    expect(test.stored.isDeleted).toBe(true)
    expect(test.beat('a')).toEqual([0, 1, 2, 3])
  })

  it('a group that only has offsets -> is no share group', () => {
    const test = new TestShareGroup()
    test.commit(null, { 0: 1 })
    for (const attempt of [() => test.work('w'), () => test.shareBeat('a', 0), () => test.reset({ 0: 0 })])
      expect(attempt).toThrow(refusal('INCONSISTENT_GROUP_PROTOCOL', 'vltava group'))
    expect(() => test.load()).toThrow(refusal('GROUP_ID_NOT_FOUND', 'is a consumer group'))
  })

  it.each(['share', 'consumer'])('tombstones were missed -> the later %s group wins, for good', (later) => {
    const test = new TestShareGroup()
    const steps = [() => test.commit(null, { 0: 1 }), () => test.reset({ 0: 5 })]
    const [first, second] = later === 'share' ? steps : steps.toReversed()
    first!()
    test.run((ctx) => test.group.delete(ctx))
    test.nowMs = 1_000
    second!()
    test.log = test.log.filter(({ record }) => record.value !== null)
    test.failOver()
    const { share, offsets } = test.stored
    expect([share !== null, offsets.size]).toEqual(later === 'share' ? [true, 0] : [false, 1])
  })
})

describe('stored state', () => {
  const subscribed = (): TestShareGroup => {
    const test = new TestShareGroup()
    test.work('w')
    test.leave('w')
    return test
  }

  it('Q-02: a deposed leader writes or loads after its successor, even at the next coordinator -> refused', () => {
    const test = subscribed()
    const old = test.load({ leaderEpoch: 1, sequence: 9 })
    test.write(old.stateEpoch, 0, 10)
    expect(test.load({ leaderEpoch: 2, sequence: 4 }).state).toMatchObject({ startOffset: 10 })
    for (const _coordinator of [1, 2]) {
      for (const offset of [20, null])
        expect(() => test.write(old.stateEpoch, 1, offset)).toThrow(refusal('FENCED_STATE_EPOCH'))
      for (const stale of [
        { leaderEpoch: 1, sequence: 10 },
        { leaderEpoch: 2, sequence: 3 },
      ])
        expect(() => test.load(stale)).toThrow(refusal('FENCED_LEADER_EPOCH'))
      test.failOver()
    }
    expect(test.startOffsets[0]).toBe(10)
  })

  it('a write is overtaken, even across a failover -> it changes nothing', () => {
    const test = subscribed()
    const { stateEpoch } = test.load()
    test.write(stateEpoch, 2, 20)
    test.failOver()
    test.write(stateEpoch, 1, 10)
    test.write(stateEpoch, 3, null)
    expect(test.load().state).toMatchObject({ startOffset: 20, snapshot: Uint8Array.of(7, 7, 7) })
  })

  it.each<[string, (test: TestShareGroup) => unknown, number | undefined]>([
    ['a reset', (test) => test.reset({ 0: 3 }), 3],
    ['its deletion', (test) => test.run((ctx) => test.share.deleteTopics(['t'], ctx)), undefined],
    ['the deletion of the group', (test) => test.run((ctx) => test.group.delete(ctx)), undefined],
    [
      'a new topic of its name',
      (test) => test.catalog.topics.delete('t') && test.catalog.set('t', 4),
      undefined,
    ],
  ])('Q-24: a state meets %s -> writes in flight are fenced', (_name, change, startOffset) => {
    const test = subscribed()
    const { stateEpoch } = test.load()
    test.write(stateEpoch, 0, 10)
    change(test)
    test.topicsChanged()
    test.work('w')
    expect(() => test.write(stateEpoch, 1, 20)).toThrow(refusal('FENCED_STATE_EPOCH'))
    test.failOver()
    expect(test.load({ sequence: 1 }).state?.startOffset).toBe(startOffset)
    expect(test.stored.share!.partitions.size).toBe(1)
  })

  it('a reset names a missing partition, or a load a foreign topic -> refused, and nothing changes', () => {
    const test = subscribed()
    test.catalog.set('u', 1)
    expect(() => test.reset({ 0: 1, 4: 1 })).toThrow(refusal('UNKNOWN_TOPIC_OR_PARTITION'))
    expect(() => test.load({ topic: 'u' })).toThrow(refusal('GROUP_ID_NOT_FOUND', 'has not subscribed to u'))
    expect(test.startOffsets).toEqual([null, null, null, null])
  })

  it('the memory budget is used up -> new partitions are refused, and the largest snapshot is stored and counted', () => {
    const test = subscribed()
    const { stateEpoch } = test.load()
    const before = test.group.memoryBytes
    const run = test.run.bind(test)
    test.run = (step) => run((ctx) => step({ ...ctx, freeOffsetBytes: -1 }))
    expect(() => test.load({ partition: 1 })).toThrow(refusal('GROUP_MAX_SIZE_REACHED', 'memory'))
    test.write(stateEpoch, 0, 1, SHARE_SNAPSHOT_MAX_BYTES)
    expect(test.group.memoryBytes - before).toBe(SHARE_SNAPSHOT_MAX_BYTES)
    test.write(test.load().stateEpoch, 0, 2, 0)
    expect(test.group.memoryBytes).toBe(before)
  })

  it('the most topics, which are gone -> they make room for a new one', () => {
    const test = new TestShareGroup()
    test.work('w', {}, { topics: Array.from({ length: TOPICS_PER_GROUP_MAX }, (_, i) => `gone-${i}`) })
    expect(() => test.work('x')).toThrow(refusal('GROUP_MAX_SIZE_REACHED'))
    test.leave('w')
    test.work('x')
    expect([...test.stored.share!.topics.keys()]).toEqual(['t'])
  })

  it('any operations -> a refused one changes nothing, and a failover restores the same topics and members', () => {
    const ids = fc.constantFrom('a', 'b')
    const topics = fc.subarray(['t', 'u', 'dlq'])
    const step = (apply: (test: TestShareGroup) => unknown) => apply
    const steps = fc.oneof(
      fc.tuple(ids, topics).map(([id, names]) => step((test) => test.shareBeat(id, 0, names))),
      fc
        .tuple(
          ids,
          topics,
          fc.constantFrom(null, '', 'dlq', 'u'),
          fc.constantFrom(null, 'read_uncommitted' as const),
        )
        .map(([id, names, deadLetterTopic, isolation]) =>
          step((test) => test.work(id, { deadLetterTopic, isolation, backoffMs: 0 }, { topics: names })),
        ),
      ids.map((id) => step((test) => test.leave(id))),
      fc.nat(5).map((partition) => step((test) => test.reset({ 0: 1, [partition]: 2 }))),
      fc.nat(3).map((leaderEpoch) => step((test) => test.load({ leaderEpoch }))),
      fc.nat(3).map((epoch) => step((test) => test.write(epoch, epoch, 9))),
      topics.map((names) => step((test) => test.run((ctx) => test.share.deleteTopics(names, ctx)))),
    )
    const durable = ({ view, group }: TestShareGroup): unknown => ({
      topics: view.topics,
      members: Object.fromEntries(view.members.map(({ memberId, topics: names }) => [memberId, names])),
      memoryBytes: group.memoryBytes,
    })
    const property = fc.property(fc.array(steps, { maxLength: 25, size: 'max' }), (applied) => {
      const test = subscribed()
      test.catalog.set('dlq', 1).set('u', 2)
      for (const apply of applied) {
        const before = durable(test)
        try {
          apply(test)
        } catch (error) {
          if (!(error instanceof VltavaError)) throw error
          expect(durable(test)).toEqual(before)
        }
      }
      const before = durable(test)
      test.failOver()
      expect(durable(test)).toEqual(before)
    })
    fc.assert(property, { seed: 34, numRuns: 150 })
  })

  it('a record -> has the documented bytes; a newer version or a cut is refused', () => {
    const state = { startOffset: 5, endOffset: 9, availableCount: 1, backoffCount: 2, archivingCount: 3 }
    const value = { stateEpoch: 7, leaderEpoch: 1, loadSequence: 2, writeSequence: -1 }
    const { key, value: bytes } = encodeRecord({
      type: 'share-partition',
      groupId: 'g',
      topicId: 'AQEBAQEBAQEBAQEBAQEBAQ',
      partition: 4,
      value: { ...value, state: { ...state, acquiredCount: 0, snapshot: Uint8Array.of(0xab) } },
    })
    const int64 = (...numbers: number[]): string => numbers.map((n) => String(n).padStart(16, '0')).join('')
    expect(Buffer.from(key).toString('hex')).toBe(`03eb000167${'01'.repeat(16)}00000004`)
    expect(Buffer.from(bytes!).toString('hex')).toBe(
      `0000${int64(7)}00000001${int64(2)}${'ff'.repeat(8)}01${int64(5, 9, 1, 2, 3)}02ab0000`,
    )
    for (const damaged of [bytes!.with(1, 1), bytes!.subarray(0, 40)])
      expect(() => decodeRecord({ key, value: damaged })).toThrow(refusal('INVALID_RECORD'))
  })
})

describe('where a group begins', () => {
  const startsOf = (test: TestShareGroup): string[] =>
    test.view.topics[0]!.partitions.map(({ start }) => start.type)

  it('Q-20: partitions are added, the coordinator fails, the topic is made anew -> only the first ones begin at the end', () => {
    const test = new TestShareGroup()
    test.catalog.set('t', 2)
    test.shareBeat('a', 0)
    test.catalog.set('t', 3)
    test.failOver()
    test.work('w', {}, { from: { type: 'timestamp', timestampMs: 5 } })
    expect(startsOf(test)).toEqual(['end', 'end', 'beginning'])
    expect([test.load().start, test.load({ partition: 2 }).start]).toEqual([
      { type: 'end' },
      { type: 'beginning' },
    ])
    test.catalog.topics.delete('t')
    test.topicsChanged()
    test.catalog.set('t', 1)
    expect(startsOf(test)).toEqual(['beginning'])
  })

  it('Q-20: the topic is created after the subscription -> at the beginning', () => {
    const test = new TestShareGroup()
    test.work('w', {}, { topics: ['u'], from: { type: 'end' } })
    test.failOver()
    test.catalog.set('u', 1)
    expect(startsOf(test)).toEqual(['beginning'])
  })

  it.each([
    ['native', null, null, { type: 'beginning' }],
    ['native', 'latest', null, { type: 'end' }],
    ['native', 'earliest', { type: 'end' }, { type: 'end' }],
    ['kafka', null, null, { type: 'end' }],
    ['kafka', 'earliest', null, { type: 'beginning' }],
    ['kafka', 'by_duration:P1DT1H1M1,5S', null, { type: 'timestamp', timestampMs: 9_938_500 }],
    ['kafka', `by_duration:P${'9'.repeat(200)}D`, null, { type: 'timestamp', timestampMs: 0 }],
  ] as const)(
    '%s, the config %s and from %j, after a reset of another partition -> %j',
    (protocol, config, from, start) => {
      const test = new TestShareGroup().configure(
        config === null ? {} : { 'share.auto.offset.reset': config },
      )
      test.nowMs = 100_000_000
      test.reset({ 1: 5 })
      if (protocol === 'kafka') test.shareBeat('a', 0)
      else test.work('w', {}, { from })
      test.failOver()
      expect(test.load().start).toEqual(start)
    },
  )
})

describe('the policy', () => {
  it.each<[Partial<QueueOptions> | 'kafka', Record<string, string>, Partial<QueuePolicy>]>([
    [
      {},
      {},
      {
        deliveryCountLimit: 5,
        lockDurationMs: 30_000,
        backoffMs: 1_000,
        backoffMaxMs: 300_000,
        isolation: 'read_committed',
      },
    ],
    [
      'kafka',
      {},
      {
        backoffMs: 0,
        isolation: 'read_uncommitted',
        deadLetterTopic: null,
        copiesRecord: true,
        allowsRenewal: true,
      },
    ],
    ['kafka', {}, { locksMax: 2_000, backoffRecordsMax: 100_000, rangesMax: 10_000 }],
    ['kafka', { 'share.retry.backoff.ms': '600000' }, { backoffMs: 600_000, backoffMaxMs: 600_000 }],
    [{}, { 'share.retry.backoff.max.ms': '200' }, { backoffMs: 200, backoffMaxMs: 200 }],
    [
      { backoffMs: 0 },
      { 'share.retry.backoff.ms': '50', 'share.isolation.level': 'read_uncommitted' },
      { backoffMs: 0, isolation: 'read_uncommitted' },
    ],
    [{ deadLetterTopic: '' }, { [DEAD_LETTER_TOPIC]: 'dlq' }, { deadLetterTopic: null }],
    [
      {},
      { [DEAD_LETTER_TOPIC]: 'dlq', 'errors.deadletterqueue.copy.record.enable': 'false' },
      { deadLetterTopic: 'dlq', copiesRecord: false },
    ],
    [
      {},
      {
        'share.renew.acknowledge.enable': 'false',
        'share.partition.max.state.ranges': '7',
        'share.partition.max.backoff.records': '8',
      },
      { allowsRenewal: false, rangesMax: 7, backoffRecordsMax: 8 },
    ],
  ])('the member %j and the configs %j -> %j', (member, configs, policy) => {
    const test = new TestShareGroup().configure(configs)
    if (member === 'kafka') test.shareBeat('a', 0)
    else test.work('w', member)
    test.failOver()
    expect(test.load().policy).toMatchObject(policy)
  })

  it("a Kafka member joins -> the workers' options stay, and so do their defaults", () => {
    const test = new TestShareGroup()
    test.work('w', { deliveryCountLimit: 9 })
    test.shareBeat('a', 0)
    expect(test.policy).toMatchObject({ deliveryCountLimit: 9, isolation: 'read_committed' })
    test.leave('w')
    test.shareBeat('b', 0)
    test.work('keeps', null)
    expect(test.policy).toMatchObject({
      deliveryCountLimit: 9,
      isolation: 'read_committed',
      backoffMs: 1_000,
    })
    test.work('replaces')
    expect(test.policy).toMatchObject({ deliveryCountLimit: 5, isolation: 'read_committed' })
  })

  it('Q-23: a dead-letter topic that is missing, internal, or read by the group -> refused, in either order', () => {
    const test = new TestShareGroup()
    const circle = refusal('INVALID_CONFIG', 'circle')
    test.catalog.set('dlq', 1).set('u', 1).set(OFFSETS_TOPIC, 1)
    expect(() => test.work('w', { deadLetterTopic: OFFSETS_TOPIC })).toThrow(refusal('INVALID_TOPIC'))
    expect(() => test.work('w', { deadLetterTopic: 't' })).toThrow(circle)
    test.work('w', { deadLetterTopic: 'dlq' })
    expect(() => test.shareBeat('a', 0, ['dlq'])).toThrow(circle)
    expect(() => test.work('x', { deadLetterTopic: 't' }, { topics: ['u'] })).toThrow(circle)
    test.configure({ [DEAD_LETTER_TOPIC]: 'u' })
    expect(() => test.work('x', { deadLetterTopic: '' }, { topics: ['u'] })).toThrow(circle)
    test.catalog.topics.delete('dlq')
    expect(() => test.work('x', { deadLetterTopic: 'dlq' })).toThrow(refusal('UNKNOWN_TOPIC_OR_PARTITION'))
  })

  it('Q-23: a config names a topic of the group after all -> its failed records are not written back to it', () => {
    const test = new TestShareGroup()
    test.work('w')
    expect(test.configure({ [DEAD_LETTER_TOPIC]: 't' }).policy.deadLetterTopic).toBeNull()
  })

  it("Q-23: a caller who may not write to the group's dead-letter topic -> cannot connect a topic to it, but joins one that is", () => {
    const test = new TestShareGroup().configure({ [DEAD_LETTER_TOPIC]: 'dlq' })
    const denied = refusal('TOPIC_AUTHORIZATION_FAILED')
    test.forbidden.add('dlq')
    for (const attempt of [() => test.work('w'), () => test.shareBeat('a', 0), () => test.reset({ 0: 0 })])
      expect(attempt).toThrow(denied)
    test.work('discards', { deadLetterTopic: '' })
    expect(() => test.work('w')).toThrow(denied)
    test.forbidden.clear()
    test.work('allowed')
    test.forbidden.add('dlq')
    test.work('w', { backoffMs: 5 })
    expect(test.policy).toMatchObject({ deadLetterTopic: 'dlq', backoffMs: 5 })
  })
})
