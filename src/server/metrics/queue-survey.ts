// Measures the queues that this broker coordinates for the metrics, whether or not they have members.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ShareGroupView, SharePartitionView } from '../../core/groups/group-views.ts'
import { largestLag, sumOfLags } from '../../model/group-lag.ts'
import type { TopicName } from '../../model/ids.ts'
import { selectWithinPartitionLimit } from './group-survey.ts'

/**
 * One queue in one topic. Its jobs are `waiting` for a worker, `active` at one, in `backoff` before a retry, or `archiving`: they have
 * failed for good, and wait for their dead letter. A figure is null if a leader did not report its part.
 */
export interface QueueFigures {
  readonly group: string
  readonly topic: TopicName
  readonly members: number
  readonly paused: number
  readonly conflicts: number
  readonly waiting: number | null
  readonly active: number | null
  readonly backoff: number | null
  readonly archiving: number | null
  readonly oldestSeconds: number | null
}

export interface QueueReport {
  readonly queues: readonly QueueFigures[]
  /** Whether queues were left out, because only a limited number of partitions is measured. */
  readonly isTruncated: boolean
}

export async function measureQueues(broker: BrokerNode | null): Promise<QueueReport> {
  if (broker === null) return { queues: [], isTruncated: false }
  const { shareGroups } = broker.groups
  const { chosen, isTruncated } = selectWithinPartitionLimit(shareGroups.views(), ({ topics }) =>
    topics.reduce((sum, { partitions }) => sum + partitions.length, 0),
  )
  const [measured, ages] = await Promise.all([shareGroups.measure(chosen), measureAges(broker, chosen)])
  const queues = measured.flatMap(({ groupId, members, topics, conflicts }, groupIndex) =>
    topics.map(({ topic, policy, partitions }, topicIndex): QueueFigures => {
      const sum = (count: (partition: (typeof partitions)[number]) => number | null): number | null =>
        sumOfLags(partitions.map(count))
      return {
        group: groupId,
        topic,
        members: members.filter(({ topics: subscribed }) => subscribed.includes(topic)).length,
        paused: policy.isPaused ? 1 : 0,
        conflicts: conflicts.filter((one) => one.topic === topic).length,
        waiting: sum(({ status, undeliveredCount }) =>
          undeliveredCount === null ? null : undeliveredCount + (status?.availableCount ?? 0),
        ),
        // Locks are not stored, so only the leader knows them.
        active: sum(({ status, undeliveredCount }) =>
          undeliveredCount === null ? null : (status?.acquiredCount ?? 0),
        ),
        backoff: sum(({ status }) => status?.backoffCount ?? 0),
        archiving: sum(({ status }) => status?.archivingCount ?? 0),
        oldestSeconds: ages[groupIndex]![topicIndex] ?? null,
      }
    }),
  )
  return { queues, isTruncated }
}

/** @returns the age in seconds of the oldest unfinished record, for each topic of each group. */
async function measureAges(
  broker: BrokerNode,
  views: readonly ShareGroupView[],
): Promise<readonly (readonly (number | null)[])[]> {
  if (views.length === 0) return []
  const positions = views.map(({ topics }) =>
    topics.map(({ topicId, partitions }) =>
      partitions
        .filter(hasKnownStart)
        .map(({ partition, summary }) => ({ topicId, partition, offset: summary?.startOffset ?? 0 })),
    ),
  )
  const lags = await broker.lagMeter.measure({ relay: true, positions: positions.flat(2), skipsAges: false })
  let next = 0
  return positions.map((topics) =>
    topics.map((partitions) => {
      const oldestMs = largestLag(partitions.map(() => lags[next++]?.lagMs ?? null))
      return oldestMs === null ? null : oldestMs / 1_000
    }),
  )
}

/** Whether the queue's start offset in the partition is known. Any start but the beginning becomes an offset only at the first fetch. */
function hasKnownStart({ summary, start }: SharePartitionView): boolean {
  return summary !== null || start.type === 'beginning'
}
