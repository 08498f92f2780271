// The first FindCoordinator of a cluster creates __consumer_offsets, and names a broker that is still creating its log.
import { expect, it } from 'vitest'
import { consumerGroupDescribeApi } from '../../../src/formats/kafka-wire/apis/consumer-groups.ts'
import { deleteGroupsApi, describeGroupsApi } from '../../../src/formats/kafka-wire/apis/group-admin.ts'
import { offsetDeleteApi, offsetFetchApi } from '../../../src/formats/kafka-wire/apis/group-offsets.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { groupId, WiredGroup } from '../../broker/groups/wired-group.ts'
import { KafkaGroup } from './kafka-group.ts'

const COORDINATOR_LOAD_IN_PROGRESS = 14
const NOT_COORDINATOR = 16
const GROUP_ID_NOT_FOUND = 69

/** Connects at the moment when every broker has the topic in its metadata, and none has a log of it. */
async function connectDuringCreation(latencyMultiplier: number) {
  const group = new WiredGroup({ 'offsets.topic.num.partitions': 1 })
  const { virtual } = group
  const { nodes } = virtual.cluster
  await virtual.untilAllReady()
  const slowDown = (factor: number) => {
    for (const { disk } of nodes) disk.faults = { ...HEALTHY_DISK, latencyMultiplier: factor }
  }
  slowDown(20)
  const brokers = nodes.map(({ server }) => server!.broker!)
  const { groups } = brokers[0]!
  groups.find(groupId, { create: true }).catch((error: unknown) => expect.unreachable(String(error)))
  await virtual.until(() => brokers.every(({ registry }) => registry.pendingLogCount === 1))
  // A broker publishes the metadata ahead of its logs only if they are slow to create.
  slowDown(200)
  await virtual.until(() => brokers.every(({ image }) => image.topicIds.has(OFFSETS_TOPIC)))
  const { brokerId } = await groups.find(groupId, { create: false })
  slowDown(latencyMultiplier)
  const connect = (isCoordinator: boolean) =>
    new KafkaGroup(
      group,
      nodes.find(({ id }) => (id === brokerId) === isCoordinator),
    )
  return { coordinator: connect(true), follower: connect(false) }
}

it.each<[string, (kafka: KafkaGroup) => Promise<unknown>, object]>([
  ['OffsetFetch 7', (kafka) => kafka.ask(offsetFetchApi, { groupId }, 7), { errorCode: 0 }],
  [
    'OffsetFetch 9',
    (kafka) => kafka.ask(offsetFetchApi, { groups: [{ groupId }] }, 9),
    { groups: [{ errorCode: 0 }] },
  ],
  ['OffsetDelete', (kafka) => kafka.ask(offsetDeleteApi, { groupId }), { errorCode: GROUP_ID_NOT_FOUND }],
  [
    'DescribeGroups',
    (kafka) => kafka.ask(describeGroupsApi, { groups: [groupId] }, 5),
    { groups: [{ errorCode: 0, groupState: 'Dead' }] },
  ],
  [
    'ConsumerGroupDescribe',
    (kafka) => kafka.ask(consumerGroupDescribeApi, { groupIds: [groupId] }),
    { groups: [{ errorCode: GROUP_ID_NOT_FOUND }] },
  ],
  [
    'DeleteGroups',
    (kafka) => kafka.ask(deleteGroupsApi, { groupsNames: [groupId] }),
    { results: [{ errorCode: GROUP_ID_NOT_FOUND }] },
  ],
])(
  '%s: the coordinator has no log yet -> it waits for the log, and serves the request',
  async (_, send, response) => {
    const { coordinator } = await connectDuringCreation(1)
    expect(await send(coordinator)).toMatchObject(response)
  },
)

it('OffsetFetch: the log outlasts the wait -> the coordinator reports that it is loading, and a follower that it is none', async () => {
  const { coordinator, follower } = await connectDuringCreation(10_000)
  const responses = [
    await follower.ask(offsetFetchApi, { groupId }, 7),
    await coordinator.ask(offsetFetchApi, { groupId }, 7),
  ]
  expect(responses).toMatchObject([
    { errorCode: NOT_COORDINATOR },
    { errorCode: COORDINATOR_LOAD_IN_PROGRESS },
  ])
})
