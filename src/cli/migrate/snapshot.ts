// Reads the state of the source and the target cluster of a migration, without the records: topics, configs, log offsets and groups.
// `vltava migrate verify` takes such a snapshot before and after it compares the records, to see whether anything changed meanwhile.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import type { TopicPartition } from '../../client/common/records.ts'
import {
  type CommittedOffset,
  type DescribedConfigs,
  describeTopicConfigs,
  fetchCommittedOffsets,
  type GroupListing,
  listGroups,
} from '../kafka-client/admin-calls.ts'
import type { KafkaCluster, TopicMetadata } from '../kafka-client/kafka-cluster.ts'
import { type LogOffsets, listLogOffsets } from '../kafka-client/partition-logs.ts'
import { mirrorGroupOf } from './migration-files.ts'
import { matcherOf, type Selection, type Sides, selectTopics, topicsOnlyOn } from './sides.ts'

export interface DescribedTopic extends TopicMetadata {
  readonly configs: DescribedConfigs
}

export interface GroupState {
  readonly isActive: boolean
  /** Only those of the selected topics. */
  readonly offsets: readonly CommittedOffset[]
}

export interface SideSnapshot {
  readonly topics: ReadonlyMap<string, DescribedTopic>
  /** By `partitionName`. */
  readonly logs: ReadonlyMap<string, LogOffsets>
  readonly groups: ReadonlyMap<string, GroupState>
}

export interface Snapshot {
  readonly source: SideSnapshot
  readonly target: SideSnapshot
  /** The topics that match the selection, and that only the target has. */
  readonly extraTopics: readonly string[]
  readonly isMirrorRunning: boolean
}

const GROUPS_AT_ONCE = 8

export async function describeTopics(
  { source, target }: Sides,
  selection: Selection,
): Promise<{ sourceTopics: readonly DescribedTopic[]; targetTopics: ReadonlyMap<string, DescribedTopic> }> {
  const selected = selectTopics(source.cluster, selection)
  const copies = selected.flatMap(({ name }) => target.cluster.metadata.topics.get(name) ?? [])
  return {
    sourceTopics: await withConfigs(source.cluster, selected),
    targetTopics: byName(await withConfigs(target.cluster, copies)),
  }
}

export async function takeSnapshot(sides: Sides, selection: Selection): Promise<Snapshot> {
  const [source, target] = [sides.source.cluster, sides.target.cluster]
  for (const cluster of [source, target]) await cluster.retrying(() => cluster.refresh())
  const { sourceTopics, targetTopics } = await describeTopics(sides, selection)
  const topics = byName(sourceTopics)
  const isExcluded = matcherOf(selection.excludedGroups)
  const sourceListings = (await listGroups(source)).filter(
    ({ name, type }) => type !== 'share' && !isExcluded(name),
  )
  const targetListings = await listGroups(target)
  // MirrorMaker 2 copies the records. Its processes form this group on the target, so the group is active while they run.
  const mirrorGroup = mirrorGroupOf(sides.source.alias)
  // The order of these reads matters. Groups come before logs, so that no committed offset is beyond the end of its log. The target's logs
  // come before the source's, so that the target has no record beyond the source's end.
  const sourceGroups = await withOffsets(source, sourceListings, topics)
  const targetGroups = await withOffsets(
    target,
    targetListings.filter(
      ({ name, type }) =>
        sourceGroups.has(name) || (type !== 'share' && !isExcluded(name) && name !== mirrorGroup),
    ),
    topics,
  )
  const targetLogs = await listLogOffsets(target, partitionsOf(targetTopics.values()))
  const sourceLogs = await listLogOffsets(source, partitionsOf(sourceTopics))
  return {
    source: { topics, logs: sourceLogs, groups: sourceGroups },
    target: { topics: targetTopics, logs: targetLogs, groups: targetGroups },
    extraTopics: topicsOnlyOn(target, source, selection),
    isMirrorRunning: targetListings.some(({ name, isActive }) => isActive && name === mirrorGroup),
  }
}

export function partitionsOf(topics: Iterable<TopicMetadata>): TopicPartition[] {
  return [...topics].flatMap(({ name, leaders }) =>
    leaders.map((_, partition) => ({ topic: name, partition })),
  )
}

function byName(topics: readonly DescribedTopic[]): ReadonlyMap<string, DescribedTopic> {
  return new Map(topics.map((topic) => [topic.name, topic]))
}

async function withConfigs(
  cluster: KafkaCluster,
  topics: readonly TopicMetadata[],
): Promise<DescribedTopic[]> {
  const configs = await describeTopicConfigs(
    cluster,
    topics.map(({ name }) => name),
  )
  return topics.map((topic) => {
    const described = configs.get(topic.name)
    // Without its configs, a compacted topic would pass for an ordinary one. `check` throws for -1, Kafka's UNKNOWN_SERVER_ERROR.
    if (!described?.has('cleanup.policy'))
      cluster.check({ errorCode: -1 }, `report the cleanup.policy of ${topic.name}`)
    return { ...topic, configs: described! }
  })
}

async function withOffsets(
  cluster: KafkaCluster,
  groups: readonly GroupListing[],
  topics: ReadonlyMap<string, unknown>,
): Promise<ReadonlyMap<string, GroupState>> {
  const states = new Map(
    groups.map(({ name, isActive }): [string, GroupState] => [name, { isActive, offsets: [] }]),
  )
  await forEachConcurrently(groups, GROUPS_AT_ONCE, async ({ name, isActive }) => {
    const offsets = (await fetchCommittedOffsets(cluster, name)).filter(({ topic }) => topics.has(topic))
    states.set(name, { isActive, offsets })
  })
  return states
}
