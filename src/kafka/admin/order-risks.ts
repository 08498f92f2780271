// Adding partitions to a topic moves its keys. In a queue that orders jobs by key, a new job can then overtake an unfinished job of its
// key. Kafka's CreatePartitions can carry neither a confirmation nor a warning, so the broker logs a warning instead. This file asks every
// group coordinator for its queues, to find the ordered ones that have a backlog in the growing topics.
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import {
  describeOrderRisk,
  describeQueue,
  describeUncheckedOrder,
  listQueues,
  ORDER_CHECK_CONCURRENCY,
  ORDER_CHECK_TIMEOUT_MS,
  orderedBacklogs,
  type TopicGrowth,
} from '../../formats/protocol/queue-admin.ts'
import { toVltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'

/**
 * Returns a warning for each topic that has such a queue, or for every topic if not all coordinators could be checked. It takes at most a
 * quarter of the request's timeout, and never rejects.
 */
export async function findOrderRisks(
  { image, peers, environment: { clock } }: BrokerNode,
  growths: readonly TopicGrowth[],
  requestTimeoutMs: number,
): Promise<ReadonlyMap<string, string>> {
  const timeoutMs = Math.min(ORDER_CHECK_TIMEOUT_MS, Math.ceil(requestTimeoutMs / 4))
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const topicId = image.topicIds.get(OFFSETS_TOPIC)
  const risks = new Map<string, string>()
  if (topicId === undefined || growths.length === 0) return risks
  const shards = image.topics.get(topicId)!.partitions
  let checkedCount = 0
  let reason = 'A coordinator has not responded in time.'
  const checking = forEachConcurrently(shards, ORDER_CHECK_CONCURRENCY, async ({ partition, leader }) => {
    if (leader === null || clock.monotonicMs() >= deadlineMs) return
    const listed = await peers.toBroker(leader, listQueues, { partition }, { timeoutMs })
    for (const { groupId } of listed.body.queues) {
      if (clock.monotonicMs() >= deadlineMs) return
      const { body } = await peers.toBroker(leader, describeQueue, { groupId }, { timeoutMs })
      for (const growth of growths)
        if (orderedBacklogs(body, growth).length > 0)
          risks.set(growth.topic, describeOrderRisk(groupId, growth.topic))
    }
    checkedCount++
  }).catch((thrown: unknown) => {
    reason = toVltavaError(thrown).message
  })
  await settledWithin(clock, [checking], timeoutMs)
  if (checkedCount === shards.length) return risks
  return new Map(growths.map(({ topic }) => [topic, risks.get(topic) ?? describeUncheckedOrder(reason)]))
}
