// Warns before partitions are added to a topic whose queues order jobs by key. A queue keeps that order only within a partition, and added
// partitions move keys, so a new job could overtake an unfinished job of its key. The admin client and the Kafka listener both describe the
// topic's queues first, and share the rule and the texts in this file.

import { unfinishedCount } from '../../../model/queues/share-state.ts'
import type { ResponseOf } from '../api.ts'
import type { describeQueue } from './queue-admin.ts'

export const ORDER_CHECK_TIMEOUT_MS = 5_000
export const ORDER_CHECK_CONCURRENCY = 8

export interface TopicGrowth {
  readonly topic: string
  /** The new total number of partitions. */
  readonly partitions: number
}

type Description = ResponseOf<typeof describeQueue>

/** The partitions whose unfinished jobs could be overtaken, if those jobs have keys. A partition with an unknown backlog is included. */
export function orderedBacklogs(
  { topics }: Description,
  { topic, partitions }: TopicGrowth,
): Description['topics'][number]['partitions'] {
  const found = topics.find((one) => one.topic === topic)
  if (!found?.policy.ordersByKey || found.partitions.length >= partitions) return []
  return found.partitions.filter(
    ({ status, undeliveredCount }) =>
      undeliveredCount !== 0 || (status !== null && unfinishedCount(status) > 0),
  )
}

export function describeOrderRisk(queue: string, topic: string): string {
  return `Queue "${queue}" orders jobs by key and has not drained "${topic}", so with more partitions a job can overtake an earlier one of its key.`
}

export function describeUncheckedOrder(reason: string): string {
  return `More partitions reorder the unfinished jobs of queues with orderByKey, and not all queues could be checked. ${reason}`
}
