// Guards `createPartitions`. A queue with `orderByKey` runs the jobs of one key in order, which works only within a partition. Adding
// partitions moves keys, so a key's new jobs could overtake its unfinished ones in the old partition.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import {
  describeOrderRisk,
  describeUncheckedOrder,
  ORDER_CHECK_CONCURRENCY,
  ORDER_CHECK_TIMEOUT_MS,
  orderedBacklogs,
  type TopicGrowth,
} from '../../../formats/protocol/queues/queue-order.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { QUEUE_ORDER_EVENT } from '../../../model/queues/jobs.ts'
import type { Call } from '../../cluster/call.ts'
import { attemptWithin } from '../admin-call.ts'
import { fetchQueue } from './fetch-queue.ts'
import { hasKeyedJob } from './keyed-backlog.ts'
import { fetchQueues } from './queue-admin.ts'

/**
 * Throws if an ordered queue has unfinished jobs in the topic, unless it can show that none of them has a key. A queue that cannot be
 * described only causes a warning: most topics have no ordered queue, and adding partitions should not depend on a coordinator.
 * @throws VltavaError POLICY_VIOLATION, ABORTED, CLOSED
 */
export async function requireOrderedQueuesDrained(call: Call, growth: TopicGrowth): Promise<void> {
  const { topic } = growth
  /** For each queue at risk: what the error adds about the keys of its jobs. */
  const risks = new Map<string, string>()
  let failure: VltavaError | undefined
  const timeoutMs = Math.min(ORDER_CHECK_TIMEOUT_MS, Math.ceil(call.remainingMs / 2))
  const outcome = await attemptWithin(call, timeoutMs, async (part, signal) =>
    forEachConcurrently(await fetchQueues(part), ORDER_CHECK_CONCURRENCY, async ({ queue }) => {
      try {
        const backlogs = orderedBacklogs((await fetchQueue(part, queue)).response, growth)
        // Assume the worst until the check has ended, so that a timeout leaves the queue at risk.
        risks.set(queue, ` Its jobs could not be checked for keys within ${timeoutMs} ms.`)
        for (const { partition, status } of backlogs) {
          const backlog = { queue, topic, partition, startOffset: status?.startOffset ?? 0 }
          if (await hasKeyedJob(part, backlog, signal)) return void risks.set(queue, '')
        }
        risks.delete(queue)
      } catch (thrown) {
        if (signal.aborted) throw thrown
        const error = toVltavaError(thrown)
        if (risks.has(queue)) risks.set(queue, ` Its jobs could not be checked for keys: ${error.message}`)
        else if (error.code !== 'GROUP_ID_NOT_FOUND') failure = error
      }
    }),
  )
  const [queue] = [...risks.keys()].sort()
  if (queue !== undefined) {
    const detail = `${describeOrderRisk(queue, topic)}${risks.get(queue)} No partition was added. Stop the producers until the queue is drained, or confirm with --allow-reordering (allowReordering: true).`
    throw new VltavaError('POLICY_VIOLATION', detail, { definite: true })
  }
  if (outcome instanceof VltavaError) failure = outcome
  if (failure !== undefined)
    call.context.environment.log.warn(QUEUE_ORDER_EVENT, {
      topic,
      detail: describeUncheckedOrder(failure.message),
    })
}
