// Serves `find-queues` at a coordinator: lists its queues that read a topic.
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { findQueues } from '../../formats/protocol/queues/find-queues.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import { requireShards } from './slowest-queues.ts'

export async function readTopicQueues(
  coordinator: GroupCoordinator,
  { shards, topic }: RequestOf<typeof findQueues>,
): Promise<string[]> {
  const groupIds: string[] = []
  await Promise.all(
    requireShards(coordinator, shards).map((shard) =>
      shard.list(({ groupId, share }) => {
        if (share?.topicNames.includes(topic)) groupIds.push(groupId)
      }),
    ),
  )
  return groupIds
}
