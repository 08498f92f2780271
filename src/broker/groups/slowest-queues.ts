// Retention can wait until every queue has finished a record (ADR 84). For that, a partition's leader asks all coordinators for the queue
// that is furthest behind in each of its logs, and this file responds. It writes nothing, so it also works on a full disk. A shard is the
// groups of one partition of `__consumer_offsets`.
//
// A request can also ask which of some offsets are unfinished, because a job's id can stay taken until every queue has finished the job.
// `readTopicQueues` serves a simpler request, for the names of a topic's queues.
import { groupBy } from '../../base/collections.ts'
import type { Group } from '../../core/groups/group.ts'
import { progressIn, type QueueProgress, slowerQueue, withWorkers } from '../../core/queues/queue-progress.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { findQueues } from '../../formats/protocol/peer/erasure.ts'
import type { findSlowestQueues } from '../../formats/protocol/peer/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { isRetryTopicOf } from '../../model/queues/dead-letter-format.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { GroupCoordinator } from './group-coordinator.ts'
import type { GroupShard } from './group-shard.ts'

type Request = RequestOf<typeof findSlowestQueues>
type RequestedLog = Request['logs'][number]

/**
 * Returns the slowest queue for each log of the request; null if the log has none. Rejects while a shard is loading, because that shard
 * would seem to have no queue (JOB-02).
 */
export async function readSlowestQueues(
  coordinator: GroupCoordinator,
  request: Request,
  { cpu }: BrokerEnvironment,
): Promise<(QueueProgress | null)[]> {
  const shards = requireShards(coordinator, request.shards)
  const logsByTopic = groupBy(request.logs, ({ topic }) => topic)
  const retryLogs = request.logs.filter(({ topic }) => topic.startsWith('retry.'))
  const slowest = new Map<RequestedLog, QueueProgress | null>()
  // `progressIn` computes from a queue's stored state the offset below which it has finished the log, and which requested offsets are
  // `unfinished`. `withWorkers` adds whether a queue with workers waits for those. `slowerQueue` merges two results: it keeps the queue
  // with the lower offset, and unites the lists of offsets. `share` is null unless the group is a queue.
  const read = (group: Group): void => {
    const { groupId, share } = group
    const add = (log: RequestedLog, progress: Omit<QueueProgress, 'groupId'>): void => {
      const hasWorkers = (): boolean => share?.members.subscribedTopics(() => true).has(log.topic) === true
      const own = { groupId, ...progress }
      const reported = log.offsets === undefined ? own : withWorkers(own, log.offsets, hasWorkers())
      slowest.set(log, slowerQueue(slowest.get(log) ?? null, reported))
    }
    for (const topic of share?.topicNames ?? [])
      for (const log of logsByTopic.get(topic) ?? []) add(log, progressIn(share!.storedState(log), log, cpu))
    for (const log of retryLogs)
      if (isFormerQueueOf(group, log))
        add(log, { finishedBelow: log.logEndOffset, unfinished: log.offsets && [] })
  }
  // A shard remembers a deleted group while that still has progress in a retry topic (`retryProgress`).
  for (const shard of shards) for (const group of shard.deletedGroups) read(group)
  // `list` reads at once, and resolves when what it has read is committed.
  await Promise.all(shards.map((shard) => shard.list(read)))
  return request.logs.map((log) => slowest.get(log) ?? null)
}

function requireShards(coordinator: GroupCoordinator, shards: Request['shards']): GroupShard[] {
  return shards.map(({ partition, leaderEpoch }) => {
    const shard = coordinator.requireShard(partition)
    if (shard.role.leaderEpoch >= leaderEpoch) return shard
    const detail = `This broker has yet to learn of leader epoch ${leaderEpoch} of ${OFFSETS_TOPIC}/${partition}.`
    throw new VltavaError('NOT_COORDINATOR', detail)
  })
}

/**
 * Whether the log is a retry topic, which brings replayed dead letters to one group, and that group is deleted or is a consumer group.
 * There is then no queue to wait for, so the whole log counts as finished.
 */
function isFormerQueueOf({ groupId, offsets, retryProgress }: Group, log: RequestedLog): boolean {
  if (retryProgress.get(log) !== null) return true
  if (!offsets.includes(log.topic, log.partition)) return false
  return isRetryTopicOf(
    log.topic,
    groupId,
    offsets.all().map(({ topic }) => topic),
  )
}

/** Serves `find-queues` at a coordinator: lists its queues that read a topic. */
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
