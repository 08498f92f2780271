// Lists consumer groups, and reads and commits their offsets, over Kafka's protocol, for `vltava migrate`.
import { groupBy } from '../../base/group-by.ts'
import { findCoordinatorApi } from '../../formats/kafka-wire/apis/classic-groups.ts'
import { describeGroupsApi, listGroupsApi } from '../../formats/kafka-wire/apis/group-admin.ts'
import { offsetCommitApi, offsetFetchApi } from '../../formats/kafka-wire/apis/group-offsets.ts'
import type { KafkaCluster } from './kafka-cluster.ts'

export interface GroupListing {
  readonly name: string
  /** `classic`, `consumer`, `share` or `streams`; empty before Kafka 3.8. */
  readonly type: string
  /** Whether the group has members. */
  readonly isActive: boolean
}

export interface CommittedOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Kafka Streams keeps its stream time here. */
  readonly metadata: string
}

/** Each broker lists the groups that it coordinates. */
export function listGroups(cluster: KafkaCluster): Promise<readonly GroupListing[]> {
  return cluster.retrying(async () => {
    const listings = new Map<string, GroupListing>()
    for (const brokerId of cluster.metadata.brokers.keys()) {
      const listed = await cluster.send(brokerId, [listGroupsApi, 0, 5], {})
      cluster.check(listed, 'list its groups')
      // Before Kafka 2.6 the list has no states.
      const stateless = listed.groups
        .filter(({ groupState }) => groupState === '')
        .map(({ groupId }) => groupId)
      const states = await describeStates(cluster, brokerId, stateless)
      for (const { groupId, groupType, groupState } of listed.groups) {
        const isActive = !/^(empty|dead)$/i.test(states.get(groupId) ?? groupState)
        listings.set(groupId, { name: groupId, type: groupType.toLowerCase(), isActive })
      }
    }
    return [...listings.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  })
}

async function describeStates(
  cluster: KafkaCluster,
  brokerId: number,
  groups: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  if (groups.length === 0) return new Map()
  const described = await cluster.send(brokerId, [describeGroupsApi, 0, 5], { groups })
  for (const group of described.groups) cluster.check(group, `describe the group ${group.groupId}`)
  return new Map(described.groups.map(({ groupId, groupState }) => [groupId, groupState]))
}

export function fetchCommittedOffsets(
  cluster: KafkaCluster,
  groupId: string,
): Promise<readonly CommittedOffset[]> {
  return cluster.retrying(async () => {
    const coordinator = await findCoordinator(cluster, groupId)
    const response = await cluster.send(coordinator, [offsetFetchApi, 2, 7], { groupId, topics: null })
    const action = `fetch the offsets of the group ${groupId}`
    cluster.check(response, action)
    return response.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap((result) => {
        cluster.check(result, action)
        const { partitionIndex: partition, committedOffset: offset, metadata } = result
        return offset < 0 ? [] : [{ topic: name, partition, offset, metadata: metadata ?? '' }]
      }),
    )
  })
}

/** The coordinator refuses this while the group has members. */
export function commitOffsets(
  cluster: KafkaCluster,
  groupId: string,
  offsets: readonly CommittedOffset[],
): Promise<void> {
  const topics = [...groupBy(offsets, ({ topic }) => topic)].map(([name, ofTopic]) => ({
    name,
    partitions: ofTopic.map(({ partition, offset, metadata }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedMetadata: metadata,
    })),
  }))
  return cluster.retrying(async () => {
    const coordinator = await findCoordinator(cluster, groupId)
    const response = await cluster.send(coordinator, [offsetCommitApi, 2, 8], { groupId, topics })
    for (const { name, partitions } of response.topics)
      for (const result of partitions)
        cluster.check(
          result,
          `commit the offset of the group ${groupId} for ${name}/${result.partitionIndex}`,
        )
  })
}

async function findCoordinator(cluster: KafkaCluster, key: string): Promise<number> {
  const response = await cluster.send(null, [findCoordinatorApi, 0, 3], { key })
  cluster.check(response, `find the coordinator of the group ${key}`)
  return response.nodeId
}
