// The first FindCoordinator of a cluster creates __consumer_offsets, and names a broker that is still creating its log.
import { expect } from 'vitest'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { groupId, WiredGroup } from '../../broker/groups/wired-group.ts'
import { KafkaGroup } from './kafka-group.ts'

/** Connects at the moment when every broker has the topic in its metadata, and none has a log of it. */
export async function connectDuringCreation(latencyMultiplier: number) {
  const group = new WiredGroup({ 'offsets.topic.num.partitions': 1 })
  const { stage } = group
  const { nodes } = stage
  await stage.untilAllReady()
  const slowDown = (factor: number) => {
    for (const { disk } of nodes) disk.faults = { ...HEALTHY_DISK, latencyMultiplier: factor }
  }
  slowDown(20)
  const brokers = nodes.map(({ server }) => server!.broker!)
  const { groups } = brokers[0]!
  groups.find(groupId, { create: true }).catch((error: unknown) => expect.unreachable(String(error)))
  await stage.until(() => brokers.every(({ registry }) => registry.pendingLogCount === 1))
  // A broker publishes the metadata ahead of its logs only if they are slow to create.
  slowDown(200)
  await stage.until(() => brokers.every(({ image }) => image.topicIds.has(OFFSETS_TOPIC)))
  const { brokerId } = await groups.find(groupId, { create: false })
  slowDown(latencyMultiplier)
  const connect = (isCoordinator: boolean) =>
    new KafkaGroup(
      group,
      nodes.find(({ id }) => (id === brokerId) === isCoordinator),
    )
  return { coordinator: connect(true), follower: connect(false) }
}
