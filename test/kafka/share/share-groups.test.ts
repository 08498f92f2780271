import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import {
  consumerGroupDescribeApi,
  consumerGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import {
  deleteGroupsApi,
  describeGroupsApi,
  listGroupsApi,
} from '../../../src/formats/kafka-wire/apis/groups.ts'
import {
  alterShareGroupOffsetsApi,
  deleteShareGroupOffsetsApi,
  describeShareGroupOffsetsApi,
  shareGroupDescribeApi,
  shareGroupHeartbeatApi,
} from '../../../src/formats/kafka-wire/apis/share-groups.ts'
import type { Sent } from '../kafka-socket.ts'
import { VirtualQueue } from './virtual-queue.ts'
import { ACCEPT, RELEASE } from './wire-member.ts'

const queue = new VirtualQueue()
beforeAll(() => queue.start())
beforeEach(() => queue.next())

const beat = (request: Sent<typeof shareGroupHeartbeatApi>) =>
  queue.coordinator.call(shareGroupHeartbeatApi, 1, { groupId: queue.name, memberId: 'a', ...request })
const join = (memberId = 'a') => beat({ memberId, subscribedTopicNames: [queue.name] })
const describeGroup = async () =>
  (await queue.coordinator.call(shareGroupDescribeApi, 1, { groupIds: [queue.name] })).groups[0]!
const reset = (partitions: readonly (readonly [number, number])[], topicName = queue.name) =>
  queue.coordinator.call(alterShareGroupOffsetsApi, 0, {
    groupId: queue.name,
    topics: [
      {
        topicName,
        partitions: partitions.map(([partitionIndex, startOffset]) => ({ partitionIndex, startOffset })),
      },
    ],
  })
const deleteOffsets = (...names: readonly string[]) =>
  queue.coordinator.call(deleteShareGroupOffsetsApi, 0, {
    groupId: queue.name,
    topics: names.map((topicName) => ({ topicName })),
  })
const deleteGroup = async () =>
  (await queue.coordinator.call(deleteGroupsApi, 2, { groupsNames: [queue.name] })).results[0]!.errorCode

/** Each partition as its index, start offset and lag. */
async function offsets(partitions: readonly number[] | null = null): Promise<number[][]> {
  const topics = partitions && [{ topicName: queue.name, partitions }]
  const { groups } = await queue.coordinator.call(describeShareGroupOffsetsApi, 1, {
    groups: [{ groupId: queue.name, topics }],
  })
  expect(groups[0]!.errorCode).toBe(0)
  return groups[0]!.topics.flatMap((topic) =>
    topic.partitions.map(({ partitionIndex, startOffset, lag }) => [partitionIndex, startOffset, lag]),
  )
}

describe('ShareGroupHeartbeat', () => {
  it('a member gets its assignment when it joins, when it changes, and when it sends all fields again', async () => {
    const { memberEpoch, assignment, heartbeatIntervalMs } = await join()
    expect(assignment).toEqual({ topicPartitions: [{ topicId: queue.topicId, partitions: [0, 1, 2] }] })
    expect(heartbeatIntervalMs).toBeGreaterThan(0)
    expect(await beat({ memberEpoch })).toMatchObject({ errorCode: 0, memberEpoch, assignment: null })
    expect(await beat({ memberEpoch, subscribedTopicNames: [queue.name] })).toMatchObject({ assignment })
    await join('b')
    // The assignor pauses between its runs.
    await queue.kafka.stage.pass(100)
    const changed = await beat({ memberEpoch })
    expect(changed.assignment!.topicPartitions[0]!.partitions.length).toBeLessThan(3)
    expect((await beat({ memberEpoch })).assignment, 'after a lost response').toEqual(changed.assignment)
  })

  it('bad requests -> their codes', async () => {
    const subscribedTopicNames = [queue.name]
    const { memberEpoch } = await join()
    const responses = [
      await beat({ memberId: '', subscribedTopicNames }),
      await beat({ memberId: 'b' }),
      await beat({ memberEpoch: -2 }),
      await beat({ rackId: '\0', subscribedTopicNames }),
      await beat({ groupId: '', subscribedTopicNames }),
      await beat({ memberId: 'b', memberEpoch }),
      await beat({ memberEpoch: memberEpoch + 5 }),
    ]
    expect(responses.map(({ errorCode }) => errorCode)).toEqual([42, 42, 42, 42, 24, 25, 110])
  })
})

describe('administration', () => {
  it('a group is listed and described as a share group, and deleted only without members', async () => {
    const list = async (typesFilter: readonly string[]) =>
      (await queue.coordinator.call(listGroupsApi, 5, { typesFilter })).groups.filter(
        ({ groupId }) => groupId === queue.name,
      )
    const { memberEpoch } = await beat({ rackId: 'east', subscribedTopicNames: [queue.name] })
    expect(await list(['Share'])).toMatchObject([
      { groupType: 'share', protocolType: 'share', groupState: 'Stable' },
    ])
    expect(await list(['Consumer', 'Classic'])).toEqual([])
    const assignment = {
      topicPartitions: [{ topicId: queue.topicId, topicName: queue.name, partitions: [0, 1, 2] }],
    }
    expect(await describeGroup()).toMatchObject({
      groupState: 'Stable',
      assignorName: 'simple',
      members: [
        {
          memberId: 'a',
          memberEpoch,
          rackId: 'east',
          clientId: 'test',
          clientHost: '/127.0.0.1',
          assignment,
        },
      ],
    })
    expect([
      await deleteGroup(),
      (await reset([[0, 0]])).errorCode,
      (await deleteOffsets(queue.name)).errorCode,
    ]).toEqual([68, 68, 68])
    expect(await beat({ memberEpoch: -1 })).toMatchObject({ errorCode: 0, memberEpoch: -1 })
    expect(await describeGroup()).toMatchObject({ groupState: 'Empty', members: [] })
    expect(await deleteGroup()).toBe(0)
    expect((await describeGroup()).errorCode).toBe(69)
    expect(await offsets()).toEqual([])
  })

  it('the lag counts unfinished and undelivered records; a partition without state has -1', async () => {
    await queue.write(4)
    const member = await queue.member('a')
    await member.acquire()
    await member.acknowledge([[0, 2, ACCEPT, RELEASE, ACCEPT]])
    await queue.write(5)
    expect(await offsets([0, 1, 9])).toEqual([
      [0, 1, 7],
      [1, -1, -1],
      [9, -1, -1],
    ])
  })

  it('a reset creates the group, skips bad partitions, and sets where delivery starts; deleting offsets undoes it', async () => {
    await queue.write(6)
    expect((await reset([[0, 1]], 'missing')).responses[0]!.partitions[0]!.errorCode).toBe(3)
    expect((await describeGroup()).errorCode).toBe(69)
    const { responses } = await reset([
      [0, 4],
      [1, -1],
      [2, 2 ** 60],
      [3, 0],
    ])
    expect(responses[0]!.partitions.map(({ errorCode }) => errorCode)).toEqual([0, 42, 42, 3])
    expect(await offsets()).toEqual([
      [0, 4, 2],
      [1, -1, -1],
      [2, -1, -1],
    ])
    expect(await (await queue.member('a')).acquire()).toEqual(['0:4-5#1'])
    await beat({ memberEpoch: -1 })
    const deleted = await deleteOffsets(queue.name, 'missing', queue.name)
    expect(deleted.responses.map(({ errorCode }) => errorCode)).toEqual([0, 3])
    expect(await offsets()).toEqual([])
    // The leader finds its state outdated, which the first fetch reports as a retriable error.
    const member = await queue.member('b')
    expect([...(await member.acquire()), ...(await member.acquire())]).toEqual(['0:0-5#1'])
  })
})

describe('a name of another kind', () => {
  const joinAsConsumer = () =>
    queue.coordinator.call(consumerGroupHeartbeatApi, 1, {
      groupId: queue.name,
      memberId: 'c',
      rebalanceTimeoutMs: 1_000,
      subscribedTopicNames: [queue.name],
      topicPartitions: [],
    })

  it('a share group in the APIs of consumer groups -> 69', async () => {
    await join()
    const { coordinator, name } = queue
    const responses = [
      await joinAsConsumer(),
      (await coordinator.call(consumerGroupDescribeApi, 1, { groupIds: [name] })).groups[0],
      (await coordinator.call(describeGroupsApi, 6, { groups: [name] })).groups[0],
    ]
    for (const response of responses)
      expect(response).toMatchObject({
        errorCode: 69,
        errorMessage: expect.stringMatching(/share group|queue/),
      })
    expect((await coordinator.call(describeGroupsApi, 5, { groups: [name] })).groups[0]).toMatchObject({
      errorCode: 0,
      groupState: 'Dead',
    })
  })

  it('a consumer group in the APIs of share groups -> 69', async () => {
    await joinAsConsumer()
    for (const response of [
      await join(),
      await describeGroup(),
      await reset([[0, 0]]),
      await deleteOffsets(queue.name),
    ])
      expect(response).toMatchObject({
        errorCode: 69,
        errorMessage: expect.stringContaining('consumer group'),
      })
  })
})
