// Errors stand as Kafka's numbers, so that the table of codes is tested too.
import { describe, expect, it, vi } from 'vitest'
import { GroupShard } from '../../../src/broker/groups/group-shard.ts'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import {
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  findCoordinatorApi,
  joinGroupApi,
  leaveGroupApi,
  listGroupsApi,
  syncGroupApi,
} from '../../../src/formats/kafka-wire/apis/groups.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { expectRefusal, groupId, WiredGroup } from '../../broker/groups/wired-group.ts'
import { ASSIGNMENT, JOIN, JOIN_848, KafkaGroup, SUBSCRIPTION } from './kafka-group.ts'

const FETCH = { groupId, topics: [{ name: 'orders', partitionIndexes: [0, 1, 0] }] }
const DELETE = {
  groupId,
  topics: [{ name: 'orders', partitions: [{ partitionIndex: 0 }, { partitionIndex: 2 }] }],
}
const DESCRIBED = {
  groupState: 'Stable',
  protocolType: 'consumer',
  members: [{ memberMetadata: SUBSCRIPTION, memberAssignment: ASSIGNMENT }],
}

const codes = (entries: readonly { readonly errorCode: number }[]): readonly number[] =>
  entries.map(({ errorCode }) => errorCode)
const assigned = (...partitions: number[]): object => ({ assignment: { topicPartitions: [{ partitions }] } })

async function start(): Promise<readonly [WiredGroup, KafkaGroup]> {
  const group = await new WiredGroup().start()
  return [group, new KafkaGroup(group)]
}

async function failOver(group: WiredGroup): Promise<KafkaGroup> {
  group.coordinator.losePower()
  await group.follow()
  return new KafkaGroup(group)
}

describe('classic groups', () => {
  it('TXN-15: the coordinator loses power -> generation, assignment and positions stay; the session ends later', async () => {
    const [group, before] = await start()
    const memberId = await before.lead()
    await before.commit(memberId, 1, { committedMetadata: 'kůň', committedLeaderEpoch: 0 })
    const kafka = await failOver(group)
    expect([await kafka.beat(memberId), await kafka.commit(memberId, 2), await kafka.commit('', -1)]).toEqual(
      [0, 22, 25],
    )
    expect((await kafka.ask(syncGroupApi, { groupId, memberId, generationId: 1 }, 0)).assignment).toEqual(
      ASSIGNMENT,
    )
    expect((await kafka.ask(offsetFetchApi, FETCH, 7)).topics[0]!.partitions).toMatchObject([
      { committedOffset: 4, committedLeaderEpoch: 0, metadata: 'kůň' },
      { committedOffset: -1, metadata: '', errorCode: 0 },
    ])
    await group.stage.pass(6_100)
    expect(await kafka.beat(memberId)).toBe(25)
  })

  it('a coordinator that is cut off -> hands out no assignment, and later sends waiting members away', async () => {
    const [group, kafka] = await start()
    const { stage, coordinator, others } = group
    const join = { ...JOIN, sessionTimeoutMs: 60_000 }
    const { memberId } = await kafka.ask(joinGroupApi, join, 0)
    for (const { name } of others) {
      stage.network.blockOneWay(name, coordinator.name)
      stage.network.blockOneWay(coordinator.name, name)
    }
    const synced = kafka.send(syncGroupApi, { groupId, memberId, generationId: 1 })
    const joined = kafka.send(joinGroupApi, join, 0)
    expect((await stage.done(synced)).errorCode).toBe(15)
    stage.network.heal()
    expect([15, 16]).toContain((await stage.done(joined)).errorCode)
    expect(await kafka.beat(memberId)).toBe(16)
  })

  it('the coordinator cannot finish loading -> a commit waits, and members get only codes that Java knows', async () => {
    const [group, before] = await start()
    const memberId = await before.lead()
    const loading = vi.spyOn(GroupShard.prototype, 'load').mockResolvedValue()
    const kafka = await failOver(group)
    const shards = [...loading.mock.contexts] as GroupShard[]
    loading.mockRestore()
    const synced = await kafka.ask(syncGroupApi, { groupId, memberId, generationId: 1 })
    expect([await kafka.beat(memberId), synced.errorCode, await kafka.commit(memberId, 1)]).toEqual([
      0, 27, 14,
    ])
    const loaded = Promise.all(shards.map((shard) => shard.load()))
    expect(await kafka.commit(memberId, 1)).toBe(0)
    await loaded
  })

  it('a waiting newcomer loses its connection -> the next generation is without it', async () => {
    const [group, kafka] = await start()
    const memberId = await kafka.lead()
    const newcomer = new KafkaGroup(group)
    const waiting = newcomer.send(joinGroupApi, JOIN, 3)
    expect(await kafka.beat(memberId)).toBe(27)
    newcomer.close()
    expect(await kafka.ask(joinGroupApi, { ...JOIN, memberId })).toMatchObject({
      generationId: 2,
      leader: memberId,
      members: [{ memberId }],
    })
    expect((await waiting).errorCode).toBe(25)
  })

  it('the tools of both protocols -> show it; once it is empty, native members take it over and are shown too', async () => {
    const [group, kafka] = await start()
    const { stage, admin } = group
    const memberId = await kafka.lead()
    await kafka.commit(memberId, 1)
    const listed = async (type: string): Promise<unknown> =>
      (await kafka.ask(listGroupsApi, { typesFilter: [type], statesFilter: ['STABLE'] })).groups
    expect([await listed('Classic'), await listed('Consumer')]).toMatchObject([
      [{ groupId, groupType: 'classic' }],
      [],
    ])
    expect((await kafka.ask(describeGroupsApi, { groups: [groupId, groupId] })).groups).toMatchObject([
      DESCRIBED,
    ])
    expect(codes((await kafka.ask(consumerGroupDescribeApi, { groupIds: [groupId] })).groups)).toEqual([69])
    expect(await stage.done(admin.groups.list())).toEqual([
      { group: groupId, kind: 'classic', state: 'stable', members: 1 },
    ])
    expect(await stage.done(admin.groups.describe(groupId))).toMatchObject({
      assignor: 'sticky',
      verdict: 'ok',
      lag: 6,
      partitions: [
        { memberId, lag: 6 },
        { memberId, lag: null },
      ],
    })
    const { body } = await stage.done(new MetricsEndpoint(group.coordinator.server!).scrape())
    const metered = String(body).match(/(?<=^kafka_consumergroup_(members|lag|group_sum_lag)\{.*\} ).*/gm)
    expect(metered).toEqual(['1', '6', '6'])

    await expectRefusal(group.beat('native'), 'INCONSISTENT_GROUP_PROTOCOL', 'classic')
    await expectRefusal(stage.done(admin.groups.reset({ group: groupId, to: 'end' })), 'NON_EMPTY_GROUP')
    expect((await kafka.beat848('new', 0, JOIN_848)).errorCode).toBe(69)
    expect(codes((await kafka.ask(offsetDeleteApi, DELETE)).topics[0]!.partitions)).toEqual([86, 3])
    expect(codes((await kafka.ask(deleteGroupsApi, { groupsNames: [groupId] })).results)).toEqual([68])

    expect(
      codes((await kafka.ask(leaveGroupApi, { groupId, members: [{ memberId }, { memberId }] })).members),
    ).toEqual([0, 25])
    expect([await group.beat('native'), await group.offsets()]).toEqual([[0, 1], [4]])
    expect([(await kafka.ask(joinGroupApi, JOIN)).errorCode, await kafka.beat(memberId)]).toEqual([23, 25])
    expect(stage.events).toContain('group-member-refused')
    expect(await listed('Consumer')).toMatchObject([{ groupId }])
    expect((await kafka.ask(describeGroupsApi, { groups: [groupId] }, 0)).groups).toMatchObject([DESCRIBED])
    expect((await kafka.ask(consumerGroupDescribeApi, { groupIds: [groupId] })).groups).toMatchObject([
      { members: [{ ...assigned(0, 1), targetAssignment: { topicPartitions: [{ topicName: 'orders' }] } }] },
    ])
  })
})

describe('KIP-848', () => {
  it('heartbeats with news only -> a partition moves once it is given up; members outlast the native graces', async () => {
    const [group, kafka] = await start()
    expect(await kafka.beat848('a', 0, JOIN_848)).toMatchObject({ memberEpoch: 1, ...assigned(0, 1) })
    expect(await kafka.beat848('a', 1)).toMatchObject({ errorCode: 0, assignment: null })
    expect(await kafka.beat848('b', 0, JOIN_848)).toMatchObject({
      memberEpoch: 2,
      heartbeatIntervalMs: 250,
      assignment: { topicPartitions: [] },
    })
    for (let i = 0; i < 2; i++)
      expect(await kafka.beat848('a', 1)).toMatchObject({ memberEpoch: 1, ...assigned(0) })
    expect((await kafka.beat848('b', 2)).assignment).toBeNull()
    await kafka.beat848('a', 1, { topicPartitions: [{ topicId: group.orders.id, partitions: [0] }] })
    expect(await kafka.beat848('b', 2)).toMatchObject(assigned(1))
    expect([await kafka.commit('a', 2), await kafka.commit('a', 3), await kafka.commit('b', 2)]).toEqual([
      0, 113, 0,
    ])
    expect(await kafka.commit('a', 1, { partitionIndex: 1 })).toBe(113)
    kafka.close()
    await group.stage.pass(1_100)
    const next = await failOver(group)
    await group.stage.pass(10_100)
    expect(await next.beat848('b', 2, { rebalanceTimeoutMs: 60_000 })).toMatchObject(assigned(1))
    await next.beat848('a', -1)
    expect(await next.beat848('b', 2)).toMatchObject(assigned(0, 1))
    expect(codes([await next.beat848('a', 2), await next.beat848('b', 9)])).toEqual([25, 110])
  })

  it('a static member leaves for a while -> it stays until an administrator removes it', async () => {
    const [group, kafka] = await start()
    await kafka.beat848('a', 0, { ...JOIN_848, instanceId: 'A' })
    await kafka.beat848('a', -2)
    const members = [{ groupInstanceId: 'B' }, { groupInstanceId: 'A' }]
    expect(codes((await kafka.ask(leaveGroupApi, { groupId, members })).members)).toEqual([25, 0])
    expect(await group.members()).toEqual([])
  })

  it('names that no topic can have -> match nothing, harm no other member, and are described after a failover', async () => {
    const [group, before] = await start()
    const odd = ['', ' payments', '__transaction_state', 'line\nbreak', 'orders', 'orders#old']
    const subscribedTopicNames = [...odd, 'x'.repeat(250)]
    expect(await before.beat848('a', 0, { ...JOIN_848, subscribedTopicNames })).toMatchObject(assigned(0, 1))
    const kafka = await failOver(group)
    expect((await kafka.beat848('a', 1, { ...JOIN_848, subscribedTopicNames })).errorCode).toBe(0)
    group.topics = ['refunds']
    await group.beat('native')
    const { members } = await group.stage.done(group.admin.groups.describe(groupId))
    expect(members.map(({ topics }) => topics)).toEqual([odd, ['refunds']])
    group.topics = ['refunds#old']
    await expect(group.beat('native')).rejects.toMatchObject({ code: 'INVALID_TOPIC' })
  })

  it('a pattern -> follows the topics, also at the next coordinator', async () => {
    const [group, before] = await start()
    // Virtual time does not wait for an import, so a refused request loads the library.
    const refuse = async (to: KafkaGroup, subscribedTopicRegex: string): Promise<void> =>
      expect(
        (await to.send(consumerGroupHeartbeatApi, { groupId, ...JOIN_848, subscribedTopicRegex })).errorCode,
      ).toBe(128)
    const topics = async (): Promise<unknown> =>
      (await group.stage.done(group.admin.groups.describe(groupId))).members[0]!.topics
    await refuse(before, '(?=x)')
    await before.beat848('a', 0, {
      ...JOIN_848,
      subscribedTopicNames: ['named'],
      subscribedTopicRegex: '(?i)(.*)*S',
    })
    for (const name of ['refunds', `s${'x'.repeat(99)}`]) await group.stage.createTopic({ name })
    const kafka = await failOver(group)
    await refuse(kafka, 'a{999}b{999}')
    const { memberEpoch } = await kafka.beat848('a', 1)
    expect(await topics()).toEqual(['named', 'orders', 'refunds'])
    const { groups } = await kafka.ask(consumerGroupDescribeApi, { groupIds: [groupId] })
    expect(groups[0]!.members[0]!.subscribedTopicNames).toEqual(['named'])
    await kafka.beat848('a', memberEpoch, { subscribedTopicRegex: '' })
    expect(await topics()).toEqual(['named'])
  })
})

it('a group that only commits -> takes any offset as Kafka does, and goes with its last position', async () => {
  const [group, kafka] = await start()
  await kafka.commit('chooses-its-partitions', -1, { committedOffset: 999, committedLeaderEpoch: -7 })
  expect(await group.offsets()).toEqual([999])
  await kafka.commit('', -1, { committedOffset: -2 })
  expect(await group.offsets()).toEqual([])
  expect((await kafka.ask(offsetFetchApi, { groups: [{ groupId, topics: null }] })).groups).toMatchObject([
    { topics: [{ partitions: [{ committedOffset: -2 }] }] },
  ])
  expect((await kafka.ask(listGroupsApi, {})).groups).toEqual([
    { groupId, protocolType: '', groupState: 'Empty', groupType: 'classic' },
  ])
  await kafka.ask(offsetDeleteApi, DELETE)
  expect((await kafka.ask(describeGroupsApi, { groups: [groupId] }, 5)).groups).toMatchObject([
    { errorCode: 0, groupState: 'Dead' },
  ])
  expect(
    codes([await kafka.ask(offsetDeleteApi, DELETE), await kafka.ask(offsetFetchApi, FETCH, 7)]),
  ).toEqual([69, 0])
})

it('the topic is deleted -> no committed offset; it is recreated -> offset 0, so that no client starts at its end', async () => {
  const [group, kafka] = await start()
  const committed = async (topics: typeof FETCH.topics | null): Promise<readonly number[]> => {
    await group.stage.pass(200)
    const response = await kafka.ask(offsetFetchApi, { groupId, topics }, 7)
    return response.topics.flatMap(({ partitions }) => partitions.map((one) => one.committedOffset))
  }
  await kafka.commit('', -1, { committedOffset: 5 })
  await group.stage.done(group.admin.deleteTopic('orders'))
  expect([await committed(FETCH.topics), await committed(null)]).toEqual([[-1, -1], []])
  await group.stage.createTopic({ name: 'orders', partitions: 2 })
  expect(await committed(FETCH.topics)).toEqual([0, 0])
})

it('offsets by topic id -> the same offsets as by name; the id of a deleted topic -> UNKNOWN_TOPIC_ID', async () => {
  const [group, kafka] = await start()
  const currentId = (): string => group.coordinator.server!.broker!.image.topicIds.get('orders')!
  const topicId = currentId()
  const commit = async (): Promise<readonly number[]> => {
    const partitions = [{ partitionIndex: 1, committedOffset: 7 }, { partitionIndex: 9 }]
    const { topics } = await kafka.ask(offsetCommitApi, { groupId, topics: [{ topicId, partitions }] }, 10)
    expect(topics).toMatchObject([{ topicId }])
    return codes(topics[0]!.partitions)
  }
  const fetch = async (topics: { topicId: string; partitionIndexes: number[] }[] | null): Promise<unknown> =>
    (await kafka.ask(offsetFetchApi, { groups: [{ groupId, topics }] }, 10)).groups[0]!.topics
  const byId = [{ topicId, partitionIndexes: [1, 1] }]
  expect(await commit()).toEqual([0, 3])
  const stored = [{ topicId, partitions: [{ partitionIndex: 1, committedOffset: 7, errorCode: 0 }] }]
  expect([await fetch([...byId, ...byId]), await fetch(null)]).toMatchObject([stored, stored])
  expect(await group.offsets()).toEqual([7])
  await group.stage.done(group.admin.deleteTopic('orders'))
  await group.stage.createTopic({ name: 'orders', partitions: 2 })
  await group.stage.pass(200)
  expect(await commit()).toEqual([100, 100])
  expect(await fetch(byId)).toMatchObject([
    { topicId, partitions: [{ committedOffset: -1, errorCode: 100 }] },
  ])
  expect(await fetch(null)).toMatchObject([{ topicId: currentId() }])
})

it('an unknown group, or a name that no group can have -> Dead, from version 6 with GROUP_ID_NOT_FOUND', async () => {
  const [, kafka] = await start()
  for (let version = 0; version <= describeGroupsApi.maxVersion; version++) {
    const dead = { groupState: 'Dead', errorCode: version < 6 ? 0 : 69, members: [] }
    const { groups } = await kafka.ask(describeGroupsApi, { groups: [groupId, ''] }, version)
    expect(groups).toMatchObject([dead, dead])
  }
})

it('bad requests -> their codes, and no group', async () => {
  const [group, kafka] = await start()
  const answers = [
    await kafka.ask(findCoordinatorApi, { key: '', keyType: 1 }, 1),
    await kafka.ask(findCoordinatorApi, { key: 'share', keyType: 2 }, 1),
    await kafka.ask(joinGroupApi, { ...JOIN, groupInstanceId: 'x'.repeat(250) }),
    await kafka.ask(joinGroupApi, { ...JOIN, protocols: Array.from({ length: 17 }, () => ({ name: 'p' })) }),
    await kafka.beat848('a', 0),
    await kafka.beat848('a', -3),
    await kafka.beat848('a', 0, { ...JOIN_848, serverAssignor: 'mine' }),
    await kafka.ask(joinGroupApi, { ...JOIN, sessionTimeoutMs: 1 }),
    await kafka.ask(leaveGroupApi, { groupId, memberId: 'a' }, 0),
  ]
  expect(codes(answers)).toEqual([42, 42, 42, 42, 42, 42, 112, 26, 25])
  expect(await kafka.commit('', -1, { partitionIndex: -1 })).toBe(3)
  expect(await kafka.commit('', -1, { committedMetadata: 'x'.repeat(4_097) })).toBe(12)
  expect(await kafka.commit('', -1, { committedOffset: 2 ** 60 })).toBe(1)
  expect((await kafka.ask(listGroupsApi, {})).groups).toEqual([])
  expect(
    (await kafka.ask(findCoordinatorApi, { coordinatorKeys: [groupId, ''] })).coordinators,
  ).toMatchObject([
    { nodeId: group.coordinator.id, port: 9092 },
    { nodeId: -1, errorCode: 24 },
  ])
  const elsewhere = new KafkaGroup(group, group.others[0])
  expect(codes((await elsewhere.ask(offsetFetchApi, FETCH, 1)).topics[0]!.partitions)).toEqual([16, 16])
})
